//go:build e2e

package e2e

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/provision/kube/clusterdns"
)

// cliLimit ends a command that hangs. The longest is an upgrade that restarts each master twice.
const cliLimit = 20 * time.Minute

// result is one run of the program.
type result struct {
	args   []string
	code   int // -1: killed
	stdout string
	stderr string
	took   time.Duration
	at     []time.Duration // when each line of stdout arrived
}

// ha runs the program and waits for it to exit.
func ha(t *testing.T, args ...string) result {
	t.Helper()
	return haWatched(t, nil, args...)
}

// haWatched runs the program and passes each line of stdout to kill. It kills the program as
// soon as kill returns true.
func haWatched(t *testing.T, kill func(line string) bool, args ...string) result {
	t.Helper()
	return haActing(t, func(line string, program *os.Process) {
		if kill != nil && kill(line) {
			kill = nil
			if err := program.Kill(); err != nil {
				t.Error(err)
			}
		}
	}, args...)
}

// haActing runs the program and calls act for each line of stdout. While act runs, the program
// continues but its output is not read.
func haActing(t *testing.T, act func(line string, program *os.Process), args ...string) result {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), cliLimit)
	defer cancel()
	cmd := command(ctx, args...)
	var stdout, stderr bytes.Buffer
	cmd.Stderr = &stderr
	pipe, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	began := time.Now()
	if err := begin(cmd); err != nil {
		t.Fatal(err)
	}
	lines := bufio.NewReader(io.TeeReader(pipe, &stdout))
	var at []time.Duration
	for {
		line, err := lines.ReadString('\n')
		at = append(at, time.Since(began))
		if line != "" {
			act(line, cmd.Process)
		}
		if err != nil {
			break
		}
	}
	err = cmd.Wait()
	r := result{args: args, stdout: stdout.String(), stderr: stderr.String(), took: time.Since(began), at: at}
	var exit *exec.ExitError
	if errors.As(err, &exit) {
		r.code = exit.ExitCode()
	} else if err != nil {
		t.Fatalf("ha-install %s: %v", strings.Join(args, " "), err)
	}
	r.transcribe(t)
	if ctx.Err() != nil {
		t.Fatalf("ha-install %s: still running after %s\n%s", strings.Join(args, " "), cliLimit, r.tail())
	}
	return r
}

// want checks the exit code, and that standard error has each of the texts.
func (r result) want(t *testing.T, code int, texts ...string) {
	t.Helper()
	if r.code != code {
		t.Fatalf("ha-install %s: exit %d, want %d\n%s", strings.Join(r.args, " "), r.code, code, r.tail())
	}
	for _, text := range texts {
		if !strings.Contains(r.stderr, text) {
			t.Errorf("ha-install %s: standard error lacks %q:\n%s", strings.Join(r.args, " "), text, r.stderr)
		}
	}
}

// tail returns the end of the output, for failure messages.
func (r result) tail() string {
	lines := strings.Split(strings.TrimSpace(r.stdout), "\n")
	const shown = 40
	return "stdout: ... " + strings.Join(lines[max(0, len(lines)-shown):], "\n") + "\nstderr: " + r.stderr
}

// event is one line of `apply -o json`.
type event struct {
	Kind    string
	Phase   string
	Host    string
	Message string
	Changed *int // of the summary
}

func (r result) events(t *testing.T) []event {
	t.Helper()
	var all []event
	for line := range strings.Lines(r.stdout) {
		all = append(all, parseEvent(t, line))
	}
	return all
}

func parseEvent(t *testing.T, line string) event {
	t.Helper()
	var e event
	if err := json.Unmarshal([]byte(line), &e); err != nil {
		t.Errorf("%q is not an event: %v", line, err)
	}
	return e
}

// changed returns the number of changed steps from the run's summary.
func (r result) changed(t *testing.T) int {
	t.Helper()
	all := r.events(t)
	if n := len(all); n > 0 && all[n-1].Kind == "summary" && all[n-1].Changed != nil {
		return *all[n-1].Changed
	}
	t.Fatalf("the run ended without a summary\n%s", r.tail())
	return 0
}

// status is what the tests read of `status -o json`.
type status struct {
	DNS         *clusterdns.Report
	Schema      int
	TookSeconds float64
	State       string
	Problems    []string
	Warnings    []string
	Changes     []struct{ What, From, To string }
	Operations  []struct {
		Op      struct{ Kind, Host string }
		Allowed bool
	}
	Quorum struct {
		State     string
		ClusterID string
		Leader    string
		Numbers   struct{ Voters, Quorum, Healthy, CanLose, Learners, Unnamed int }
		Members   []struct {
			ID, Name, Role, State, Why string
			Healthy                    bool
		}
	}
	Endpoint struct {
		Backends []string
		Error    string
	}
	Hosts   []hostStatus
	Leaders []struct{ Component, Node string }

	ScheduledBackups *struct {
		EverySeconds, AgeSeconds float64
		Masters                  []string
		Newest                   struct {
			Host, Path string
			Keys       bool
			Copies     []struct{ Place, Error string }
		}
		Places []struct{ Holders []string }
	}
	ChangeLog []struct{ Revision int64 }
}

type hostStatus struct {
	Name, Role, SSH, APIServer, Kubelet, Node string
	ControllerManager, Scheduler              string
	Pods                                      map[string]string
	HoldsVIP                                  bool
}

// statusOf runs status with a long timeout, to get a full answer on a slow machine.
func statusOf(t *testing.T, inventory string) (status, result) {
	t.Helper()
	return askStatus(t, inventory, "--timeout", "15s")
}

// promptStatus runs status once, with the default timeout. It must be right and in time, whatever is down.
func promptStatus(t *testing.T, inventory string, wrong func(status, result) []string) (status, result) {
	t.Helper()
	s, r := askStatus(t, inventory)
	t.Logf("%s said in %.1f s, by the process in %s", s.Quorum.State, s.TookSeconds, r.took.Round(10*time.Millisecond))
	if r.took > statusLimit {
		t.Errorf("status took more than %s", statusLimit)
	}
	if found := wrong(s, r); len(found) > 0 {
		t.Errorf("%s\n%s", strings.Join(found, "\n"), r.stdout)
	}
	return s, r
}

func askStatus(t *testing.T, inventory string, flags ...string) (status, result) {
	t.Helper()
	r := ha(t, append([]string{"status", "-o", "json", inventory}, flags...)...)
	var s status
	if err := json.Unmarshal([]byte(r.stdout), &s); err != nil {
		t.Fatalf("status -o json: %v\n%s", err, r.tail())
	}
	return s, r
}

// faultless returns nil for a PASS that its details bear out: all masters vote and answer at the
// endpoint, and all control plane components, kubelets and nodes are healthy.
func (s status) faultless() error { return s.faultlessAt("PASS") }

// faultlessAt takes the best verdict that the cluster can get. With one master that is DEGRADED.
func (s status) faultlessAt(best string) error {
	var bad []string
	masters := 0
	for _, h := range s.Hosts {
		if h.SSH != "ok" {
			bad = append(bad, h.Name+": ssh: "+h.SSH)
		}
		if h.Role == "load-balancer" {
			continue
		}
		if h.Kubelet != "ok" || h.Node != "Ready" {
			bad = append(bad, h.Name+": kubelet "+h.Kubelet+", node "+h.Node)
		}
		if h.Role != "control-plane" {
			continue
		}
		masters++
		if h.APIServer != "ok" || h.ControllerManager != "ok" || h.Scheduler != "ok" {
			bad = append(bad, h.Name+": apiserver "+h.APIServer+", controller-manager "+h.ControllerManager+", scheduler "+h.Scheduler)
		}
		for component, state := range h.Pods {
			if state != "ready" && state != "starting" {
				bad = append(bad, h.Name+": "+component+" "+state)
			}
		}
	}
	if s.State != best || len(s.Problems) > 0 {
		bad = append(bad, s.State+": "+strings.Join(s.Problems, "; "))
	}
	if s.DNS != nil {
		bad = append(bad, s.DNS.Problems()...)
	}
	n := s.Quorum.Numbers
	if s.Quorum.State != best || n.Voters != masters || n.Healthy != masters || n.Learners+n.Unnamed > 0 {
		bad = append(bad, "quorum: "+s.Quorum.State)
	}
	if len(s.Endpoint.Backends) != masters {
		bad = append(bad, "endpoint: only "+strings.Join(s.Endpoint.Backends, ", ")+" answer "+s.Endpoint.Error)
	}
	if len(bad) > 0 {
		return errors.New(strings.Join(bad, "; "))
	}
	return nil
}

// awaitFaultless polls status until nothing is wrong, and returns how long
// that took.
func awaitFaultless(t *testing.T, inventory string, limit time.Duration) time.Duration {
	t.Helper()
	began := time.Now()
	for {
		s, r := statusOf(t, inventory)
		err := s.faultless()
		if err == nil {
			return time.Since(began)
		}
		if time.Since(began) > limit {
			t.Fatalf("not healthy after %s: %v\n%s", limit, err, r.tail())
		}
		time.Sleep(time.Second)
	}
}
