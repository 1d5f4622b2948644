package recovery

import (
	"cmp"
	"context"
	_ "embed"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/backup/ferry"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/phase"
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

//go:embed program_from_image.sh
var programFromImage string

// OfflineSnapshotScript snapshots a copy of a host's etcd data, and only reads the original. It
// stops etcd first and leaves it stopped on success, because later writes would be lost.
//
// The copy runs the binary of the running etcd, or else that of its image.
// It listens on sockets in a root-only directory, so no API server or member can reach it.
// Its quota is off, or replaying the log could raise an alarm in the snapshot. It may take any time to
// start, as long as it reads from the disk or computes for a tenth of the time.
//
// etcd persists a commit index with the next entry. After a power cut, the last
// acknowledged writes look uncommitted and would be dropped. So the script marks the
// copy's whole log committed, which may also apply unacknowledged writes. If that fails,
// it uses the copy unchanged, unless $4 is "whole".
//
//	$1 $2 arguments that identify this host's etcd and API server  $3 commitWALScript
var OfflineSnapshotScript = `set -eu
umask 077
mkdir -p /var/lib/etcd/survivor
cd /var/lib/etcd/survivor
rm -rf -- data client.sock:0 peer.sock:0 snapshot.db snapshot.db.part status.json
command -v etcdctl >/dev/null || { echo "there is no etcdctl: install that of the etcd which runs here, in the PATH" >&2; exit 1; }
need=$((2 * $(du -sk ../member | cut -f 1) + ` + strconv.Itoa(etcddata.DiskSlack>>10) + `))
free=$(df -k --output=avail . | tail -n 1)
if [ "$free" -lt "$need" ]; then echo "/var/lib/etcd has $free KiB free, a copy of its data and their snapshot need $need: make room" >&2; exit 1; fi
` + controlplane.StopProcessFunctions + `for p in $(processes etcd "$1"); do
	cp -- "/proc/$p/exe" program.part
	mv -f -- program.part program
done
` + programFromImage + `if [ ! -x program ]; then echo "no etcd runs here whose program could read the data: see why its kubelet does not start it (journalctl -u kubelet)" >&2; exit 1; fi
trap 'systemctl start kubelet.service' EXIT
systemctl stop kubelet.service
ends kube-apiserver "$2" KILL
stop_etcd "$1"
if [ -n "$(processes etcd "$1")" ]; then echo "its etcd does not end" >&2; exit 1; fi
ask() { etcdctl --endpoints unix://client.sock:0 "$@"; }
given() {
	most=$(($(date +%s) + 600)) worked=0
	while [ -e "/proc/$copy/exe" ] && [ "$(date +%s)" -lt "$most" ]; do
		now=$(awk '{ print int($12 / 1000) + int(($14 + $15) / 6000) }' "/proc/$copy/stat" 2>/dev/null) || now=$worked
		if [ "$now" != "$worked" ]; then most=$(($(date +%s) + 600)) worked=$now; fi
		if ask --command-timeout 2s get nothing >/dev/null 2>&1; then
			ask endpoint status -w json >status.json && ask snapshot save snapshot.db >>log 2>&1
			return
		fi
		sleep 0.1
	done
	return 1
}
tries() {
	rm -rf -- data client.sock:0 peer.sock:0
	mkdir data
	cp -a --reflink=auto -- ../member data/member
	if [ "$1" = whole ] && ! perl -e "$whole" data/member/wal; then return 1; fi
	./program --name survivor --data-dir data --force-new-cluster --quota-backend-bytes=-1 --log-level warn \
		--listen-client-urls unix://client.sock:0 --advertise-client-urls unix://client.sock:0 \
		--listen-peer-urls unix://peer.sock:0 --initial-advertise-peer-urls unix://peer.sock:0 \
		--initial-cluster survivor=unix://peer.sock:0 >log 2>&1 &
	copy=$!
	if given; then return; fi
	kill -s KILL "$copy" 2>/dev/null || true
	wait "$copy" || true
	tail -n 6 log >&2
	return 1
}
whole=$3
if ! tries whole; then
	[ "${4:-}" = whole ] || echo "what its log does not mark as committed is left out, for that reason"
	if [ "${4:-}" = whole ] || ! tries marked; then
		rm -rf -- data
		echo "etcd does not open a copy of the data" >&2
		exit 1
	fi
fi
kill -s TERM "$copy"
wait "$copy" || true
rm -rf -- data
sync -f .
trap - EXIT
`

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
	argv := []string{"sh", "-c", OfflineSnapshotScript, "sh", layout.EtcdArgument(ih), layout.APIArgument(ih), commitWALScript}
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
