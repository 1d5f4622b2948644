package recovery

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/backup/ferry"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/base/shell"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/step/controlplane"
	"github.com/ha-install/ha-install/provision/step/etcddata"
	"github.com/ha-install/ha-install/provision/step/snapshot"
)

// An etcd that has had no quorum since it started answers no client. This happens when
// only one master returns after a power cut. To read its data, we start a copy as an
// isolated single-member cluster.

const (
	// offlineDir holds the copy and its snapshot, on the same disk as the data.
	offlineDir          = kubehost.EtcdDir + "/survivor"
	offlineSnapshotFile = offlineDir + "/snapshot.db"
	offlineStatusFile   = offlineDir + "/status.json"
	// offlinePatience outlasts the script's own wait for the copy to start, which is not measured.
	offlinePatience = 30 * time.Minute
)

var programFromImage = shell.Script(scripts, "recovery/program_from_image.sh", nil)

var offlineSnapshotScript = shell.Script(scripts, "recovery/offline_snapshot.sh", shell.Values{
	"DISK_SLACK_KIB":     strconv.Itoa(etcddata.DiskSlack >> 10),
	"STOP_PROCESS":       controlplane.StopProcessFunctions,
	"PROGRAM_FROM_IMAGE": programFromImage,
})

// parseOfflineStatus parses the copy's `etcdctl endpoint status`.
func parseOfflineStatus(name string, text []byte) (offlineSnapshot, error) {
	var all []struct {
		Status struct {
			Header struct {
				Cluster  uint64 `json:"cluster_id"`
				Member   uint64 `json:"member_id"`
				Revision int64  `json:"revision"`
			} `json:"header"`
			Version string `json:"version"`
		}
	}
	if err := json.Unmarshal(text, &all); err != nil {
		return offlineSnapshot{}, fmt.Errorf("%s: %w", offlineStatusFile, err)
	}
	if len(all) != 1 || all[0].Status.Header.Revision < 1 || all[0].Status.Header.Cluster == 0 {
		return offlineSnapshot{}, fmt.Errorf("%s: found no revision: %.200s", offlineStatusFile, text)
	}
	s := all[0].Status
	return offlineSnapshot{
		host: name, revision: s.Header.Revision,
		cluster: quorum.MemberID(s.Header.Cluster),
		member:  quorum.MemberID(s.Header.Member), version: s.Version,
	}, nil
}

// takeOfflineSnapshots snapshots every unresponsive survivor to find the most advanced one.
// A failure on one does not rule out the others.
func (rc *recovery) takeOfflineSnapshots() []phase.Stage {
	if len(rc.unresponsive()) == 0 {
		return nil
	}
	return []phase.Stage{phase.InParallel(rc.unresponsive(), func(ih inventory.Host) phase.Phase {
		return phase.Phase{
			Name: "read-data", Host: ih.Name,
			Do: func(ctx context.Context) error {
				d, err := rc.takeOfflineSnapshot(ctx, ih)
				if ctx.Err() != nil {
					return ctx.Err()
				}
				rc.mu.Lock()
				defer rc.mu.Unlock()
				if err != nil {
					rc.offlineErrs = append(rc.offlineErrs, failure.OnHost(ih.Name, err))
					phase.Tell(ctx, fmt.Sprintf("%s: its data cannot be read: %v", ih.Name, err))
					return nil
				}
				rc.offline = append(rc.offline, d)
				return nil
			},
			Explain: phase.Explains(phase.Change{
				Kind: phase.ChangeRun, Name: "etcd",
				Text: "ended; a copy of its data, which stay as they are, is started alone for a snapshot",
			}),
		}
	})}
}

func (rc *recovery) takeOfflineSnapshot(ctx context.Context, ih inventory.Host) (offlineSnapshot, error) {
	h := rc.On(ih.Name)
	argv := []string{"sh", "-c", offlineSnapshotScript, "sh", layout.EtcdArgument(ih), layout.APIArgument(ih), commitWALScript}
	if rc.voters > 0 {
		argv = append(argv, "whole")
	}
	work := ferry.Work{What: ih.Name + " reads a copy of its data", Files: offlineDir, Patience: offlinePatience}
	err := work.Follow(ctx, h, func(ctx context.Context) error {
		return kubehost.RunStep(ctx, h, "recover-read", phase.Sayer(ctx), argv...)
	})
	if err != nil {
		return offlineSnapshot{}, err
	}
	text, err := h.ReadFile(ctx, offlineStatusFile)
	if err != nil {
		return offlineSnapshot{}, err
	}
	d, err := parseOfflineStatus(ih.Name, text)
	if err != nil {
		return offlineSnapshot{}, err
	}
	there, err := h.Stat(ctx, offlineSnapshotFile)
	d.size = there[offlineSnapshotFile].Size
	return d, err
}

// bestOfflineSnapshot returns the most recent offline snapshot, or nil if a responding member is at
// least as advanced. See findDeposed.
func (rc *recovery) bestOfflineSnapshot() *offlineSnapshot {
	deposed := rc.facts.names(func(m recoveryMaster) bool { return m.deposed || rc.voters > 1 && !m.termKnown })
	current := slices.DeleteFunc(slices.Clone(rc.offline), func(d offlineSnapshot) bool { return slices.Contains(deposed, d.host) })
	if len(current) == 0 {
		return nil
	}
	most := slices.MaxFunc(current, func(a, b offlineSnapshot) int { return cmp.Compare(a.revision, b.revision) })
	for _, m := range rc.facts.masters {
		if m.answers && !m.returned && !m.deposed && m.revision >= most.revision {
			return nil
		}
	}
	return &most
}

// offlineSource returns bestOfflineSnapshot as the source of a backup, or nil.
func (rc *recovery) offlineSource() *snapshot.Offline {
	d := rc.bestOfflineSnapshot()
	if d == nil {
		return nil
	}
	return &snapshot.Offline{
		Host: d.host, File: offlineSnapshotFile, Size: d.size, Cluster: d.cluster, Member: d.member, EtcdVersion: d.version,
		Verdict: rc.verdict, Whole: rc.voters > 0,
	}
}

// removeOfflineSnapshots deletes the offline snapshots once one is a backup: the restore
// needs the space.
func (rc *recovery) removeOfflineSnapshots() []phase.Stage {
	if len(rc.unresponsive()) == 0 {
		return nil
	}
	return []phase.Stage{phase.InParallel(rc.unresponsive(), func(ih inventory.Host) phase.Phase {
		return phase.Phase{
			Name: "forget-read", Host: ih.Name,
			Do:      system.Running(rc.On(ih.Name), "rm", "-rf", offlineDir),
			Explain: phase.Explains(phase.Change{Kind: phase.ChangeClean, Name: offlineDir, Text: "the copy's snapshot, which is in a backup by then"}),
		}
	})}
}
