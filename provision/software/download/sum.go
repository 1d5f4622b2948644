package download

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"strings"
)

// ParseSum returns the lower-case SHA-256 sum of name from a sum file. The file is one bare sum,
// or "SUM  NAME" lines, which may be inside a PGP message. It does not check a signature.
// The name must match whole, because base names repeat for each architecture.
func ParseSum(data []byte, name string) (string, error) {
	text := strings.TrimSpace(strings.TrimPrefix(string(data), "\ufeff"))
	if isSum(text) {
		return strings.ToLower(text), nil
	}
	if strings.HasPrefix(text, "<") {
		return "", errors.New("got an HTML page instead of a sum file; a proxy or a login page may have answered")
	}
	var found string
	for line := range strings.Lines(text) {
		fields := strings.Fields(line)
		if len(fields) != 2 || !isSum(fields[0]) || strings.TrimPrefix(strings.TrimPrefix(fields[1], "*"), "./") != name {
			continue
		}
		if found != "" && !strings.EqualFold(found, fields[0]) {
			return "", fmt.Errorf("the sum file has two different sums for %s", name)
		}
		found = strings.ToLower(fields[0])
	}
	if found == "" {
		return "", fmt.Errorf("the sum file has no sha256 for %s", name)
	}
	return found, nil
}

func isSum(s string) bool {
	sum, err := hex.DecodeString(s)
	return err == nil && len(sum) == sha256.Size
}
