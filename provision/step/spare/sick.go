// Package spare lets the steps of a repair go on without the hosts that are sick. It finds those hosts, and
// hands them to the session, which decides by session.Workflow.CanSpare.
package spare

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/machine/declared"
	"github.com/ha-install/ha-install/provision/machine/diagnose"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/templates/timing"
)

// readTimeout ends a question to a host that hangs.
const readTimeout = 15 * time.Second

// NotMaster is the CanSpare of a repair that rebuilds etcd. A master that missed a step could keep its old member.
func NotMaster(ih inventory.Host) bool { return ih.Role != inventory.RoleControlPlane }

// Worker is the CanSpare for apply's steps, which set up the balancers in a chain.
func Worker(ih inventory.Host) bool { return ih.Role == inventory.RoleWorker }

func nodeDaemons(ih inventory.Host) []diagnose.Component {
	if ih.Role == inventory.RoleLoadBalancer {
		return nil
	}
	return []diagnose.Component{diagnose.Containerd, diagnose.Kubelet}
}

// ownDaemons omits a master's HAProxy, because its control plane works without it.
func ownDaemons(c *inventory.Cluster, ih inventory.Host) []diagnose.Component {
	if NotMaster(ih) && c.RunsHAProxy(ih) {
		return append(nodeDaemons(ih), diagnose.HAProxy)
	}
	return nodeDaemons(ih)
}

func programsOf(c *inventory.Cluster, ih inventory.Host) (names []string) {
	for _, d := range ownDaemons(c, ih) {
		if d != diagnose.Containerd || !c.IsAdopted() { // its owner has chosen the place of that
			names = append(names, string(d))
		}
	}
	if !NotMaster(ih) { // it writes the manifests
		names = append(names, "kubeadm")
	}
	return names
}

// Sick returns why each of the hosts would not survive a restart of its daemons. A kubelet that is
// only stopped is sound, because a repair starts it.
func Sick(ctx context.Context, s *session.Session, hosts []inventory.Host) map[string]error {
	return askAll(ctx, s, hosts, func(ctx context.Context, ih inventory.Host, h host.Host) error {
		return cannotRun(ctx, h, ownDaemons(s.Cluster, ih), programsOf(s.Cluster, ih))
	})
}

// SickBalancers is Sick for the balancer alone, on hosts of any role.
func SickBalancers(ctx context.Context, s *session.Session, hosts []inventory.Host) map[string]error {
	return askAll(ctx, s, hosts, func(ctx context.Context, ih inventory.Host, h host.Host) error {
		programs := []string{"haproxy"}
		if s.Cluster.Balances(ih) { // it tests each new configuration
			programs = append(programs, "keepalived")
		}
		return cannotRun(ctx, h, []diagnose.Component{diagnose.HAProxy}, programs)
	})
}

// askAll counts a master that does not answer as sound. The steps that need it will fail by themselves,
// and nothing may be decided against a master on a lost connection.
func askAll(ctx context.Context, s *session.Session, hosts []inventory.Host, ask func(context.Context, inventory.Host, host.Host) error) map[string]error {
	ctx, cancel := timing.WithTimeout(ctx, s.ScaleTimeout(readTimeout), timing.SurveyTrips)
	defer cancel()
	answers, _ := session.Gather(ctx, s, s.Connected(hosts), func(ctx context.Context, ih inventory.Host, h host.Host) (why, _ error) {
		why = ask(ctx, ih, h)
		if _, certain := errors.AsType[defect](why); !certain && !NotMaster(ih) {
			return nil, nil
		}
		return why, nil
	})
	sick := map[string]error{}
	for name, why := range answers {
		if why != nil {
			sick[name] = why
		}
	}
	return sick
}

// defect is what a host has said about itself, as opposed to its silence.
type defect string

func (d defect) Error() string { return string(d) }

// missingProgram is the defect that the bundle cures.
type missingProgram struct{ defect }

func (m missingProgram) Unwrap() error { return m.defect }

// LacksProgram reports whether a reason from Sick is a missing program, or a missing unit.
func LacksProgram(why error) bool { return errors.As(why, new(missingProgram)) }

// RequirePrograms refuses a change that restarts the hosts' daemons while one of those has no program. What
// still runs on such a host would not come back.
func RequirePrograms(ctx context.Context, s *session.Session, hosts []inventory.Host) error {
	lacking := askAll(ctx, s, hosts, func(ctx context.Context, ih inventory.Host, h host.Host) error {
		return lacksProgram(ctx, h, slices.DeleteFunc(programsOf(s.Cluster, ih), func(name string) bool { return name == "kubeadm" }))
	})
	var reasons []string
	for _, name := range slices.Sorted(maps.Keys(lacking)) {
		if _, certain := errors.AsType[defect](lacking[name]); certain { // the steps report a host that does not answer
			reasons = append(reasons, name+": "+lacking[name].Error())
		}
	}
	if len(reasons) == 0 {
		return nil
	}
	run := "ha-install apply INVENTORY, which installs what is missing"
	if s.Cluster.IsAdopted() {
		run = "ha-install status INVENTORY, which names the repair"
	}
	return &failure.ConflictError{What: "hosts would not work after a restart", Why: strings.Join(reasons, "\n     "), Run: run + "; then the same command again"}
}

// WithoutPrograms returns the hosts that lack the program of a daemon, even if that still runs. balances says which of them
// have been set up as balancers, because the inventory may be ahead of them.
func WithoutPrograms(ctx context.Context, s *session.Session, hosts []inventory.Host, balances func(inventory.Host) bool) []inventory.Host {
	lacking := askAll(ctx, s, hosts, func(ctx context.Context, ih inventory.Host, h host.Host) error {
		programs := slices.DeleteFunc(programsOf(s.Cluster, ih), func(name string) bool { return name == "haproxy" })
		if balances(ih) {
			programs = append(programs, "haproxy", "keepalived")
		}
		return lacksProgram(ctx, h, programs)
	})
	return slices.DeleteFunc(slices.Clone(hosts), func(ih inventory.Host) bool { return !LacksProgram(lacking[ih.Name]) })
}

func lacksProgram(ctx context.Context, h host.Reader, programs []string) error {
	argv := append([]string{"sh", "-c", declared.SoftwareScript, "ha-install-software", "no"}, programs...)
	out, err := h.Query(ctx, argv...)
	if err != nil {
		return err
	}
	for line := range strings.Lines(string(out)) {
		if name, lacks := strings.CutPrefix(strings.TrimSpace(line), "lacks "); lacks {
			return missingProgram{defect("the program " + name + " is missing")}
		}
	}
	return nil
}

func cannotRun(ctx context.Context, h host.Reader, daemons []diagnose.Component, programs []string) error {
	if err := lacksProgram(ctx, h, programs); err != nil {
		return err
	}
	findings, err := diagnose.Read(ctx, h, daemons...)
	for _, f := range findings {
		onlyStopped := f.Component == diagnose.Kubelet && f.Installed && !f.Crashing
		if !f.Running && !f.Installed {
			return missingProgram{defect(describe(f))}
		}
		if !f.Running && !onlyStopped {
			return defect(describe(f))
		}
	}
	return err
}

func describe(f diagnose.Finding) string {
	switch {
	case !f.Installed:
		return fmt.Sprintf("systemd has no unit %s", f.Component)
	case f.Crashing:
		return strings.TrimPrefix(f.String(), f.Host+": ")
	}
	return fmt.Sprintf("%s does not run", f.Component)
}
