package weight

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"time"

	"github.com/ha-install/ha-install/test/lab"
)

const residentEvery = 3 * time.Second

// KeepResident holds the masters' databases in memory until stop is called, as a master with enough memory would.
// Some virtual machines drop cached pages that lie idle for minutes. etcd then reads them back one by one, and a
// hash of 2 GB stops all writes for a minute or more. stop reports a database that could not be held.
func KeepResident(ctx context.Context, l *lab.Lab, masters []string) (stop func() error) {
	ctx, cancel := context.WithCancel(ctx)
	errs := make([]error, len(masters))
	var all sync.WaitGroup
	for i, master := range masters {
		all.Go(func() { errs[i] = keepResident(ctx, l, master) })
	}
	return func() error {
		cancel()
		all.Wait()
		return errors.Join(errs...)
	}
}

func keepResident(ctx context.Context, l *lab.Lab, master string) error {
	var held lockedFile
	defer held.release()
	tick := time.NewTicker(residentEvery)
	defer tick.Stop()
	for {
		if pid, err := l.PID(ctx, master); err == nil { // else it is off
			if err := held.follow(filepath.Join("/proc", pid, "root/var/lib/etcd/member/snap/db")); err != nil {
				return fmt.Errorf("%s: keep etcd's database in memory: %w", master, err)
			}
		}
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		}
	}
}

// lockedFile is a file whose pages are locked in memory.
type lockedFile struct {
	info  os.FileInfo
	pages []byte
}

// follow locks the file that has the name now, with its present size.
func (f *lockedFile) follow(name string) error {
	file, err := os.Open(name)
	if err != nil {
		f.release()
		return nil // a master may be without a database
	}
	defer func() { _ = file.Close() }()
	info, err := file.Stat()
	if err != nil || info.Size() == 0 || os.SameFile(info, f.info) && info.Size() == f.info.Size() {
		return err
	}
	pages, err := syscall.Mmap(int(file.Fd()), 0, int(info.Size()), syscall.PROT_READ, syscall.MAP_SHARED)
	if err != nil {
		return err
	}
	err = syscall.Mlock(pages)
	f.release()
	f.info, f.pages = info, pages
	return err
}

func (f *lockedFile) release() {
	if f.pages != nil {
		_ = syscall.Munmap(f.pages) // it fails only for a slice that Mmap has not returned
	}
	*f = lockedFile{}
}
