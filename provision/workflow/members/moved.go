package members

import (
	"context"
	"embed"
	"net/url"
	"slices"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/shell"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
)

//go:embed *.sh
var scripts embed.FS

var hadPeerURLScript = shell.Script(scripts, "members/had_peer_url.sh", nil)

// findMoved finds the masters that etcd knows at an earlier address. A host that returns must show that it had
// that address, or be bare. Without that evidence the member may be another machine's, so the old address
// must be proven dead.
func (r *replacement) findMoved(ctx context.Context) error {
	if onlyWorkers(r.Lost)() {
		return nil
	}
	view := r.target.Only(func(inventory.Host) bool { return true }, inventory.NotIn(r.target.Cluster, r.Lost)...)
	members := view.Etcd.Probe(ctx, etcd.Options{ReadOnly: true}).Members
	for _, l := range r.lost {
		i := slices.IndexFunc(members, func(m quorum.Member) bool { return m.MovedTo != "" && m.Name == l.Name })
		if i < 0 {
			continue
		}
		old, err := url.Parse(members[i].PeerURL)
		if err != nil {
			return err
		}
		if l.sameName {
			manifests, err := r.target.On(l.Name).Query(ctx, "sh", "-c", hadPeerURLScript, "had-peer-url", members[i].PeerURL)
			switch {
			case err != nil:
				return err
			case len(manifests) > 0:
			case r.target.Facts[l.Name].Marker.Cluster == "":
				l.known.Address, l.unproven = old.Hostname(), true
			default:
				continue
			}
		}
		l.known.InternalAddress = old.Hostname()
	}
	return nil
}

func (l *lostHost) moved() bool { return l.known.InternalAddress != l.InternalAddress }

// knownHosts returns the lost hosts as etcd knows them.
func (r *replacement) knownHosts() (hosts []inventory.Host) {
	for _, l := range r.lost {
		hosts = append(hosts, l.known)
	}
	return hosts
}
