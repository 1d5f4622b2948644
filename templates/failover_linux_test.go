package templates

import (
	"maps"
	"math"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/test/helper/clusters"
)

func TestNewConnectionsAvoidASilentEtcd(t *testing.T) {
	t.Parallel()
	c := clusters.Prod()
	c.Spec.Failover = inventory.FailoverFast
	h := startHAProxy(t, c, "lb-1")
	wantServers := func(when, silent, want string) {
		t.Helper()
		for _, s := range h.masters {
			s.etcdSilent.Store(strings.Contains(silent, s.name))
		}
		await(t, "new connections to reach "+want+" when "+when, func() bool { return h.serversReached(t) == want })
	}
	wantServers("all are well", "", "cp-1 cp-2 cp-3")
	wantServers("one etcd is silent", "cp-3", "cp-1")
	wantServers("etcd has an election", "cp-1 cp-2 cp-3", "cp-1 cp-2 cp-3")
	wantServers("another one is silent", "cp-1", "cp-2")
	h.order(t, "set server kube-apiserver/cp-2 state drain")
	h.masters[1].awaitChecks(t) // its agent must not end the drain
	wantServers("the detour leads to a drained server", "cp-1", "cp-1 cp-3")
}

// serversReached lists who answers six new connections.
func (h realHAProxy) serversReached(t *testing.T) string {
	t.Helper()
	reached := map[string]bool{}
	for range 6 {
		conn := h.connect(t)
		reached[serverOf(conn)] = true
		_ = conn.Close()
	}
	return strings.Join(slices.Sorted(maps.Keys(reached)), " ")
}

func TestWhichMastersLoseTheirClients(t *testing.T) {
	t.Parallel()
	faults := []struct {
		name  string
		cause func(*testing.T, realHAProxy, *standIn)
		cut   bool
	}{
		{"busy", func(t *testing.T, _ realHAProxy, s *standIn) { s.toMiss.Store(5); s.awaitChecks(t) }, false},
		{"hung", func(_ *testing.T, _ realHAProxy, s *standIn) { s.toMiss.Store(math.MaxInt32) }, true},
		{"not ready", func(_ *testing.T, _ realHAProxy, s *standIn) { s.notReady.Store(true) }, true},
		{"gone, by the TCP check alone", func(t *testing.T, h realHAProxy, s *standIn) {
			h.order(t, "disable health kube-apiserver/"+s.name)
			s.fallSilent(t)
		}, true},
	}
	for host, c := range map[string]*inventory.Cluster{"lb-1": clusters.Prod(), "w-1": clusters.BalancedLocally(clusters.Prod())} {
		for _, fault := range faults {
			t.Run(host+"/"+fault.name, func(t *testing.T) {
				t.Parallel()
				h := startHAProxy(t, c, host)
				client, bystander := h.clientOf(t, "cp-1"), h.clientOf(t, "cp-2")
				fault.cause(t, h, h.masters[0])
				if fault.cut {
					await(t, "the client to be cut", func() bool { return serverOf(client) == "" })
				} else if serverOf(client) == "" {
					t.Error("the client was cut")
				}
				if serverOf(bystander) == "" {
					t.Error("the client of another master was cut")
				}
			})
		}
	}
}

func (h realHAProxy) clientOf(t *testing.T, name string) (conn net.Conn) {
	t.Helper()
	await(t, "a connection to "+name, func() bool {
		conn = h.connect(t)
		return serverOf(conn) == name
	})
	return conn
}

// The agent's rules share that frontend, and rewrite status lines.
func TestKeepalivedLearnsThatNoServerIsLeft(t *testing.T) {
	t.Parallel()
	h := startHAProxy(t, clusters.Prod(), "lb-1")
	for _, want := range []int{http.StatusOK, http.StatusServiceUnavailable} {
		for _, s := range h.masters {
			s.notReady.Store(want != http.StatusOK)
		}
		await(t, http.StatusText(want), func() bool {
			answer, err := http.Get("http://" + h.health + "/ready")
			return err == nil && answer.Body.Close() == nil && answer.StatusCode == want
		})
	}
}
