package etcdtest

import (
	"context"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"k8s.io/client-go/tools/clientcmd"
	clientcmdapi "k8s.io/client-go/tools/clientcmd/api"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/backup/schedule"
	"github.com/ha-install/ha-install/provision/base/parallel"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/applied"
	"github.com/ha-install/ha-install/provision/workflow/watch"
	"github.com/ha-install/ha-install/templates"
)

// watchers run on all masters of a cluster, and tell a receiver on loopback. Only the test advances their clock. The
// masters' own checks fail, which is told only after a quarter of an hour.
type watchers struct {
	t       *testing.T
	c       *Cluster
	now     time.Time
	options map[string]watch.Options
	running map[string]*watch.Watcher

	api           *httptest.Server
	nodeChanges   chan string
	lists         atomic.Int32
	locked, trial atomic.Bool

	mu      sync.Mutex
	heard   []string // "cp-1 firing master-down/cp-2"
	beats   int
	refuses string // the master whose messages the receiver rejects
}

// watchedMaster has only the files by which a watcher finds the cluster.
type watchedMaster struct {
	*watchers
	name  string
	files map[string][]byte
}

var errNoShell = errors.New("this master has no shell")

func (m watchedMaster) Name() string                                     { return m.name }
func (m watchedMaster) Query(context.Context, ...string) ([]byte, error) { return nil, errNoShell }
func (m watchedMaster) Stat(context.Context, ...string) (map[string]host.FileInfo, error) {
	return nil, errNoShell
}

func (m watchedMaster) ReadFile(_ context.Context, path string) ([]byte, error) {
	if content, there := m.files[path]; there {
		return content, nil
	}
	return nil, fs.ErrNotExist
}

func (m watchedMaster) Holder(context.Context) (*host.BusyError, error) {
	if m.locked.Load() {
		return &host.BusyError{Host: m.name}, nil
	}
	return nil, nil
}

// DialContext leads to the one API server, whichever master's is asked for.
func (m watchedMaster) DialContext(ctx context.Context, network, _ string) (net.Conn, error) {
	return new(net.Dialer).DialContext(ctx, network, m.api.Listener.Addr().String())
}

func nodeJSON(name, ready string) string {
	const text = `{"kind":"Node","apiVersion":"v1","metadata":{"name":%q},"status":{"conditions":[{"type":"Ready","status":%q}]}}`
	return fmt.Sprintf(text, name, ready)
}

func (ws *watchers) serveAPI(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", "application/json")
	switch {
	case r.URL.Query().Has("watch"):
		for http.NewResponseController(w).Flush() == nil {
			select {
			case node := <-ws.nodeChanges:
				_, _ = io.WriteString(w, `{"type":"MODIFIED","object":`+node+"}\n")
			case <-r.Context().Done():
				return
			}
		}
	case r.URL.Path == "/api/v1/nodes":
		ws.lists.Add(1)
		nodes := []string{nodeJSON("w-1", "True")}
		for _, m := range ws.c.Members {
			nodes = append(nodes, nodeJSON(m.Name, "True"))
		}
		_, _ = io.WriteString(w, `{"kind":"NodeList","apiVersion":"v1","items":[`+strings.Join(nodes, ",")+"]}")
	}
}

func (ws *watchers) receive(w http.ResponseWriter, r *http.Request) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	var m struct {
		From   string
		Alerts []struct{ ID, Status, Command string }
	}
	if r.Method == http.MethodGet {
		ws.beats++
	} else if err := json.NewDecoder(r.Body).Decode(&m); err != nil || ws.refuses == m.From || ws.refuses == "all" {
		http.Error(w, "no", http.StatusForbidden)
		return
	}
	for _, a := range m.Alerts {
		if a.Command == "" && !strings.HasPrefix(a.ID, "test") {
			ws.t.Errorf("%s has no command", a.ID)
		}
		ws.heard = append(ws.heard, m.From+" "+a.Status+" "+a.ID)
	}
}

func (ws *watchers) files() map[string][]byte {
	c := &inventory.Cluster{}
	c.Metadata.Name, c.Spec.Hosts = "prod", []inventory.Host{{Name: "w-1", InternalAddress: "127.0.0.1", Role: inventory.RoleWorker}}
	for _, m := range ws.c.Members {
		c.Spec.Hosts = append(c.Spec.Hosts, inventory.Host{Name: m.Name, InternalAddress: "127.0.0.1", Role: inventory.RoleControlPlane})
	}
	record, err := json.Marshal((*applied.Record)(nil).Then(applied.DocumentOf(c), applied.Run{}, "dev"))
	ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: ws.api.Certificate().Raw})
	kubeconfig, unwritten := clientcmd.Write(clientcmdapi.Config{
		Clusters: map[string]*clientcmdapi.Cluster{"prod": {Server: ws.api.URL, CertificateAuthorityData: ca}},
		Contexts: map[string]*clientcmdapi.Context{"prod": {Cluster: "prod"}}, CurrentContext: "prod",
	})
	if err := errors.Join(err, unwritten); err != nil {
		ws.t.Fatal(err)
	}
	return map[string][]byte{applied.File: record, kubehost.AdminConf: kubeconfig}
}

// watching returns watchers that have sent their tests, and of which cp-1's is the sender.
func watching(t *testing.T, c *Cluster) *watchers {
	c.Ready(c.Connect())
	ws := &watchers{t: t, c: c, now: time.Now(), options: map[string]watch.Options{}, running: map[string]*watch.Watcher{}}
	ws.api, ws.nodeChanges = httptest.NewTLSServer(http.HandlerFunc(ws.serveAPI)), make(chan string)
	receiver := httptest.NewServer(http.HandlerFunc(ws.receive))
	t.Cleanup(ws.api.Close)
	t.Cleanup(receiver.Close)
	var tests []string
	for _, m := range c.Members {
		o := watch.Options{
			Config: templates.AlertsConfig{Cluster: "prod", Host: m.Name, Address: "127.0.0.1"},
			Receivers: []templates.AlertReceiver{
				{Name: "pager", Format: inventory.AlertsJSON, URL: receiver.URL}, {Name: inventory.HeartbeatName, URL: receiver.URL},
			},
			Master: watchedMaster{ws, m.Name, ws.files()}, Root: t.TempDir(), Targets: c.Targets(), Tell: func(string) {},
			IsTrial: func(context.Context) (bool, error) { return ws.trial.Load(), nil },
		}
		for i := range o.Targets {
			if o.Targets[i].Name != m.Name {
				o.Targets[i].Dial, o.Targets[i].TLS = nil, nil
			}
		}
		if err := errors.Join(watch.Test(t.Context(), o), watch.Test(t.Context(), o)); err != nil {
			t.Fatal(err)
		}
		ws.options[m.Name], tests = o, append(tests, m.Name+" firing test/"+m.Name)
		ws.start(m.Name)
		ws.running[m.Name].Round(t.Context(), ws.now)
	}
	ws.want("the tests", tests...)
	return ws
}

// start replaces a master's watcher, as after a kill: the old one releases nothing.
func (ws *watchers) start(name string) {
	w := watch.New(ws.options[name], ws.now)
	ws.running[name] = w
	ws.t.Cleanup(func() { w.Close(bg) })
}

// pass lets the running watchers make their rounds for that long.
func (ws *watchers) pass(d time.Duration) {
	for range d / watch.Period {
		ws.now = ws.now.Add(watch.Period)
		parallel.Range(ws.c.Members, func(_ int, m *Member) {
			if w := ws.running[m.Name]; w != nil {
				w.Round(ws.t.Context(), ws.now)
			}
		})
	}
}

// want compares what the receiver has heard since the last call, in any order. It returns the heartbeats of that time.
func (ws *watchers) want(when string, messages ...string) (beats int) {
	ws.t.Helper()
	ws.mu.Lock()
	defer ws.mu.Unlock()
	if slices.Sort(ws.heard); !slices.Equal(ws.heard, messages) {
		ws.t.Fatalf("%s: the receiver has %q, want %q", when, ws.heard, messages)
	}
	beats, ws.heard, ws.beats = ws.beats, nil, 0
	return beats
}

// expire ends a master's lease, as etcd does when its time is over.
func (ws *watchers) expire(name string) {
	client := ws.c.client(ws.t)
	got, err := client.Get(bg, "/ha-install/alerts/masters/"+name)
	if err != nil || len(got.Kvs) != 1 {
		ws.t.Fatalf("the report of %s: %v, %v", name, got, err)
	}
	lease := clientv3.LeaseID(got.Kvs[0].Lease)
	if left, err := client.TimeToLive(bg, lease); err != nil || left.GrantedTTL > 45 {
		ws.t.Fatalf("the lease must end within the wait for a dead master: %+v, %v", left, err)
	}
	if _, err := client.Revoke(bg, lease); err != nil {
		ws.t.Fatal(err)
	}
}

func (ws *watchers) kill(name string) {
	delete(ws.running, name)
	ws.c.Member(name).Stop()
}

func (ws *watchers) revive(names ...string) {
	for _, name := range names {
		if err := ws.c.Member(name).Restart(); err != nil {
			ws.t.Fatal(err)
		}
		ws.start(name)
	}
	ws.c.Ready(ws.c.Connect())
}

func TestADeadSenderIsToldOnceByTheNextMaster(t *testing.T) {
	t.Parallel()
	ws := watching(t, Start(t, 3))
	revision := func() int64 {
		got, err := ws.c.client(t).Get(bg, "none")
		if err != nil {
			t.Fatal(err)
		}
		return got.Header.Revision
	}
	before := revision()
	ws.pass(2 * time.Minute)
	if beats := ws.want("while all is well"); beats != 2 || revision() != before || ws.lists.Load() != 3 {
		t.Errorf("in two idle minutes: %d heartbeats, %d writes, and %d lists of the Nodes", beats, revision()-before, ws.lists.Load())
	}

	ws.expire("cp-1")
	ws.kill("cp-1")
	ws.pass(80 * time.Second)
	ws.want("cp-1 is dead", "cp-2 firing master-down/cp-1")
	ws.start("cp-2")
	ws.pass(80 * time.Second)
	ws.expire("cp-2")
	ws.pass(80 * time.Second)
	if beats := ws.want("the sender has restarted, and then changed"); beats > 0 {
		t.Errorf("%d heartbeats while a master is dead", beats)
	}

	ws.revive("cp-1")
	ws.pass(2 * time.Minute)
	if beats := ws.want("cp-1 is back", "cp-3 resolved master-down/cp-1"); beats == 0 {
		t.Error("the heartbeat has not resumed")
	}
}

func TestLostQuorumIsToldWithoutEtcd(t *testing.T) {
	t.Parallel()
	ws := watching(t, Start(t, 3))
	ws.kill("cp-1")
	ws.kill("cp-2")
	time.Sleep(3 * time.Second) // until cp-3 has no leader
	ws.pass(30 * time.Second)
	ws.want("two masters are dead", "cp-3 firing quorum-lost")
	ws.start("cp-3")
	ws.pass(40 * time.Second)
	ws.want("the watcher has restarted")
	ws.revive("cp-1", "cp-2")
	ws.pass(time.Minute)
	ws.want("quorum is back", "cp-1 resolved quorum-lost")
}

func TestAFullEtcdIsToldOnce(t *testing.T) {
	t.Parallel()
	ws := watching(t, Start(t, 3, WithQuota(4<<20)))
	ws.c.fill(t)
	ws.pass(2 * time.Minute)
	ws.want("etcd is full", "cp-1 firing etcd-full")
}

func TestAnotherMasterDeliversWhatTheSenderCannot(t *testing.T) {
	t.Parallel()
	ws := watching(t, Start(t, 3))
	ws.refuses = "cp-1"
	for range ws.c.Members {
		ws.nodeChanges <- nodeJSON("w-1", "Unknown")
	}
	ws.pass(100 * time.Second)
	ws.want("a worker is silent", "cp-2 firing node-down/w-1")
	state, err := schedule.ReadState(filepath.Join(ws.options["cp-1"].Root, templates.AlertsStatePath))
	if want := "cannot deliver to pager: the server answers 403 Forbidden"; err != nil || state.Err != want {
		t.Errorf("cp-1 reports %+v, %v", state, err)
	}
}

func TestPlannedWorkAndATrialSendNothing(t *testing.T) {
	t.Parallel()
	ws := watching(t, Start(t, 1))
	ws.locked.Store(true)
	ws.pass(watch.Period)
	ws.c.Members[0].Stop()
	ws.pass(2 * time.Minute)
	ws.locked.Store(false) // the only master has rebooted, and the operation has yet to log in again
	ws.start("cp-1")
	ws.pass(2 * time.Minute)
	ws.revive("cp-1")
	ws.pass(2 * time.Minute)
	ws.want("a planned reboot")

	ws.trial.Store(true)
	ws.pass(time.Minute)
	ws.want("a trial")
	ws.c.Members[0].Stop()
	ws.start("cp-1")
	ws.pass(2 * time.Minute)
	if beats := ws.want("a trial without quorum"); beats > 0 {
		t.Errorf("a trial has called production's heartbeat %d times", beats)
	}
}
