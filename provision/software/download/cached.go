package download

import (
	"path/filepath"
	"strings"
)

// Cached returns the path of a file that File has downloaded, if the cache still has it.
func (c *Client) Cached(sum string) (path string, found bool) {
	sum = strings.ToLower(sum)
	path = filepath.Join(c.cache, "sha256", sum)
	return path, c.cache != "" && isSum(sum) && hasSum(path, sum)
}
