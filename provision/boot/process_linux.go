package boot

import "syscall"

// childAttributes keep Ctrl-C from reaching the child, and kill it when this program dies.
func childAttributes() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
}
