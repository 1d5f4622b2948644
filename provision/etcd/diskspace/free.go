package diskspace

import (
	"io/fs"
	"syscall"
)

// Free returns the free bytes in a directory of this machine, as df counts them.
func Free(directory string) (int64, error) {
	free, _, err := Usage(directory)
	return free, err
}

// Usage is Free, with the size of that file system.
func Usage(directory string) (free, total int64, _ error) {
	var st syscall.Statfs_t
	if err := syscall.Statfs(directory, &st); err != nil {
		return 0, 0, &fs.PathError{Op: "statfs", Path: directory, Err: err}
	}
	return int64(st.Bavail * uint64(st.Bsize)), int64(st.Blocks * uint64(st.Bsize)), nil
}
