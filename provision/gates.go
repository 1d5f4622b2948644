package provision

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/phase"
)

// peerURL returns a master's etcd peer URL, which identifies its member.
func peerURL(ih inventory.Host) string {
	return "https://" + net.JoinHostPort(ih.IP().String(), "2380")
}

// newMembers returns an etcd client that reaches each member through its host's SSH connection.
func (s *Site) newMembers() *etcd.Members { return s.membersOf(s.Cluster) }

// membersOf returns an etcd client for all masters of c, including those outside the
// session. Their members would otherwise appear to match no inventory host.
func (s *Site) membersOf(c *inventory.Cluster) *etcd.Members {
	var targets []etcd.Target
	for _, ih := range c.ControlPlanes() {
		targets = append(targets, etcd.Target{
			Name: ih.Name, PeerURL: peerURL(ih), ClientURL: "https://127.0.0.1:2379",
			Dial: func(ctx context.Context, network, address string) (net.Conn, error) {
				h, err := s.host(ih.Name)
				if err != nil {
					return nil, err
				}
				return h.DialContext(ctx, network, address)
			},
			TLS: func(ctx context.Context) (*tls.Config, error) { return s.etcdTLS(ctx, ih) },
		})
	}
	return etcd.NewMembers(targets, s.mayAct)
}

// etcdTLS reads the host's own health check certificate, which kubeadm makes
// for this use.
func (s *Site) etcdTLS(ctx context.Context, ih inventory.Host) (*tls.Config, error) {
	h, err := s.host(ih.Name)
	if err != nil {
		return nil, err
	}
	cfg, err := etcdClientTLS(ctx, h)
	return cfg, onHost(ih.Name, err)
}

func etcdClientTLS(ctx context.Context, h fileReader) (*tls.Config, error) {
	var pem [3][]byte
	var errs [3]error
	var reads sync.WaitGroup
	for i, name := range []string{"etcd/ca.crt", "etcd/healthcheck-client.crt", "etcd/healthcheck-client.key"} {
		reads.Go(func() { pem[i], errs[i] = h.ReadFile(ctx, path.Join(kube.PKIDir, name)) })
	}
	reads.Wait()
	if err := cmp.Or(errs[0], errs[1], errs[2]); err != nil {
		return nil, err
	}
	pair, err := tls.X509KeyPair(pem[1], pem[2])
	if err != nil {
		return nil, fmt.Errorf("etcd's health check certificate: %w", err)
	}
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(pem[0]) {
		return nil, fmt.Errorf("%s/etcd/ca.crt holds no certificate", kube.PKIDir)
	}
	return &tls.Config{RootCAs: roots, Certificates: []tls.Certificate{pair}, MinVersion: tls.VersionTLS12}, nil
}

// quorum is the standard gate: every voter healthy, no learner, a stable term. It prints
// the member table.
func (s *Site) quorum(title string) phase.Check {
	return s.quorumWith(etcd.Want{What: title, AllHealthy: true})
}

// quorumWithin is the gate while masters are joining. The given hosts must be voters. A
// learner left by an interrupted run is allowed, because its host's join resumes it. A
// member that matches no inventory host still fails the gate.
func (s *Site) quorumWithin(title string, voters ...inventory.Host) phase.Check {
	return s.quorumWith(etcd.Want{What: title, AllHealthy: true, Learners: etcd.AnyLearners}, voters...)
}

func (s *Site) quorumWith(want etcd.Want, voters ...inventory.Host) phase.Check {
	return phase.Check{Name: "quorum", Run: func(ctx context.Context) error {
		want := want
		want.Watch = sayMissing(ctx)
		// The phase's own deadline is shorter; this is its upper bound.
		v, err := s.proven(ctx, want, etcd.JoinGateBudget)
		if err != nil {
			return phase.Final(err)
		}
		for _, ih := range voters {
			if m, ok := v.Find(0, peerURL(ih)); !ok || m.Role != etcd.Voter {
				return fmt.Errorf("%s is not a voter yet", ih.Name)
			}
		}
		tellVerdict(ctx, v, want.What, nil)
		return nil
	}}
}

// proof is a cached verdict with quorum, and the operation's change count when it was requested.
type proof struct {
	verdict etcd.Verdict
	changes int64
}

// proofLasts is how long phases that change nothing may reuse a cached verdict.
const proofLasts = time.Second

// proven polls etcd until want holds. A phase that changed nothing reuses a recent
// verdict, unless a change has started since. This spares a converged cluster many
// identical checks.
func (s *Site) proven(ctx context.Context, want etcd.Want, budget time.Duration) (etcd.Verdict, error) {
	if s.lock == nil || want.Hash || want.NoSpace { // no change counter, or not the kind of check that is cached
		return s.members.Gate(ctx, want, budget)
	}
	changes := s.lock.changes.Load()
	s.mu.Lock()
	last := s.proof
	s.mu.Unlock()
	now, at := time.Now(), last.verdict.At
	age := max(now.Sub(at), now.Round(0).Sub(at.Round(0))) // this machine may have slept, see host.Lock
	if phase.Idle(ctx) && last.changes == changes && age < proofLasts {
		want.Seen = &last.verdict
	}
	v, err := s.members.Gate(ctx, want, budget)
	if err == nil {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.proof = proof{v, changes}
	}
	return v, err
}

// allowed checks quorum afresh, predicts the effect of op, and prints both. It returns an
// *etcd.QuorumError if op is unsafe.
func (s *Site) allowed(ctx context.Context, op etcd.Operation, budget time.Duration) (etcd.Verdict, error) {
	return s.allowedWith(ctx, op, etcd.Want{}, budget)
}

// allowedWith checks that op is safe and that the conditions in want hold.
func (s *Site) allowedWith(ctx context.Context, op etcd.Operation, want etcd.Want, budget time.Duration) (etcd.Verdict, error) {
	want.Op, want.Watch = &op, sayMissing(ctx)
	v, err := s.members.Gate(ctx, want, budget)
	if err != nil {
		return v, err
	}
	d := etcd.Project(v, op)
	tellVerdict(ctx, v, op.String(), &d)
	return v, nil
}

// sayMissing reports what a gate still waits for.
func sayMissing(ctx context.Context) func(etcd.Verdict, string) {
	return func(_ etcd.Verdict, missing string) {
		if missing != "" {
			phase.Await(ctx, "quorum: "+missing)
		}
	}
}

func tellVerdict(ctx context.Context, v etcd.Verdict, title string, d *etcd.Decision) {
	v.Title = title
	var text strings.Builder
	if etcd.Render(&text, v, d) == nil { // a Builder does not fail
		data := phase.Data{"quorum": v}
		if d != nil {
			data["decision"] = d
		}
		phase.TellData(ctx, text.String(), data)
	}
}

// columnRuns waits for a master's own API server, and for its four static pods to run.
func (s *Site) columnRuns(ih inventory.Host) phase.Check {
	return phase.Check{Name: "the control plane of " + ih.Name, Run: func(ctx context.Context) error {
		client, err := s.api(ctx, ih)
		if err != nil {
			return err
		}
		if err := client.Readyz(ctx); err != nil {
			return err
		}
		return client.Column(ctx, ih.Name)
	}}
}

// columnWell extends columnRuns by calling the four pods' health endpoints directly. The
// kubelet's own probes can lag by up to 20 s.
func (s *Site) columnWell(ih inventory.Host) phase.Check {
	runs := s.columnRuns(ih)
	return phase.Check{Name: runs.Name, Run: func(ctx context.Context) error {
		if err := runs.Run(ctx); err != nil {
			return err
		}
		client, err := s.api(ctx, ih)
		if err != nil {
			return err
		}
		h, err := s.host(ih.Name)
		if err != nil {
			return err
		}
		return client.ColumnAnswers(ctx, ih.Name, h)
	}}
}

// apiReady waits for a master's own API server.
func (s *Site) apiReady(ih inventory.Host) phase.Check {
	return phase.Check{Name: "the API server of " + ih.Name, Run: func(ctx context.Context) error {
		client, err := s.api(ctx, ih)
		if err != nil {
			return err
		}
		return client.Readyz(ctx)
	}}
}

// nodeReady waits for a Node to be Ready. If the user installs the pod network, a Node
// that lacks only the network passes.
func (s *Site) nodeReady(ih inventory.Host) phase.Check {
	return phase.Check{Name: "node " + ih.Name + " to be ready", Run: func(ctx context.Context) error {
		client, err := s.anyAPI(ctx)
		if err != nil {
			return err
		}
		if s.Cluster.Spec.Network.CNI.Plugin == inventory.CNINone {
			return client.NodeReadyForNetwork(ctx, ih.Name)
		}
		return client.NodeReady(ctx, ih.Name)
	}}
}

// kubeletHealthy waits for the kubelet's own health endpoint.
func (s *Site) kubeletHealthy(ih inventory.Host) phase.Check {
	return phase.Check{Name: "the kubelet of " + ih.Name, Run: func(ctx context.Context) error {
		h, err := s.host(ih.Name)
		if err != nil {
			return err
		}
		return kube.KubeletHealthz(ctx, h)
	}}
}

// unitActive waits for a systemd unit.
func (s *Site) unitActive(ih inventory.Host, unit string) phase.Check {
	return phase.Check{Name: unit + " on " + ih.Name, Run: func(ctx context.Context) error {
		h, err := s.host(ih.Name)
		if err != nil {
			return err
		}
		up, err := active(ctx, h, unit)
		if err == nil && !up {
			err = fmt.Errorf("%s: %s is not active", ih.Name, unit)
		}
		return err
	}}
}

// endpointFrom checks that a host reaches the API through the endpoint. A join would hang
// otherwise.
func (s *Site) endpointFrom(ih inventory.Host) phase.Check {
	return phase.Check{Name: "the endpoint from " + ih.Name, Run: func(ctx context.Context) error {
		h, err := s.host(ih.Name)
		if err != nil {
			return err
		}
		ca, err := s.clusterCA(ctx)
		if err != nil {
			return err
		}
		_, err = serving(ctx, h, s.endpoint(), ca)
		if err != nil {
			return fmt.Errorf("%s does not reach the API through %s: %w%s", ih.Name, s.endpoint(), err, s.idleBalancers(ctx))
		}
		return nil
	}}
}

// idleBalancers returns an error suffix that names the managed balancers with an inactive
// unit, or "" if there are none.
func (s *Site) idleBalancers(ctx context.Context) string {
	var idle strings.Builder
	for _, ih := range s.Cluster.Balancers() {
		for _, unit := range balancerUnits {
			if err := s.unitActive(ih, unit.name).Run(ctx); err != nil {
				fmt.Fprintf(&idle, "; %v", err)
				break
			}
		}
	}
	return idle.String()
}

// etcdServes waits until a starting member completes a TLS handshake. etcd opens its ports
// seconds before it serves, which would stall the quorum gate's requests. This check uses
// a short timeout and retries.
func (s *Site) etcdServes(ih inventory.Host) phase.Check {
	return phase.Check{Name: "etcd on " + ih.Name + " to start", Run: func(ctx context.Context) error {
		h, err := s.host(ih.Name)
		if err != nil {
			return err
		}
		config, err := s.etcdTLS(ctx, ih)
		if err != nil {
			return err
		}
		config.ServerName = "localhost"
		ctx, cancel := context.WithTimeout(ctx, impatience)
		defer cancel()
		_, err = handshake(ctx, h, "127.0.0.1:2379", config)
		return err
	}}
}

const impatience = 300 * time.Millisecond

// etcdRunsHardened waits until the etcd process, not just its manifest, has the flags that
// keep it from starting on an empty data directory.
func (s *Site) etcdRunsHardened(ih inventory.Host) phase.Check {
	return phase.Check{Name: "etcd on " + ih.Name + " to run with its new manifest", Run: func(ctx context.Context) error {
		h, err := s.host(ih.Name)
		if err != nil {
			return err
		}
		// pgrep is not on every minimal host; /proc is.
		out, err := h.Query(ctx, "sh", "-c", etcdCommandScript)
		if err != nil {
			return err
		}
		for line := range strings.Lines(string(out)) {
			if command := strings.Fields(line); slices.Equal(command, hardenedCommand(command)) {
				return nil
			}
		}
		return errors.New("etcd is not running with the new flags: " + strings.TrimSpace(string(out)))
	}}
}

const etcdCommandScript = `for p in /proc/[0-9]*; do
	[ "$(cat "$p/comm" 2>/dev/null)" = etcd ] && tr '\0' ' ' <"$p/cmdline" && echo
done
exit 0
`
