package renew

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"

	"github.com/ha-install/ha-install/provision/etcd/diskspace"
)

// ballastSize is also the free space below which a run that locks the host deletes the ballast; see hold.sh in package sshhost.
const ballastSize = 512 << 20

// canSpareBallast leaves a fifth of the disk free, because the kubelet evicts pods from 15 %, and at least 2 GiB.
func canSpareBallast(free, total int64) bool { return free-ballastSize >= max(total/5, 2<<30) }

// keepBallast reserves space for a repair, and reserves it again once a disk that was full can spare it.
func (t Timer) keepBallast(ctx context.Context) error {
	if t.Ballast == "" {
		return nil
	}
	if file, err := os.Stat(t.Ballast); err == nil && file.Size() == ballastSize {
		return nil
	}
	free, total, err := diskspace.Usage(filepath.Dir(t.Ballast))
	if err != nil || !canSpareBallast(free, total) {
		return err
	}
	return reserve(ctx, t.Ballast, ballastSize)
}

// reserve writes no data, which would delay etcd's own writes.
func reserve(ctx context.Context, file string, size int) error {
	said, err := exec.CommandContext(ctx, "fallocate", "--posix", "--length", strconv.Itoa(size), file).CombinedOutput()
	if err != nil {
		return fmt.Errorf("reserving space in %s: %w: %s", file, err, said)
	}
	return nil
}
