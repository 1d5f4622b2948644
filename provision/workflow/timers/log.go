package timers

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"path"
	"path/filepath"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"k8s.io/apimachinery/pkg/util/version"

	"github.com/ha-install/ha-install/provision/backup/changelog"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/kube/pki"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/run/state"
	"github.com/ha-install/ha-install/templates"
)

// Record keeps this master's log of changes until ctx ends. interval is the time between two segments, or 0 for the
// default. alive, which may be nil, is called as long as the recorder does not hang. tell gets each failure once.
func (t ScheduledRun) Record(ctx context.Context, interval time.Duration, alive func(), tell func(string)) {
	r := &changelog.Recorder{
		Cluster: t.Config.Cluster, Directory: changelog.Directory(t.Config.Directory), StateFile: t.logState(), Interval: interval,
		Connect: t.connectToWatch, Master: t.logMaster, Shortage: t.logShortage, Seal: t.seal, Tell: tell, Alive: alive,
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
	cfg, err := t.master().lastingTLS(ctx)
	if err != nil {
		return nil, err
	}
	return clientv3.New(clientv3.Config{
		Endpoints: []string{t.master().EtcdURL()}, TLS: cfg, Logger: zap.NewNop(), Context: ctx,
		DialTimeout: etcd.DialTimeout, DialKeepAliveTime: watchPing, DialKeepAliveTimeout: watchPing,
		DialOptions: []grpc.DialOption{grpc.WithStaticStreamWindowSize(watchWindow), grpc.WithStaticConnWindowSize(watchWindow)},
	})
}

func (t ScheduledRun) logMaster(ctx context.Context) changelog.Master {
	local := t.master()
	m := changelog.Master{CASHA256: local.CAFingerprint(ctx), Kubernetes: local.RunningVersion(ctx, ""), Prefix: local.storagePrefix(ctx)}
	files := []string{templates.EncryptionConfigPath, state.RotationRecord.Path}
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

// setup is this master's setup, for a backup's record. Only a log needs it.
func (t ScheduledRun) setup(ctx context.Context) string {
	if !t.Config.Log {
		return ""
	}
	return t.logMaster(ctx).Setup
}

// whyNewSetup says why the newest backup lacks what the log's later changes need, or returns "".
func (k *tick) whyNewSetup() string {
	s, err := changelog.ReadState(k.logState())
	if !k.Config.Log || err != nil || s.History != k.history {
		return ""
	}
	return s.NeedsBase(k.view.Last.Revision, k.view.Last.Setup)
}
