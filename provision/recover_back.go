package provision

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/host"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/phase"
)

// holds reports whether the cluster from before the interrupted run has quorum, so its
// writes count. A participant that votes with its old data proves that no new member
// started: all participants swap their data before the first one starts. If only
// non-participants vote, no participant may have started.
func (rc *recovery) holds() bool {
	others := false
	for _, m := range rc.now.Members {
		seen, here := rc.seen[m.Host]
		if !here || m.Inputs == nil || !m.Inputs.Linearizable.OK() || !seen.data || seen.stranger || rc.note.made(seen) {
			continue
		}
		ih, _ := rc.whole.HostByName(m.Host)
		if rc.note.has(ih) {
			return true
		}
		others = true
	}
	return others && !rc.started()
}

// started reports whether a new member may have run.
func (rc *recovery) started() bool {
	for _, m := range rc.seen {
		if rc.note.made(m) && m.manifest["etcd"] {
			return true
		}
	}
	return false
}

// given returns a master's note of an abandoned restore, or nil. With all, an interrupted
// restore counts as abandoned too.
func (rc *recovery) given(name string, all bool) *restoreNote {
	m := rc.seen[name]
	if m.left == nil && all && m.note != nil && !m.note.Done {
		return m.note
	}
	return m.left
}

// before reports whether a master still has its data from before this restore, in place or
// moved aside.
func (n restoreNote) before(m masterSeen) bool { return m.data && !n.made(m) || n.keptBy(m) != "" }

// keptBy returns the token on the data that this restore moved aside on a master, or "".
func (n restoreNote) keptBy(m masterSeen) string {
	for _, token := range strings.Fields(m.kept) {
		if token == n.Token || token == n.Former {
			return token
		}
	}
	return ""
}

// giveUp rolls back an interrupted run that rebuilt nothing, once quorum is back. It also
// rolls back its leftovers on returning masters.
func (rc *recovery) giveUp() []phase.Stage {
	if !rc.facts.quorum {
		return nil
	}
	stages := rc.takeBack(rc.note != nil && !rc.note.Done && !rc.facts.halfDone)
	if len(stages) == 0 {
		return nil
	}
	return append(stages, phase.One(phase.Phase{Name: "quorum", Gate: []phase.Check{rc.quorumWith(etcd.Want{What: "after the rollback", NoSpace: true})}, GateTimeout: restartGate}))
}

// takeBack rolls back the masters of an abandoned restore and, with all, of an interrupted
// one. It marks all notes abandoned before it starts anything: once clients can write, no
// later run may resume that restore.
func (rc *recovery) takeBack(all bool) []phase.Stage {
	var noted, back, balancers []inventory.Host
	for _, ih := range rc.Cluster.ControlPlanes() {
		m, n := rc.seen[ih.Name], rc.given(ih.Name, all)
		if n == nil {
			continue
		}
		if !n.GivenUp {
			noted = append(noted, ih)
		}
		stopped := !m.kubelet || slices.ContainsFunc(kube.Components, func(c string) bool { return !m.manifest[c] })
		if n.made(m) || stopped && n.before(m) {
			back = append(back, ih)
		}
	}
	if len(noted)+len(back) == 0 {
		return nil
	}
	if all && rc.note.Verb == "recover" { // a restore excludes no master from the balancers
		balancers = rc.Cluster.Balancers()
	}
	out := &rebuild{apply: rc.apply}
	return []phase.Stage{phase.InTurn(balancers, func(ih inventory.Host) phase.Phase {
		p := backends{rc.apply, rc.whole}.leaveOut(ih)
		p.Name = "let-in"
		p.Explain = func(context.Context) ([]phase.Change, error) {
			return []phase.Change{{Kind: changeReload, Name: "haproxy", Text: "sends clients to all masters that are here again"}}, nil
		}
		return p
	}), phase.AtOnce(noted, func(ih inventory.Host) phase.Phase {
		return rc.dropNote(ih, true, "what was begun is given up: it has started nothing new")
	}), phase.AtOnce(back, func(ih inventory.Host) phase.Phase {
		return out.runAgain(ih, *rc.given(ih.Name, all), rc.seen[ih.Name])
	})}
}

// dropNote withdraws a master from the restore in its note. forAll marks the restore
// abandoned for every master, including those that return later with the same note.
func (rc *recovery) dropNote(ih inventory.Host, forAll bool, why string) phase.Phase {
	return phase.Phase{
		Name: "give-up", Host: ih.Name,
		Do: func(ctx context.Context) error {
			h, err := rc.host(ih.Name)
			if err != nil {
				return err
			}
			n := *cmp.Or(rc.seen[ih.Name].left, rc.seen[ih.Name].note)
			unpacked := kube.EtcdDir + "/restore-" + n.Token // a copy of the snapshot
			if err := runAll(ctx, h, []string{"rm", "-rf", restoreDir, unpacked, unpacked + ".part"}); err != nil {
				return err
			}
			if !forAll {
				return runAll(ctx, h, []string{"rm", "-f", restoreFile})
			}
			n.GivenUp = true
			return writeRestoreNote(ctx, h, n)
		},
		Explain: func(context.Context) ([]phase.Change, error) {
			return []phase.Change{{Kind: changeClean, Name: restoreFile, Text: why}}, nil
		},
	}
}

// takeBackScript moves back the data that markKeptScript marked and the static pod
// manifests that stopScript moved. Then it starts the kubelet.
//
//	$1 directory of the saved manifests  $2 token of the data, "" if already in place
const takeBackScript = `set -eu
if [ -n "$2" ]; then
	for d in /var/lib/etcd/member.ha-install-*; do
		if [ "$(cat "$d/` + keptMark + `" 2>/dev/null)" != "$2" ]; then continue; fi
		mv -T -- "$d" /var/lib/etcd/member
		sync -f /var/lib/etcd
		break
	done
fi
for f in "$1"/*.yaml; do
	if [ -e "$f" ]; then mv -f -- "$f" /etc/kubernetes/manifests/; fi
done
systemctl start kubelet.service
`

// runAgain restarts a master with its old data, and moves the abandoned new data aside. A
// master without old data stays stopped: its member would have forgotten its votes.
func (r *rebuild) runAgain(ih inventory.Host, n restoreNote, m masterSeen) phase.Phase {
	p := phase.Phase{
		Name: "take-back", Host: ih.Name,
		Do: func(ctx context.Context) error {
			h, err := r.host(ih.Name)
			if err != nil {
				return err
			}
			mark := ""
			if !m.data || n.made(m) {
				if err := r.clearMember(ctx, ih, h, m); err != nil {
					return err
				}
				if mark = n.keptBy(m); mark == "" {
					return nil
				}
			}
			return runAll(ctx, h, []string{"sh", "-c", takeBackScript, "sh", keptManifests, mark})
		},
		Explain: func(context.Context) ([]phase.Change, error) {
			if !n.before(m) {
				return []phase.Change{{Kind: changeFile, Name: etcdMember, Text: "of the cluster that is given up: moved aside. There are none of before: the master is to be replaced"}}, nil
			}
			return []phase.Change{{Kind: changeStart, Name: "the control plane", Text: "as it was: what it was stopped for is given up"}}, nil
		},
	}
	return p
}

// clearMember stops the control plane and moves its etcd data aside, so the old data can
// return.
func (r *rebuild) clearMember(ctx context.Context, ih inventory.Host, h host.Host, m masterSeen) error {
	if m.stopped() != nil || m.kubelet {
		if err := r.step(ctx, ih, "restore-stop", stopScript, keptManifests, etcdArgument(ih), apiArgument(ih)); err != nil {
			return err
		}
	}
	return keep(ctx, h, etcdMember)
}
