package renew

import (
	"errors"
	"path/filepath"
	"syscall"
	"testing"
)

func TestTheBallastOccupiesItsSize(t *testing.T) {
	const size = 1 << 20
	path := filepath.Join(t.TempDir(), "ballast")
	var file syscall.Stat_t
	if err := errors.Join(reserve(t.Context(), path, size), syscall.Stat(path, &file)); err != nil || file.Blocks*512 < size {
		t.Errorf("it has %d blocks; %v", file.Blocks, err)
	}
}
