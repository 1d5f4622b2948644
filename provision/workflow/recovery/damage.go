package recovery

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/machine/diagnose"
	"github.com/ha-install/ha-install/provision/remote/host"
)

// findDamage reads the last words of the members that have data and do not answer. A data
// directory alone does not show whether etcd can start with it.
func (rc *recovery) findDamage(ctx context.Context) error {
	if rc.facts.quorum {
		return nil
	}
	silent := map[string]*recoveryMaster{}
	var hosts []inventory.Host
	for i, ih := range rc.fullInventory.ControlPlanes() {
		if m := &rc.facts.masters[i]; m.intact() && m.data && !m.abandonedData && !m.answers {
			silent[ih.Name], hosts = m, append(hosts, ih)
		}
	}
	return rc.Each(ctx, hosts, func(ctx context.Context, ih inventory.Host, h host.Host) error {
		found, err := diagnose.Read(ctx, h, diagnose.Etcd)
		if err == nil && found[0].Kind.LosesData() {
			silent[ih.Name].damage, silent[ih.Name].lastWords = found[0].Kind, found[0].Words
		}
		return err
	})
}

// damageText describes a master whose etcd cannot start with its data.
func (s recoveryMaster) damageText() string {
	what := "its data is damaged"
	if s.damage == diagnose.LogOutOfRange {
		what = "its data has gone back in time"
	}
	return fmt.Sprintf("%s, so its etcd cannot start: %q", what, s.lastWords)
}

// withDamage adds the damaged masters to a reason.
func (f recoverFacts) withDamage(why string) string {
	damaged := f.names(func(m recoveryMaster) bool { return m.damage != "" })
	if len(damaged) == 0 {
		return why
	}
	return why + "; etcd cannot start with the data of " + strings.Join(damaged, ", ")
}

// noteCrash remembers a woken member that turned out to be damaged.
func (rc *recovery) noteCrash(err error) {
	if crash, is := errors.AsType[*diagnose.CrashError](err); is && crash.Kind.LosesData() {
		rc.mu.Lock()
		defer rc.mu.Unlock()
		rc.crashes = append(rc.crashes, crash.String())
	}
}

// requireRestartable spares the wait for a quorum that the woken members cannot form. It does not
// go on by another way, which may lose writes: the operator was told that nothing is lost.
func (rc *recovery) requireRestartable() error {
	if len(rc.crashes) == 0 || len(rc.facts.restartable())-len(rc.crashes) > len(rc.facts.masters)/2 {
		return nil
	}
	slices.Sort(rc.crashes)
	return &failure.ConflictError{
		What: "too few members can start with their data", Why: strings.Join(rc.crashes, "\n     "),
		Run: "ha-install recover INVENTORY, which now chooses another way",
	}
}
