package podnetwork

import (
	"context"
	"net"
	"time"

	"github.com/ha-install/ha-install/provision/kube/clusterdns"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/templates/timing"
)

// SurveyDNS tests DNS from every node.
func SurveyDNS(ctx context.Context, s *session.Session, servers *clusterdns.Servers) *clusterdns.Report {
	return surveyDNS(ctx, s, servers, s.Cluster.Spec.Network.DualStack())
}

func surveyDNS(ctx context.Context, s *session.Session, servers *clusterdns.Servers, bothFamilies bool) *clusterdns.Report {
	var hosts []clusterdns.Host
	for _, ih := range s.Remaining(s.Cluster.Nodes()) {
		hosts = append(hosts, clusterdns.Host{Name: ih.Name, Dialer: hostDialer{s, ih.Name}})
	}
	ctx, cancel := timing.WithTimeout(ctx, s.ScaleTimeout(surveyTimeout), timing.RequestTrips)
	defer cancel()
	if bothFamilies {
		servers = servers.InBothFamilies()
	}
	return servers.Survey(ctx, hosts, clusterdns.Name(s.Cluster.Spec.Network.DNSDomain))
}

// hostDialer finds its host when it dials, so a host that is still connecting delays no other.
type hostDialer struct {
	session *session.Session
	name    string
}

func (t hostDialer) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	return t.session.On(t.name).DialContext(ctx, network, address)
}

// surveyTimeout outlasts one lost SYN, which is sent again after a second.
const surveyTimeout = 2 * time.Second
