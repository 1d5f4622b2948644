//go:build !linux

package boot

import (
	"math"
	"syscall"
)

// These only have to compile: a bundle's programs are refused outside Linux.

func childAttributes() *syscall.SysProcAttr { return nil }

func examine(dir string) (place, error) { return place{dir: dir, free: math.MaxInt64}, nil }
