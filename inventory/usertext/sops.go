package usertext

import (
	"errors"
	"fmt"
	"regexp"
)

// ErrSOPS matches the error about a file that SOPS has encrypted.
var ErrSOPS = errors.New("encrypted with SOPS")

var (
	// Each of SOPS's formats has a checksum: YAML and JSON under sops, INI in a section, dotenv with a prefix.
	sopsSum = regexp.MustCompile(`(?m)(?:^|[\s{,"]|^sops_)mac"?\s*[:=]\s*["']?ENC\[AES256_GCM,`)
	// An operator in the cluster decrypts objects of this kind.
	sopsObject = regexp.MustCompile(`"?kind"?:\s*"?SopsSecret\b`)
)

// RefuseSOPS returns an error that names the file if SOPS has encrypted it. Its ciphertexts would pass for values.
func RefuseSOPS(name string, data []byte) error {
	if text, err := Decode(data); err != nil || !sopsSum.Match(text) || sopsObject.Match(text) {
		return nil
	}
	return fmt.Errorf("%s is %w; only an addon's manifest and valuesFile are decrypted, so name a decrypted copy", name, ErrSOPS)
}
