package members

import (
	"context"
	"net/url"
	"slices"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/quorum"
)

// HadPeerURLScript prints the etcd manifests with the peer URL $1, also those that an interrupted run has moved aside.
const HadPeerURLScript = `grep -lsF -e "--initial-advertise-peer-urls=$1" /etc/kubernetes*/manifests/etcd.yaml; exit 0`

// findMoved finds the masters that etcd knows at an earlier address. The host must show that it had
// that address. Otherwise the member is another machine's, which may only be switched off.
func (r *replacement) findMoved(ctx context.Context) error {
	if !slices.ContainsFunc(r.lost, func(l *lostHost) bool { return l.sameName }) {
		return nil
	}
	members := r.target.Etcd.Probe(ctx, etcd.Options{ReadOnly: true}).Members
	for _, l := range r.lost {
		i := slices.IndexFunc(members, func(m quorum.Member) bool { return m.MovedTo != "" && m.Name == l.Name })
		if i < 0 || !l.sameName {
			continue
		}
		manifests, err := r.target.On(l.Name).Query(ctx, "sh", "-c", HadPeerURLScript, "had-peer-url", members[i].PeerURL)
		if err != nil {
			return err
		}
		if old, err := url.Parse(members[i].PeerURL); err == nil && len(manifests) > 0 {
			l.known.InternalAddress = old.Hostname()
		}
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
