package scenario

import (
	"os"
	"path/filepath"
	"sync"

	"github.com/ha-install/ha-install/provision/workflow/timers"
)

func stubExecutable() (string, error) {
	dir, err := os.MkdirTemp("", "ha-install-test-")
	if err != nil {
		return "", err
	}
	file := filepath.Join(dir, "ha-install")
	return file, os.WriteFile(file, ELFHeader(), 0o755)
}

// ELFHeader returns a minimal ELF header for linux/amd64.
func ELFHeader() []byte {
	head := make([]byte, 64)
	copy(head, "\x7fELF\x02\x01\x01")
	head[16], head[18], head[20] = 2, 62, 1   // executable, amd64, version 1
	head[52], head[54], head[58] = 64, 56, 64 // sizes of the header and its table entries
	return head
}

// Install a stub executable. Otherwise every run would upload the test binary.
func init() { timers.ExecutablePath = sync.OnceValues(stubExecutable) }
