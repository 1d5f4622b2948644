package reboot

import (
	"context"
	"embed"
	"errors"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/base/shell"
	"github.com/ha-install/ha-install/provision/check/gate"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/balancer"
	"github.com/ha-install/ha-install/provision/step/controlplane"
	"github.com/ha-install/ha-install/templates/timing"
)

//go:embed *.sh
var scripts embed.FS

var stateScript = shell.Script(scripts, "reboot/state.sh", nil)

var rebootScript = shell.Script(scripts, "reboot/reboot.sh", shell.Values{
	"API_SERVER_EXIT_POLLS": timing.Polls(timing.APIServerExit),
	"STOP_COMPONENTS":       controlplane.StopComponentsScript,
	"IMMINENT_FILE":         ImminentFile,
})

// ImminentFile exists on a host from the end of Script until it shuts down.
const ImminentFile = "/run/ha-install-rebooting"

// awaitEarlierReboot waits for the reboot that a killed run has just requested.
func (r *rollingReboot) awaitEarlierReboot(ctx context.Context, name string) error {
	h, err := r.Host(name)
	if err != nil {
		return nil // it has left the inventory
	}
	ctx, cancel := context.WithTimeout(ctx, r.Timeout)
	defer cancel()
	return phase.Wait(ctx, phase.Check{Name: name + " to finish an earlier reboot", Run: func(ctx context.Context) error {
		seen, err := h.Stat(ctx, ImminentFile)
		if len(seen) > 0 {
			return errors.New("it has not shut down yet")
		}
		return err
	}})
}

type bootState struct {
	id     string
	reason string // why the host needs a reboot, or ""
}

func readBoot(ctx context.Context, h host.Reader) (bootState, error) {
	out, err := h.Query(ctx, "sh", "-c", stateScript, "boot-state", "")
	id, reason, _ := strings.Cut(strings.TrimSpace(string(out)), "\n")
	return bootState{id, reason}, err
}

// rebootDue reports whether a host has yet to reboot in this run.
func (r *rollingReboot) rebootDue(ctx context.Context, ih inventory.Host) (bool, error) {
	state, err := readBoot(ctx, r.On(ih.Name))
	return state.id == r.turn(ih).Boot && (!r.IfNeeded || state.reason != ""), err
}

func (r *rollingReboot) reboot(ih inventory.Host) controlplane.Turn {
	requested := false
	back := phase.Check{Name: ih.Name + " to boot", Run: func(ctx context.Context) error {
		if !requested {
			return nil
		}
		state, err := readBoot(ctx, r.On(ih.Name))
		if err == nil && state.id == r.turn(ih).Boot {
			err = errors.New("it has not shut down yet")
		}
		return err
	}}
	t := r.hostTurn("reboot", ih)
	t.Done = func(ctx context.Context) (bool, error) {
		due, err := r.rebootDue(ctx, ih)
		return !due, err
	}
	t.Change = func(ctx context.Context, _ bool) error {
		requested = true
		return r.requestReboot(ctx, ih)
	}
	t.TookEffect, t.Proofs, t.Timeout = []phase.Check{back}, inService(r.Session, ih), r.Timeout
	t.Explain = func(ctx context.Context) ([]phase.Change, error) { return r.explainReboot(ctx, ih) }
	if r.IfNeeded {
		t.After = []string{"os-upgrade", "script"}
	}
	return t
}

func (r *rollingReboot) requestReboot(ctx context.Context, ih inventory.Host) error {
	if err := r.awaitInhibitors(ctx, ih); err != nil {
		return err
	}
	member, api := "", ""
	if isMaster(ih) {
		member, api = layout.EtcdArgument(ih), layout.APIArgument(ih)
	}
	return kubehost.RunStep(ctx, r.On(ih.Name), "reboot", phase.Sayer(ctx), "sh", "-c", rebootScript, "sh", ih.Name, member, api)
}

// inService returns the checks that a node works, and has told the cluster so since it booted.
func inService(s *session.Session, ih inventory.Host) []phase.Check {
	if ih.Role == inventory.RoleLoadBalancer {
		return nil
	}
	reported := phase.Check{Name: "the kubelet of " + ih.Name, Run: s.WithAPI(func(ctx context.Context, client *kube.Client) error {
		state, err := readBoot(ctx, s.On(ih.Name))
		if err != nil {
			return err
		}
		return client.NodeHasBoot(ctx, ih.Name, state.id)
	})}
	return []phase.Check{reported, gate.NodeReady(s, ih)}
}

func (r *rollingReboot) explainReboot(ctx context.Context, ih inventory.Host) (changes []phase.Change, err error) {
	state, err := readBoot(ctx, r.On(ih.Name))
	restart := phase.Change{Kind: phase.ChangeRestart, Name: "the host", Text: state.reason}
	if isMaster(ih) {
		d := quorum.Project(r.Etcd.Probe(ctx, etcd.Options{ReadOnly: true}), gate.MemberRestart(ih))
		changes, restart.Figures = balancer.ExplainDrain(r.Session, ih), gate.QuorumFigures(d.Before, d.After)
	}
	if isMaster(ih) && r.StopsOnlyNode() {
		changes = append(changes, phase.Change{Kind: phase.ChangeRestart, Name: "all pods", Text: "STOP with the only node, whatever their budgets say, and start again with it"})
	}
	if r.Cluster.Balances(ih) {
		text := "stops; if it holds the VIP, clients reconnect to another balancer"
		if len(r.Cluster.Balancers()) == 1 {
			text = "stops; no client reaches the API until this only balancer is back"
		}
		changes = append(changes, phase.Change{Kind: phase.ChangeRun, Name: "keepalived", Text: text})
	}
	return append(changes, restart), err
}
