//go:build !linux

package boot

import "syscall"

// childAttributes only has to compile: a bundle's programs are refused outside Linux.
func childAttributes() *syscall.SysProcAttr { return nil }
