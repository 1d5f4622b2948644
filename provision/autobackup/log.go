package autobackup

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"syscall"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"k8s.io/apimachinery/pkg/util/version"

	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/internal/changelog"
	"github.com/ha-install/ha-install/provision/internal/diskspace"
	"github.com/ha-install/ha-install/provision/kubehost"
	"github.com/ha-install/ha-install/provision/layout"
	"github.com/ha-install/ha-install/provision/pki"
	"github.com/ha-install/ha-install/provision/schedule"
	"github.com/ha-install/ha-install/provision/session"
	"github.com/ha-install/ha-install/templates"
)

// Record keeps this master's log of changes until ctx ends. interval is the time between two segments, or 0 for the
// default. tell gets each failure once.
func (t ScheduledRun) Record(ctx context.Context, interval time.Duration, tell func(string)) {
	r := &changelog.Recorder{
		Cluster: t.Config.Cluster, Directory: changelog.Directory(t.Config.Directory), StateFile: t.logState(), Interval: interval,
		Connect: t.connectToWatch, Master: t.logMaster, Shortage: t.logShortage, Seal: t.seal, Tell: tell,
	}
	for _, to := range t.Config.LogDestinations() {
		r.Destinations = append(r.Destinations, changelog.Destination{Name: to.To, Open: func(ctx context.Context) (changelog.Remote, error) {
			p, err := openFromMaster(ctx, to)
			if err != nil {
				return nil, err
			}
			return p, nil
		}})
	}
	r.Run(ctx)
}

func (t ScheduledRun) logState() string { return filepath.Join(t.Root, templates.LogStatePath) }

const (
	// watchPing finds a member that hangs. etcd rejects pings more often than every five seconds.
	watchPing = 10 * time.Second
	// watchWindow is fixed, because gRPC would otherwise answer each event with a ping to measure the link.
	watchWindow = 4 << 20
)

func (t ScheduledRun) connectToWatch(ctx context.Context) (*clientv3.Client, error) {
	cfg, err := session.EtcdClientTLS(ctx, t.master())
	if err != nil {
		return nil, err
	}
	return clientv3.New(clientv3.Config{
		Endpoints: []string{t.endpoint()}, TLS: cfg, Logger: zap.NewNop(), Context: ctx,
		DialTimeout: etcd.DialTimeout, DialKeepAliveTime: watchPing, DialKeepAliveTimeout: watchPing,
		DialOptions: []grpc.DialOption{grpc.WithStaticStreamWindowSize(watchWindow), grpc.WithStaticConnWindowSize(watchWindow)},
	})
}

func (t ScheduledRun) logMaster(ctx context.Context) changelog.Master {
	local := t.master()
	m := changelog.Master{CASHA256: local.CAFingerprint(ctx), Kubernetes: local.RunningVersion(ctx, ""), Prefix: local.storagePrefix(ctx)}
	files := []string{templates.EncryptionConfigPath, layout.RotationFile}
	if carried := t.Config.Carried; carried != nil && carried.Encryption != "" {
		files = append(files, carried.Encryption)
	}
	for _, name := range pki.Names {
		files = append(files, path.Join(kubehost.PKIDir, name))
	}
	setup := []byte(m.CASHA256)
	for _, file := range files {
		content, _ := local.ReadFile(ctx, file) // a missing file is a setup, too
		setup = fmt.Appendf(setup, "%d:%s", len(content), content)
	}
	if v, err := version.ParseSemantic(m.Kubernetes); err == nil {
		setup = fmt.Appendf(setup, "%d.%d", v.Major(), v.Minor())
	}
	sum := sha256.Sum256(setup)
	m.Setup = hex.EncodeToString(sum[:8])
	return m
}

// logShortage keeps the space for the next backup and for repairs, and keeps the kubelet from evicting pods.
func (t ScheduledRun) logShortage() (int64, error) {
	if err := os.MkdirAll(t.Config.Directory, 0o700); err != nil {
		return 0, err
	}
	var disk syscall.Statfs_t
	if err := syscall.Statfs(t.Config.Directory, &disk); err != nil {
		return 0, &os.PathError{Op: "statfs", Path: t.Config.Directory, Err: err}
	}
	var database int64
	if info, err := os.Stat(filepath.Join(t.Root, layout.EtcdMemberDir, "snap", "db")); err == nil {
		database = info.Size()
	}
	block := int64(disk.Bsize)                                               //nolint:unconvert // macOS has another type
	kubelet, _ := os.ReadFile(filepath.Join(t.Root, kubehost.KubeletConfig)) // without it, the defaults hold
	reserve := max(diskspace.Eviction(int64(disk.Blocks)*block, kubelet), diskspace.ForRepairs(database)) + backupHeadroom + database
	return reserve - int64(disk.Bavail)*block, nil
}

// withBaseForLog asks for a backup out of turn, if the log cannot go on from the newest one. It also returns this
// master's setup, for the backup's record.
func (t ScheduledRun) withBaseForLog(ctx context.Context, d schedule.Decision, view schedule.View) (_ schedule.Decision, setup string) {
	if !t.Config.Log {
		return d, ""
	}
	master := t.logMaster(ctx)
	s, err := changelog.ReadState(t.logState())
	if err != nil || d.Kind != schedule.Nothing || view.Last == nil || s.History != changelog.NewHistory(view.Cluster, master.CASHA256) {
		return d, master.Setup
	}
	if why := s.NeedsBase(view.Last.Revision, view.Last.Setup); why != "" {
		d.Kind, d.Why = schedule.Make, why
	}
	return d, master.Setup
}
