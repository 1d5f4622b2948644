package boot

import (
	"syscall"

	"golang.org/x/sys/unix"
)

// childAttributes keep Ctrl-C from reaching the child, and kill it when this program dies.
func childAttributes() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
}

func examine(dir string) (place, error) {
	var st unix.Statfs_t
	if err := unix.Statfs(dir, &st); err != nil {
		return place{}, err
	}
	kind := uint32(st.Type)
	p := place{dir: dir, free: int64(st.Bavail) * st.Bsize, noExec: st.Flags&unix.ST_NOEXEC != 0}
	p.inMemory = kind == unix.TMPFS_MAGIC || kind == unix.RAMFS_MAGIC
	if p.inMemory { // its size is only a limit. The programs need the other half.
		p.free = min(p.free, procBytes("/proc/meminfo", "MemAvailable")/2)
	}
	return p, unix.Access(dir, unix.W_OK)
}
