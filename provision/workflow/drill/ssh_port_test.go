package drill

import (
	"context"
	"errors"
	"net"
	"os"
	"slices"
	"syscall"
	"testing"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/check/liveness"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/session"
)

// onlyPort is a host that reaches one address; a firewall drops the rest.
type onlyPort struct {
	host.Host
	address string
}

func (o onlyPort) DialContext(_ context.Context, _, address string) (net.Conn, error) {
	if address != o.address {
		return nil, syscall.ETIMEDOUT
	}
	ours, theirs := net.Pipe()
	return ours, theirs.Close()
}

func TestAnSSHPortOtherThan22(t *testing.T) {
	both := []string{"cp-1: port 2222 is open", "this machine: port 2222 is open"}
	for name, c := range map[string]struct {
		port   int
		config string
		want   []string
	}{
		"from the inventory":       {2222, "Port 1", both},
		"from ssh's configuration": {0, "Host 192.0.2.*\n Port 2222", both},
		"behind a jump host":       {0, "Host 192.0.2.*\n Port 2222\n ProxyJump gate", both[:1]},
	} {
		home := t.TempDir()
		t.Setenv("HOME", home)
		if err := errors.Join(os.Mkdir(home+"/.ssh", 0o700), os.WriteFile(home+"/.ssh/config", []byte(c.config), 0o600)); err != nil {
			t.Fatal(err)
		}
		lost := inventory.Host{Name: "cp-2", Address: "192.0.2.2", InternalAddress: "192.0.2.2", SSH: inventory.SSH{Port: c.port}}
		from := onlyPort{address: "192.0.2.2:2222"}
		cluster := &inventory.Cluster{Spec: inventory.Spec{Hosts: []inventory.Host{{Name: "cp-1", Address: "192.0.2.1"}}}}
		sess := session.Connect(t.Context(), cluster, home, func(context.Context, *inventory.Cluster, inventory.Host, string) (host.Host, error) {
			return from, nil
		})
		sess.Operator = from
		if seen := liveness.SignsOfLife(t.Context(), sess, lost); !slices.Equal(seen, c.want) {
			t.Errorf("%s: seen %q, want %q", name, seen, c.want)
		}
		if port := (&drillRun{Session: sess}).injectionTarget(t.Context(), lost, victims{lost}).SSHPort; port != 2222 {
			t.Errorf("%s: a drill keeps port %d open", name, port)
		}
	}
}
