package sshd

import (
	"cmp"
	"os"
	"os/exec"
	"path/filepath"
)

// Recent is the path of an OpenSSH server that knows PerSourcePenalties (9.8): the
// system's, or the one that test/deps.sh has put into the cache. It is "" without one.
func Recent() string {
	base, _ := os.UserCacheDir()
	cache := cmp.Or(os.Getenv("HA_INSTALL_CACHE"), filepath.Join(base, "ha-install"))
	for _, binary := range []string{"/usr/sbin/sshd", filepath.Join(cache, "openssh", "bin", "sshd")} {
		if exec.Command(binary, "-G", "-f", os.DevNull, "-o", "PerSourcePenalties=yes").Run() == nil {
			return binary
		}
	}
	return ""
}
