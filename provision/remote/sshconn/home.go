package sshconn

import (
	"fmt"
	"os"
	"os/user"
	"path/filepath"
	"strings"
)

// home is the user's directory; a service or a timer may run without $HOME.
func home() (string, error) {
	if dir, err := os.UserHomeDir(); err == nil {
		return dir, nil
	}
	u, err := user.Current()
	if err != nil {
		return "", fmt.Errorf("no home directory: $HOME is not set, and %w", err)
	}
	return u.HomeDir, nil
}

// Absolute resolves a local path from the inventory: "~/" is the home directory, and
// relative paths start at baseDir. It returns "" unchanged.
func Absolute(name, baseDir string) string {
	if rest, ok := strings.CutPrefix(name, "~/"); ok {
		if dir, err := home(); err == nil {
			return filepath.Join(dir, rest)
		}
	}
	if name == "" || filepath.IsAbs(name) {
		return name
	}
	return filepath.Join(baseDir, name)
}
