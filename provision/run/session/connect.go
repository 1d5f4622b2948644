package session

import (
	"context"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/parallel"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/remote/sshconn"
	"github.com/ha-install/ha-install/provision/remote/sshhost"
)

// SSH is the Dial that the program uses.
func SSH(ctx context.Context, c *inventory.Cluster, h inventory.Host, baseDir string) (host.Host, error) {
	config, err := sshconn.ConfigFor(ctx, c, h, baseDir)
	if err != nil {
		return nil, &host.SettingsError{Err: err}
	}
	return sshhost.Dial(ctx, config)
}

// Connect connects to all hosts in parallel. Unreachable hosts are recorded, not an
// error: each workflow decides which hosts it needs (see RequireAll). The caller must
// close the session.
func Connect(ctx context.Context, c *inventory.Cluster, baseDir string, dial Dial) *Session {
	s := newSession(c, baseDir)
	s.dialHosts(ctx, c.Spec.Hosts, dial)
	s.Etcd, s.logins = s.etcdClientFor(c), loggedInNow(ctx)
	return s
}

// dialHosts dials the hosts in parallel and records the results.
func (s *Session) dialHosts(ctx context.Context, hosts []inventory.Host, dial Dial) {
	parallel.Range(hosts, func(_ int, h inventory.Host) {
		conn, err := dial(ctx, s.Cluster, h, s.BaseDir)
		s.mu.Lock()
		defer s.mu.Unlock()
		if err != nil {
			s.down[h.Name] = err
			return
		}
		s.hosts[h.Name] = conn
	})
}
