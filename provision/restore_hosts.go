package provision

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"strconv"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/host"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/templates/kubeadm"
)

const (
	// restoreDir holds the snapshot on each master during a restore.
	restoreDir = stateDir + "/restore"
	// keptManifests holds the static pod manifests while the pods must not run. It is next
	// to the kubelet's manifest directory, so moves are atomic.
	keptManifests = "/etc/kubernetes/ha-install-restore"
)

// unpackScript builds a new member's data from the snapshot, beside the current data, so
// that a bad snapshot fails while everything still runs. The marker is written last and
// moves with the data.
//
//	$1 the snapshot  $2 token  $3 member's name  $4 initial cluster
//	$5 its own peer URL  $6 revision bump
const unpackScript = `set -eu
mkdir -p /var/lib/etcd
chmod 0700 /var/lib/etcd
cd /var/lib/etcd
rm -rf -- restore-*
etcdutl snapshot restore "$1" --name "$3" --initial-cluster "$4" --initial-cluster-token "$2" --initial-advertise-peer-urls "$5" \
	--data-dir "restore-$2.part" --bump-revision "$6" --mark-compacted
printf '%s\n' "$2" >"restore-$2.part/member/` + restoreMark + `"
mv -T -- "restore-$2.part" "restore-$2"
sync -f .
`

// stopScript stops a master's control plane so that neither the kubelet nor a reboot
// restarts it. etcd's clients stop first, so that its log ends at nearly the same entry
// on all masters.
//
//	$1 where manifests are kept  $2 $3 arguments that identify this host's etcd and API server
const stopScript = `set -eu
systemctl stop kubelet.service
mkdir -p -m 0700 "$1"
for c in kube-apiserver kube-controller-manager kube-scheduler etcd; do
	if [ -e "/etc/kubernetes/manifests/$c.yaml" ]; then mv -f -- "/etc/kubernetes/manifests/$c.yaml" "$1/$c.yaml"; fi
done
` + endFunctions + `ends kube-apiserver "$3" KILL 25
ends kube-controller --kubeconfig=/etc/kubernetes/controller-manager.conf KILL 25
ends kube-scheduler --kubeconfig=/etc/kubernetes/scheduler.conf KILL 25
ends etcd "$2" TERM 50
ends etcd "$2" KILL 25
`

// markKeptScript marks the data about to be moved aside, so that an abandoned restore
// can find it again. It skips a directory without a write-ahead log.
//
//	$1 token
const markKeptScript = `set -eu
cd /var/lib/etcd
for f in member/wal/*.wal; do
	if [ -e "$f" ]; then printf '%s\n' "$1" >member/` + keptMark + `; break; fi
done
`

// exchangeScript moves the new data into place. The old data must already be gone.
//
//	$1 token
const exchangeScript = `set -eu
cd /var/lib/etcd
if [ -e member ]; then echo "/var/lib/etcd/member is still there" >&2; exit 1; fi
mv -T -- "restore-$1/member" member
rm -rf -- "restore-$1"
sync -f .
`

// startEtcdScript writes etcd's manifest and starts the kubelet with only that pod. On a
// bare host it also configures the kubelet. It first stops a running etcd, whose quota
// may have been raised since.
//
//	$1 kubeadm's configuration  $2 an argument that identifies this host's etcd
const startEtcdScript = `set -eu
systemctl stop kubelet.service
kubeadm init phase etcd local --config "$1"
` + endFunctions + `ends etcd "$2" TERM 50
ends etcd "$2" KILL 25
if [ -e ` + kube.KubeletConfig + ` ]; then systemctl start kubelet.service; else kubeadm init phase kubelet-start --config "$1"; fi
`

// placeScript moves parked manifests back, or has kubeadm write them.
//
//	$1 kubeadm's configuration  $2 where manifests are kept  $3... kubeadm's component names
const placeScript = `set -eu
config=$1 kept=$2
shift 2
for name in "$@"; do
	c=kube-$name
	if [ -e "/etc/kubernetes/manifests/$c.yaml" ]; then continue; fi
	if [ -e "$kept/$c.yaml" ]; then
		mv -f -- "$kept/$c.yaml" "/etc/kubernetes/manifests/$c.yaml"
	else
		kubeadm init phase control-plane "$name" --config "$config"
	fi
done
`

// has reports whether a master already has this restore's data.
func (r *rebuild) has(ih inventory.Host) bool { return r.seen[ih.Name].token == r.note.Token }

// stands reports whether a master has the new data and runs no etcd on other data.
func (r *rebuild) stands(ih inventory.Host) bool {
	return r.seen[ih.Name].renewed(r.note.Token) == nil
}

// push sends the snapshot to a master.
func (r *rebuild) push(ih inventory.Host) phase.Phase {
	file := host.File{Path: r.source.onHosts(), Mode: 0o600, Sum: r.source.sum, Size: r.source.size, Secret: true}
	return phase.Phase{
		Name: "push", Host: ih.Name,
		Done: func(ctx context.Context) (bool, error) {
			if r.has(ih) || r.seen[ih.Name].unpacked == r.note.Token {
				return true, nil
			}
			h, err := r.host(ih.Name)
			if err != nil {
				return false, err
			}
			there, err := h.Stat(ctx, file.Path)
			return file.Sum != "" && there[file.Path].Sum == file.Sum, err // a snapshot not yet taken has no checksum
		},
		Do: func(ctx context.Context) error {
			h, err := r.host(ih.Name)
			if err != nil {
				return err
			}
			file := file
			file.Open = func() (io.ReadCloser, error) { return r.openSnapshot(ctx) }
			_, err = h.Upload(ctx, file)
			return err
		},
		Explain: func(context.Context) ([]phase.Change, error) {
			return []phase.Change{{Kind: changeFile, Name: file.Path, Mode: "0600", Bytes: file.Size, Withheld: withheldSecret}}, nil
		},
	}
}

// openSnapshot opens the local snapshot. If it is missing, the run was started on
// another machine, and the snapshot is read from a master.
func (r *rebuild) openSnapshot(ctx context.Context) (io.ReadCloser, error) {
	f, err := os.Open(r.source.file)
	if !errors.Is(err, fs.ErrNotExist) {
		return f, err
	}
	for _, ih := range r.Cluster.ControlPlanes() {
		if !r.seen[ih.Name].pushed {
			continue
		}
		h, err := r.host(ih.Name)
		if err != nil {
			return nil, err
		}
		return host.Open(ctx, h, r.source.onHosts())
	}
	return nil, err
}

// unpack builds the new member's data beside the current data.
func (r *rebuild) unpack(ih inventory.Host) phase.Phase {
	return phase.Phase{
		Name: "unpack", Host: ih.Name,
		Done: func(context.Context) (bool, error) {
			return r.has(ih) || r.seen[ih.Name].unpacked == r.note.Token, nil
		},
		Do: func(ctx context.Context) error {
			return r.step(ctx, ih, "restore-unpack", unpackScript, r.source.onHosts(), r.note.Token, ih.Name, r.note.Cluster, peerURL(ih), strconv.FormatInt(r.note.Bump, 10))
		},
		Gate: []phase.Check{r.look(ih, "the new data of "+ih.Name, func(f restoreFacts) error {
			if f.token != r.note.Token && f.unpacked != r.note.Token {
				return fmt.Errorf("found no data from this restore")
			}
			return nil
		})},
		Explain: func(context.Context) ([]phase.Change, error) {
			return []phase.Change{{Kind: changeRun, Name: "etcdutl", Text: "makes the data of a new member beside those of now; nothing has stopped until then"}}, nil
		},
	}
}

// stop stops a master's control plane. The next stage starts only when all masters have
// stopped, so no old member serves alongside the new cluster.
func (r *rebuild) stop(ih inventory.Host) phase.Phase {
	return phase.Phase{
		Name: "stop", Host: ih.Name,
		Done: func(context.Context) (bool, error) {
			m := r.seen[ih.Name]
			return r.stands(ih) || m.stopped() == nil && !m.kubelet, nil
		},
		Do: func(ctx context.Context) error {
			return r.step(ctx, ih, "restore-stop", stopScript, keptManifests, etcdArgument(ih), apiArgument(ih))
		},
		Gate: []phase.Check{r.oldIsStopped(ih)},
		Explain: func(context.Context) ([]phase.Change, error) {
			return []phase.Change{{Kind: changeRun, Name: "kubelet, API server, controller-manager, scheduler, etcd", Text: "stopped, and kept from coming back; pods go on"}}, nil
		},
	}
}

// oldIsStopped checks that no component of the old cluster runs on a master.
func (r *rebuild) oldIsStopped(ih inventory.Host) phase.Check {
	return r.look(ih, "the control plane of "+ih.Name+" to be stopped", func(f restoreFacts) error {
		if f.token == r.note.Token { // anything running belongs to the new cluster
			return f.renewed(r.note.Token)
		}
		return f.stopped()
	})
}

// exchange moves the old data aside and the new data into place.
func (r *rebuild) exchange(ih inventory.Host) phase.Phase {
	return phase.Phase{
		Name: "exchange", Host: ih.Name,
		Done:  func(context.Context) (bool, error) { return r.has(ih), nil },
		Needs: []phase.Check{r.oldIsStopped(ih)},
		Do: func(ctx context.Context) error {
			h, err := r.host(ih.Name)
			if err != nil {
				return err
			}
			if !r.note.made(r.seen[ih.Name]) { // otherwise the original data is already aside
				if err := runAll(ctx, h, []string{"sh", "-c", markKeptScript, "sh", r.note.Token}); err != nil {
					return err
				}
			}
			if err := keep(ctx, h, etcdMember); err != nil {
				return err
			}
			return runAll(ctx, h, []string{"sh", "-c", exchangeScript, "sh", r.note.Token})
		},
		Gate: []phase.Check{r.isNew(ih)},
		Explain: func(context.Context) ([]phase.Change, error) {
			return []phase.Change{{Kind: changeFile, Name: etcdMember, Text: "those of now are moved aside, never deleted; the new ones take their place"}}, nil
		},
	}
}

// isNew checks that a master has the new data and runs no etcd on other data.
func (r *rebuild) isNew(ih inventory.Host) phase.Check {
	return r.look(ih, "the new data of "+ih.Name+" to be in place", func(f restoreFacts) error {
		return f.renewed(r.note.Token)
	})
}

// startEtcd starts a master's new member once all masters have the new data and no old
// etcd runs. They may have been stopped long ago, so it checks them all again first. The
// check waits, because a member starting in parallel needs a moment to open its data.
func (r *rebuild) startEtcd(ih inventory.Host) phase.Phase {
	p := phase.Phase{
		Name: "start-etcd", Host: ih.Name,
		Done: func(ctx context.Context) (bool, error) {
			m := r.seen[ih.Name]
			if !r.stands(ih) || !m.manifest["etcd"] || !m.kubelet {
				return false, nil
			}
			more, err := r.mayHaveMore(ctx, ih)
			return !more, err
		},
		Do: func(ctx context.Context) error {
			// The data already lists the peers. Naming them here would let an emptied member rejoin
			// under its old ID. On bare hosts, kubeadm init rewrites the same manifest.
			return r.columnStep(ctx, ih, "restore-etcd", startEtcdScript, kubeadm.Init{EtcdExisting: !r.note.Onto}, etcdArgument(ih))
		},
		Gate:        []phase.Check{r.etcdServes(ih)},
		GateTimeout: restartGate,
		Explain: func(context.Context) ([]phase.Change, error) {
			return []phase.Change{{Kind: changeStart, Name: "etcd", Text: "a member of a new cluster: " + r.note.Cluster}}, nil
		},
	}
	for _, other := range r.Cluster.ControlPlanes() {
		fence := r.isNew(other)
		p.Needs = append(p.Needs, phase.Check{Name: fence.Name, Run: func(ctx context.Context) error { return phase.Wait(ctx, fence) }})
	}
	return p
}

// startAPI starts a master's API server once etcd has quorum.
func (r *rebuild) startAPI(ih inventory.Host) phase.Phase {
	return r.place("start-api", ih, r.apiReady(ih), "apiserver")
}

// noLeaders clears the leader leases that came with the backup. Their holders are not
// running, and each lease would delay the next stage by 15 s.
func (r *rebuild) noLeaders() phase.Phase {
	return phase.Phase{
		Name: "no-leaders",
		Done: func(context.Context) (bool, error) {
			return slices.ContainsFunc(r.Cluster.ControlPlanes(), func(ih inventory.Host) bool {
				m := r.seen[ih.Name].manifest
				return r.stands(ih) && (m["kube-controller-manager"] || m["kube-scheduler"])
			}), nil
		},
		Do: func(ctx context.Context) error {
			client, err := r.anyAPI(ctx)
			if err != nil {
				return err
			}
			return client.ForgetLeaders(ctx)
		},
		Explain: func(context.Context) ([]phase.Change, error) {
			return []phase.Change{{Kind: changeClean, Name: "leases", Text: "of the controller-manager and the scheduler that led when the backup was made"}}, nil
		},
	}
}

// startControllers starts the controller-manager and the scheduler.
func (r *rebuild) startControllers(ih inventory.Host) phase.Phase {
	return r.place("start-controllers", ih, r.columnRuns(ih), "controller-manager", "scheduler")
}

func (r *rebuild) place(name string, ih inventory.Host, gate phase.Check, components ...string) phase.Phase {
	return phase.Phase{
		Name: name, Host: ih.Name,
		Done: func(context.Context) (bool, error) {
			m := r.seen[ih.Name]
			done := r.stands(ih) && m.kubelet
			for _, c := range components {
				done = done && m.manifest["kube-"+c]
			}
			return done, nil
		},
		Do: func(ctx context.Context) error {
			return r.columnStep(ctx, ih, "restore-place", placeScript, kubeadm.Init{EtcdExisting: true}, append([]string{keptManifests}, components...)...)
		},
		Gate:        []phase.Check{gate},
		GateTimeout: restartGate,
		Explain: func(context.Context) ([]phase.Change, error) {
			var changes []phase.Change
			for _, c := range components {
				changes = append(changes, phase.Change{Kind: changeStart, Name: "kube-" + c})
			}
			return changes, nil
		},
	}
}

// restartKubelet restarts a worker's kubelet to drop its cache of the discarded history.
// The kubelet registers its Node again if the backup lacks it.
func (r *rebuild) restartKubelet(ih inventory.Host) phase.Phase {
	return phase.Phase{
		Name: "restart-kubelet", Host: ih.Name,
		Do: func(ctx context.Context) error {
			h, err := r.host(ih.Name)
			if err != nil {
				return err
			}
			return runAll(ctx, h, []string{"systemctl", "restart", "kubelet.service"})
		},
		Gate: []phase.Check{r.kubeletHealthy(ih)},
		Explain: func(context.Context) ([]phase.Change, error) {
			return []phase.Change{{Kind: changeRestart, Name: "kubelet", Text: "what it knows is of a history that is gone; pods go on"}}, nil
		},
	}
}

// step runs a script on a master. The script survives a lost connection.
func (r *rebuild) step(ctx context.Context, ih inventory.Host, name, script string, args ...string) error {
	h, err := r.host(ih.Name)
	if err != nil {
		return err
	}
	return kube.RunStep(ctx, h, name, sayIn(ctx), append([]string{"sh", "-c", script, "sh"}, args...)...)
}

// look returns a check that passes a master's current facts to judge.
func (r *rebuild) look(ih inventory.Host, name string, judge func(restoreFacts) error) phase.Check {
	return phase.Check{Name: name, Run: func(ctx context.Context) error {
		h, err := r.host(ih.Name)
		if err != nil {
			return err
		}
		f, err := lookAtRestore(ctx, ih, h)
		if err != nil {
			return err
		}
		return onHost(ih.Name, judge(f))
	}}
}
