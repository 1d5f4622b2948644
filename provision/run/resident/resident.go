// Package resident is how ha-install runs on a master, where systemd starts it without an inventory.
//
// A job gets its configuration from Load, and reaches its master through a Master. Reading a file and talking to the
// local etcd member start no process. A job that runs commands or changes the host calls Connect, and runs a
// session.Workflow, so that it takes the same lock and writes the same journal as an operator.
//
// Package workflow/timers installs the jobs, and says how to add one.
package resident

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/backup/schedule"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/remote/sshhost"
	"github.com/ha-install/ha-install/provision/run/session"
)

// Load reads and validates a job's configuration. Its error names the command that writes the file.
func Load[C any](file, rewrite string, validate func(C) error) (config C, _ error) {
	data, err := os.ReadFile(file)
	if err == nil {
		err = json.Unmarshal(data, &config)
	}
	if err == nil {
		err = validate(config)
	}
	if err != nil {
		return config, fmt.Errorf("%s: %w\nrun: %s, which writes it", file, err, rewrite)
	}
	return config, nil
}

// Master is the master on which this process runs.
type Master struct {
	Cluster       string
	Family        inventory.Family // of etcd
	Name, Address string           // only Connect needs them
	Overrides
}

// Overrides are for tests. They are zero on a real master.
type Overrides struct {
	Root     string       // prefix for the paths that ReadFile reads
	Endpoint string       // of this master's etcd
	Dial     session.Dial // for Connect
}

// ReadFile implements state.FileReader.
func (m Master) ReadFile(_ context.Context, path string) ([]byte, error) {
	return os.ReadFile(filepath.Join(m.Root, path))
}

// EtcdURL is the client URL of this master's member.
func (m Master) EtcdURL() string { return cmp.Or(m.Endpoint, "https://"+layout.LocalEtcd(m.Family)) }

// Etcd is a connection to this master's member.
type Etcd struct {
	*schedule.Records
	TLS  *tls.Config   // with this master's certificate
	View schedule.View // as it was when the connection was opened
}

// OpenEtcd fails unless this master's member answers a quorum read. The caller closes the result.
func (m Master) OpenEtcd(ctx context.Context) (e Etcd, err error) {
	if e.TLS, err = session.EtcdClientTLS(ctx, m); err != nil {
		return Etcd{}, err
	}
	if e.Records, err = schedule.Open(ctx, m.EtcdURL(), e.TLS); err != nil {
		return Etcd{}, err
	}
	if e.View, err = e.ReadView(ctx); err != nil {
		e.Close()
		return Etcd{}, err
	}
	return e, nil
}

// Connect returns a session whose inventory has only this master, and that host. The caller closes the session.
func (m Master) Connect(ctx context.Context, op session.Operation) (*session.Session, inventory.Host) {
	self := inventory.Host{Name: m.Name, Address: m.Address, InternalAddress: m.Address, Role: inventory.RoleControlPlane}
	c := &inventory.Cluster{}
	c.Metadata.Name, c.Spec.Hosts = m.Cluster, []inventory.Host{self}
	dial := m.Dial
	if dial == nil {
		dial = dialLocal
	}
	s := session.Connect(ctx, c, "", dial)
	s.Operation = op
	return s, self
}

func dialLocal(_ context.Context, _ *inventory.Cluster, ih inventory.Host, _ string) (host.Host, error) {
	return sshhost.Local(ih.Name), nil
}
