package recovery

import (
	"cmp"
	"context"
	"embed"
	"slices"
	"strconv"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/shell"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/session"
)

//go:embed *.sh *.pl
var scripts embed.FS

// lastTermScript prints the term of the last entry in a member's log.
var lastTermScript = shell.Script(scripts, "recovery/last_term.pl", nil)

// findDeposed applies raft's rule to the offline snapshots: the log whose last entry has the later term
// is the more recent one, however long the other is. A deposed leader has entries that nobody
// acknowledged. They raise the revision of its snapshot, which lacks the writes of its successor.
//
// Logs of one term differ only in length, so the revision decides among those. It also does for a log
// that cannot be read.
func (rc *recovery) findDeposed(ctx context.Context) {
	survivors := slices.DeleteFunc(rc.Cluster.ControlPlanes(), func(ih inventory.Host) bool { return !slices.Contains(rc.facts.survivors(), ih.Name) })
	if len(rc.offline) == 0 || len(survivors) < 2 {
		return
	}
	terms, _ := session.Gather(ctx, rc.Session, survivors, func(ctx context.Context, _ inventory.Host, h host.Host) (uint64, error) {
		out, err := h.Query(ctx, "perl", "-e", lastTermScript, layout.EtcdMemberDir+"/wal")
		term, unread := strconv.ParseUint(strings.TrimSpace(string(out)), 10, 64)
		return term, cmp.Or(err, unread)
	})
	rc.facts.markDeposed(terms)
}

// markDeposed marks the masters whose log ends in an earlier term than that of another one of their
// cluster that can give a snapshot.
func (f *recoverFacts) markDeposed(terms map[string]uint64) {
	for i, m := range f.masters {
		own, known := terms[m.name]
		f.masters[i].termKnown = known
		f.masters[i].deposed = known && slices.ContainsFunc(f.masters, func(other recoveryMaster) bool {
			return (other.answers || other.readOffline) && other.cluster == m.cluster && terms[other.name] > own
		})
	}
}
