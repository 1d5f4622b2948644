package gate

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/machine/diagnose"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/templates/timing"
)

const (
	// daemonPatience is how long a daemon may stay down without a known cause. It covers one restart by systemd.
	daemonPatience = 15 * time.Second
	// silencePatience is how long a host may leave every question unanswered.
	silencePatience = 45 * time.Second
	// readTimeout ends a question to a host that hangs.
	readTimeout = 15 * time.Second
)

// UnlessSick is Watched for a repair, and for a host of any role. The gate also fails as soon as one of the
// host's daemons cannot run, whenever that began, or when the host has stopped answering.
// The phase, or one before it, must have started the daemons.
func UnlessSick(s *session.Session, ih inventory.Host, p phase.Phase) phase.Phase {
	if ih.Role == inventory.RoleControlPlane {
		p = Watched(s, ih, p)
	}
	w := &sickWatch{host: s.On(ih.Name), daemons: daemonsOf(s.Cluster, ih), downSince: map[diagnose.Component]time.Time{}}
	p.Gate = slices.Clone(p.Gate)
	for i, c := range p.Gate {
		p.Gate[i] = endedBy(w.look, c)
	}
	return p
}

// daemonsOf lists each daemon before those that need it. keepalived is missing, because a standby may rest.
func daemonsOf(c *inventory.Cluster, ih inventory.Host) []diagnose.Component {
	switch {
	case ih.Role == inventory.RoleLoadBalancer:
		return []diagnose.Component{diagnose.HAProxy}
	case c.BalancesLocally():
		return []diagnose.Component{diagnose.HAProxy, diagnose.Containerd, diagnose.Kubelet}
	}
	return []diagnose.Component{diagnose.Containerd, diagnose.Kubelet}
}

// sickWatch looks at the daemons of one host. Its checks run one at a time.
type sickWatch struct {
	host        host.Reader
	daemons     []diagnose.Component
	next        time.Time // of the next reading
	silentSince time.Time
	downSince   map[diagnose.Component]time.Time
}

func (w *sickWatch) look(ctx context.Context) error {
	began := time.Now()
	if began.Before(w.next) {
		return nil
	}
	asking, cancel := timing.WithTimeout(ctx, readTimeout, timing.ReadTrips)
	defer cancel()
	findings, err := diagnose.Read(asking, w.host, w.daemons...)
	if ctx.Err() != nil {
		return nil
	}
	if err != nil {
		return w.silent(ctx, began, err)
	}
	w.silentSince = time.Time{}
	w.next = time.Now().Add(max(crashPoll, 2*time.Since(began))) // a slow host needs its time for the daemons
	for _, f := range findings {
		if w.hopeless(f, began) {
			return &diagnose.CrashError{Finding: f}
		}
	}
	return nil
}

// silent asks a cheaper question before it gives up, since the host may only be busy.
func (w *sickWatch) silent(ctx context.Context, since time.Time, cause error) error {
	w.next = time.Now().Add(crashPoll)
	if w.silentSince.IsZero() {
		w.silentSince = since
	}
	if time.Since(w.silentSince) < silencePatience {
		return nil
	}
	asking, cancel := timing.WithTimeout(ctx, readTimeout, timing.ReadTrips)
	defer cancel()
	if _, err := w.host.Stat(asking, "/"); err == nil || ctx.Err() != nil {
		w.silentSince = time.Time{}
		return nil
	}
	return fmt.Errorf("it has not answered for %s: %w", time.Since(w.silentSince).Round(time.Second), cause)
}

func (w *sickWatch) hopeless(f diagnose.Finding, now time.Time) bool {
	if f.Running && !f.Crashing || f.Kind == diagnose.Dependency {
		delete(w.downSince, f.Component)
		return false
	}
	if w.downSince[f.Component].IsZero() {
		w.downSince[f.Component] = now
	}
	certain := !f.Installed || f.Kind.Permanent()
	return !f.Running && (certain || now.Sub(w.downSince[f.Component]) >= daemonPatience)
}
