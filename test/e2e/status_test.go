//go:build e2e

package e2e

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"github.com/ha-install/ha-install/test/lab"
)

// statusWithFaults checks the verdict, the names and the speed of status while the cluster
// loses hosts, members, API servers and quorum.
func statusWithFaults(t *testing.T) {
	path := writeInventory(t, nil, nil)
	awaitFaultless(t, path, 3*time.Minute)
	t.Run("all is well", func(t *testing.T) { statusWhole(t, path) })
	t.Run("a master is off", func(t *testing.T) { statusMasterOff(t, path) })
	t.Run("a master hangs", func(t *testing.T) { statusMasterHangs(t, path) })
	t.Run("etcd is stopped on a master", func(t *testing.T) { statusEtcdStopped(t, path) })
	t.Run("a member has an alarm", func(t *testing.T) { statusAlarm(t, path) })
	t.Run("all API servers are down", func(t *testing.T) { statusNoAPI(t, path) })
	t.Run("two masters are off", func(t *testing.T) { statusNoQuorum(t, path) })
	// The lease of a leader that has just died still looks fresh, and would expire in the next part.
	kubectlShell(t, `for lease in kube-scheduler kube-controller-manager; do
	renewed() { $k -n kube-system get lease $lease -o 'jsonpath={.spec.renewTime}'; }
	old=$(renewed)
	while [ "$(renewed)" = "$old" ]; do sleep 1; done
done`)
}

func statusWhole(t *testing.T, path string) {
	r := ha(t, "status", path)
	r.want(t, 0)
	for _, text := range []string{"cp-1", "cp-2", "cp-3", "w-1", "lb-1", "lb-2", "voters 3  quorum 2  healthy 3  can lose 1", "PASS", "holds it", lab.DefaultVersion, "in 36",
		"restart cp-1, cp-2, cp-3", "(asked from cp-1, cp-2, cp-3)"} {
		if !strings.Contains(r.stdout, text) {
			t.Errorf("status lacks %q", text)
		}
	}
	if strings.Contains(r.stdout, "problems:") || t.Failed() {
		t.Errorf("status of a healthy cluster:\n%s", r.stdout)
	}
	t.Logf("status of a healthy cluster: %s", r.took.Round(10*time.Millisecond))
	s, _ := promptStatus(t, path, func(s status, _ result) []string {
		if err := s.faultless(); err != nil {
			return []string{err.Error()}
		}
		return nil
	})
	holders := 0
	for _, h := range s.Hosts {
		if h.HoldsVIP {
			holders++
		}
		if h.Role == "control-plane" && (h.ControllerManager != "ok" || h.Scheduler != "ok") {
			t.Errorf("%s: controller-manager %q, scheduler %q", h.Name, h.ControllerManager, h.Scheduler)
		}
	}
	if holders != 1 || s.Schema != 1 {
		t.Errorf("%d balancers hold the VIP, want 1; schema %d", holders, s.Schema)
	}
	for _, op := range s.Operations {
		if !op.Allowed {
			t.Errorf("%s %s is refused in a healthy cluster", op.Op.Kind, op.Op.Host)
		}
	}
}

// awaitTheirLeader waits until the remaining masters have elected a leader. During an
// election, status correctly reports UNKNOWN.
func awaitTheirLeader(t *testing.T, away string) {
	t.Helper()
	left := slices.DeleteFunc([]string{"cp-1", "cp-2", "cp-3"}, func(host string) bool { return host == away })
	clients := map[string]*clientv3.Client{}
	for _, host := range left {
		clients[host] = etcdClient(t, host)
	}
	err := lab.Await(t.Context(), "a leader without "+away, 15*time.Second, func(ctx context.Context) error {
		ids, leaders := map[uint64]bool{}, map[uint64]bool{}
		for _, host := range left {
			s, err := clients[host].Status(ctx, clients[host].Endpoints()[0])
			if err != nil {
				return err
			}
			ids[s.Header.MemberId], leaders[s.Leader] = true, true
		}
		for leader := range leaders {
			if !ids[leader] || len(leaders) > 1 {
				return fmt.Errorf("%s follow %x", left, slices.Collect(maps.Keys(leaders)))
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

// statusMasterOff power-cycles a master and checks both status and status --watch.
func statusMasterOff(t *testing.T, path string) {
	watching := startWatch(t, path)
	watching.await(t, "a first round", func(status) bool { return true })
	power(t, "cp-2", false)
	awaitTheirLeader(t, "cp-2")
	promptStatus(t, path, degraded("cp-2", func(s status) (wrong []string) {
		for _, h := range s.Hosts {
			if (h.SSH == "ok") == (h.Name == "cp-2") {
				wrong = append(wrong, fmt.Sprintf("%s: ssh %q", h.Name, h.SSH))
			}
			if h.Role == "control-plane" && h.Name != "cp-2" && h.APIServer != "ok" {
				wrong = append(wrong, fmt.Sprintf("%s: apiserver %q, want ok", h.Name, h.APIServer))
			}
		}
		return wrong
	}))
	text := ha(t, "status", "--timeout", "15s", path)
	if text.code != 10 || !strings.Contains(text.stdout, "can lose 0") || !strings.Contains(text.stdout, "DEGRADED") {
		t.Errorf("status as text: exit %d in %s\n%s", text.code, text.took, text.tail())
	}
	watching.await(t, "cp-2 gone", func(s status) bool { return s.changed("cp-2 etcd", "dead") })
	if list := pastOf(t, path); len(list) == 0 {
		t.Error("history knows of no operation while cp-2 is off")
	}
	power(t, "cp-2", true)
	t.Logf("cp-2 was healthy again %s after its boot", awaitFaultless(t, path, 3*time.Minute).Round(time.Second))
	watching.await(t, "cp-2 back", func(s status) bool { return s.Quorum.State == "PASS" && s.faultless() == nil })
	watching.end(t)
}

// statusMasterHangs freezes a master: its ports are open, nothing answers.
func statusMasterHangs(t *testing.T, path string) {
	thaw, err := inject.Hang(t.Context(), "cp-1")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { heal(t) })
	awaitTheirLeader(t, "cp-1")
	promptStatus(t, path, degraded("cp-1", func(s status) (wrong []string) {
		for _, m := range s.Quorum.Members {
			if m.Name == "cp-1" && m.State != "hung" {
				wrong = append(wrong, fmt.Sprintf("cp-1 is %s (%s), want hung: it may be late, it is not dead", m.State, m.Why))
			}
		}
		for _, h := range s.Hosts {
			if (h.SSH == "ok") == (h.Name == "cp-1") {
				wrong = append(wrong, fmt.Sprintf("%s: ssh %q", h.Name, h.SSH))
			}
		}
		return wrong
	}))
	if err := thaw(t.Context()); err != nil {
		t.Fatal(err)
	}
	t.Logf("cp-1 was healthy again %s after", awaitFaultless(t, path, 3*time.Minute).Round(time.Second))
}

// statusEtcdStopped kills only etcd; SSH and the API server keep running. The kubelet is
// frozen so that it does not restart etcd. Restarting a kubelet beside a dead etcd would take
// minutes.
func statusEtcdStopped(t *testing.T, path string) {
	const host = "cp-3"
	frozenKubelets(t, host)
	signal(t, "KILL", "^etcd --", host)
	awaitTheirLeader(t, host)
	promptStatus(t, path, degraded(host, func(s status) (wrong []string) {
		for _, h := range s.Hosts {
			if h.SSH != "ok" {
				wrong = append(wrong, fmt.Sprintf("%s: ssh %q, want ok: only etcd is down", h.Name, h.SSH))
			}
		}
		return wrong
	}))
	signal(t, "CONT", "^kubelet --", host)
	t.Logf("etcd was healthy again %s after", awaitFaultless(t, path, 3*time.Minute).Round(time.Second))
}

// statusAlarm raises an alarm as a full database would.
func statusAlarm(t *testing.T, path string) {
	s, _ := statusOf(t, path)
	id := ""
	for _, m := range s.Quorum.Members {
		if m.Name == "cp-2" {
			id = m.ID
		}
	}
	client := etcdClient(t, "cp-2")
	alarm := func(action pb.AlarmRequest_AlarmAction) {
		ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
		defer cancel()
		list, err := client.MemberList(ctx)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range list.Members {
			if m.Name != "cp-2" {
				continue
			}
			if _, err := pb.NewMaintenanceClient(client.ActiveConnection()).Alarm(ctx, &pb.AlarmRequest{Action: action, MemberID: m.ID, Alarm: pb.AlarmType_NOSPACE}); err != nil {
				t.Fatal(err)
			}
		}
	}
	alarm(pb.AlarmRequest_ACTIVATE)
	t.Cleanup(func() { alarm(pb.AlarmRequest_DEACTIVATE) })
	s, _ = promptStatus(t, path, degraded("cp-2", func(s status) []string {
		if all := strings.Join(s.Problems, "\n"); !strings.Contains(all, "NOSPACE alarm of member "+id) || !strings.Contains(all, "ha-install etcd alarms disarm") {
			return []string{"the member or the remedy is not named:\n" + all}
		}
		return nil
	}))
	for _, op := range s.Operations {
		if op.Allowed && op.Op.Kind != "snapshot" && op.Op.Host != "cp-2" {
			t.Errorf("%s %s is allowed under an alarm", op.Op.Kind, op.Op.Host)
		}
	}
	alarm(pb.AlarmRequest_DEACTIVATE)
	awaitFaultless(t, path, 3*time.Minute)
}

// statusNoAPI kills all API servers and keeps the kubelets from restarting them. Status must
// still report etcd and the other components.
func statusNoAPI(t *testing.T, path string) {
	names := startLookups(t)
	defer names.watch(t, "all API servers stopped")()
	frozenKubelets(t, masters...)
	signal(t, "KILL", "^kube-apiserver --", masters...)
	names.await(t, 5)
	promptStatus(t, path, func(s status, r result) (wrong []string) {
		if r.code != 10 || s.State != "DEGRADED" || s.Quorum.State != "PASS" || s.Quorum.Numbers.Healthy != 3 {
			wrong = append(wrong, fmt.Sprintf("exit %d, %s, quorum %s %+v", r.code, s.State, s.Quorum.State, s.Quorum.Numbers))
		}
		for _, h := range s.Hosts {
			if h.Role == "control-plane" && (h.APIServer == "ok" || h.APIServer == "" || h.ControllerManager == "") {
				wrong = append(wrong, fmt.Sprintf("%s: apiserver %q, controller-manager %q", h.Name, h.APIServer, h.ControllerManager))
			}
		}
		for _, name := range masters {
			if !slices.ContainsFunc(s.Problems, func(p string) bool { return strings.HasPrefix(p, name+": apiserver: ") }) {
				wrong = append(wrong, fmt.Sprintf("no problem names %s: %q", name, s.Problems))
			}
		}
		return wrong
	})
	signal(t, "CONT", "^kubelet --", masters...)
	t.Logf("healthy again %s after", awaitFaultless(t, path, 4*time.Minute).Round(time.Second))
}

func statusNoQuorum(t *testing.T, path string) {
	power(t, "cp-1", false)
	power(t, "cp-2", false)
	// The survivor knows of no leader: the loss is proven.
	s, _ := promptStatus(t, path, verdict(11, "NO QUORUM", "cp-1", "cp-2"))
	for _, op := range s.Operations {
		if op.Allowed {
			t.Errorf("%s %s is allowed without quorum", op.Op.Kind, op.Op.Host)
		}
	}
	power(t, "cp-1", true)
	power(t, "cp-2", true)
	// Without quorum the kubelet restarts the API server with a backoff of up to five minutes.
	t.Logf("healthy again %s after both booted", awaitFaultless(t, path, 6*time.Minute).Round(time.Second))
}

// signal sends a signal to processes of each of the hosts.
func signal(t *testing.T, name, pattern string, hosts ...string) {
	t.Helper()
	for _, host := range hosts {
		if _, err := inject.Kill(context.Background(), host, name, pattern); err != nil {
			t.Error(err)
		}
	}
}

// frozenKubelets keeps kubelets from restarting pods, until SIGCONT or the end of the test.
func frozenKubelets(t *testing.T, hosts ...string) {
	t.Helper()
	signal(t, "STOP", "^kubelet --", hosts...)
	t.Cleanup(func() { signal(t, "CONT", "^kubelet --", hosts...) })
}

// etcdClient speaks to a master's etcd with that host's own certificate.
func etcdClient(t *testing.T, host string) *clientv3.Client {
	t.Helper()
	read := func(name string) []byte {
		out, err := theLab.Exec(context.Background(), host, "cat", "/etc/kubernetes/pki/etcd/"+name)
		if err != nil {
			t.Fatal(err)
		}
		return out
	}
	pair, err := tls.X509KeyPair(read("healthcheck-client.crt"), read("healthcheck-client.key"))
	if err != nil {
		t.Fatal(err)
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(read("ca.crt"))
	h, err := theLab.Host(host)
	if err != nil {
		t.Fatal(err)
	}
	client, err := clientv3.New(clientv3.Config{
		Endpoints: []string{"https://" + h.Address + ":2379"}, Logger: zap.NewNop(), DialTimeout: 5 * time.Second,
		TLS: &tls.Config{Certificates: []tls.Certificate{pair}, RootCAs: roots, MinVersion: tls.VersionTLS12},
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { client.Close() })
	return client
}

// changed reports whether this round saw the given change.
func (s status) changed(what, to string) bool {
	for _, c := range s.Changes {
		if c.What == what && c.To == to {
			return true
		}
	}
	return false
}

// statusWatch is a running `status --watch` and the rounds that it has printed.
type statusWatch struct {
	cmd    *exec.Cmd
	rounds chan status
	ended  chan error
	last   status
}

func startWatch(t *testing.T, path string) *statusWatch {
	t.Helper()
	w := &statusWatch{cmd: command(context.Background(), "status", "--watch", "--interval", "1s", "-o", "json", path), rounds: make(chan status, 1000), ended: make(chan error, 1)}
	w.cmd.Stdout, w.cmd.Stderr = &roundReader{t: t, rounds: w.rounds}, os.Stderr
	if err := begin(w.cmd); err != nil {
		t.Fatal(err)
	}
	go func() { w.ended <- w.cmd.Wait() }()
	t.Cleanup(func() { _ = w.cmd.Process.Kill() }) // normally it has already exited
	return w
}

// roundReader decodes each line as one round.
type roundReader struct {
	t      *testing.T
	rounds chan<- status
	part   []byte
}

func (r *roundReader) Write(p []byte) (int, error) {
	r.part = append(r.part, p...)
	for {
		line, rest, found := bytes.Cut(r.part, []byte("\n"))
		if !found {
			return len(p), nil
		}
		var s status
		if err := json.Unmarshal(line, &s); err != nil {
			r.t.Errorf("%.200q is not a status round: %v", line, err)
		}
		r.rounds <- s
		r.part = rest
	}
}

// await reads rounds until one is as wanted. None may take longer than promised.
func (w *statusWatch) await(t *testing.T, what string, ok func(status) bool) {
	t.Helper()
	deadline := time.After(3 * time.Minute)
	for n := 1; ; n++ {
		select {
		case w.last = <-w.rounds:
			if w.last.TookSeconds > statusLimit.Seconds() {
				t.Errorf("a round took %.1f s", w.last.TookSeconds)
			}
			if ok(w.last) {
				t.Logf("the watch: %s after %d rounds", what, n)
				return
			}
		case err := <-w.ended:
			t.Fatalf("the watch: no %s; it ended: %v", what, err)
		case <-deadline:
			t.Fatalf("the watch: no %s; last %+v", what, w.last)
		}
	}
}

// end interrupts the watch: its exit code is the last verdict's.
func (w *statusWatch) end(t *testing.T) {
	t.Helper()
	if err := w.cmd.Process.Signal(syscall.SIGINT); err != nil {
		t.Fatal(err)
	}
	select {
	case err := <-w.ended:
		var exit *exec.ExitError
		if err != nil && (!errors.As(err, &exit) || exit.ExitCode() != 10 || w.last.State == "PASS") {
			t.Errorf("the watch ended with %v; its last verdict was %s", err, w.last.State)
		}
	case <-time.After(statusLimit):
		t.Error("the watch does not end on an interrupt")
	}
}

// degraded returns a check for three masters with one unhealthy, extended by more.
func degraded(sick string, more func(status) []string) func(status, result) []string {
	return func(s status, r result) []string {
		wrong := verdict(10, "DEGRADED", sick)(s, r)
		if n := s.Quorum.Numbers; n.Voters != 3 || n.Healthy != 2 || n.CanLose != 0 {
			wrong = append(wrong, fmt.Sprintf("numbers %+v, want 3 voters, 2 healthy, can lose 0", n))
		}
		return append(wrong, more(s)...)
	}
}

// verdict returns a check of the exit code, the state and the members' health.
func verdict(code int, state string, sick ...string) func(status, result) []string {
	return func(s status, r result) (wrong []string) {
		if r.code != code || s.Quorum.State != state {
			wrong = append(wrong, fmt.Sprintf("exit %d, %s; want %d, %s", r.code, s.Quorum.State, code, state))
		}
		for _, m := range s.Quorum.Members {
			if slices.Contains(sick, m.Name) && m.Healthy || state == "DEGRADED" && !slices.Contains(sick, m.Name) && !m.Healthy {
				wrong = append(wrong, fmt.Sprintf("%s is %s, healthy %v; sick are %v", m.Name, m.State, m.Healthy, sick))
			}
		}
		return wrong
	}
}
