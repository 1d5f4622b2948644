package simulated

import (
	"fmt"
	"testing"
	"time"

	"github.com/ha-install/ha-install/provision/quorum"
	"github.com/ha-install/ha-install/provision/session"
	"github.com/ha-install/ha-install/provision/status"
	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/test/clusters"
	"github.com/ha-install/ha-install/test/fakeclock"
	"github.com/ha-install/ha-install/test/scenario"
)

// TestStatusAsksMastersForTheSchedule reads what the script prints.
func TestStatusAsksMastersForTheSchedule(t *testing.T) {
	t.Parallel()
	c := scenario.BackedUpEvery(scenario.WithoutCA(clusters.Prod()), "6h")
	start := scenario.WithSchedule(t, c)
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		now := time.Now().UTC().Truncate(time.Second)
		for _, name := range []string{"cp-1", "cp-3"} {
			w.Host(name).Put(templates.BackupStatePath, 0o600, fmt.Sprintf(`{"since":%q,"time":%q,"outcome":"made it","last":{"period":%q,"time":%q,"host":"cp-3","path":"/b"}}`,
				now.Format(time.RFC3339), now.Format(time.RFC3339), now.Format(time.RFC3339), now.Add(-time.Minute).Format(time.RFC3339)))
		}
		ctx := w.Begin(t.Context(), nil)
		sess := session.ConnectAsync(ctx, c, "", w.Dial)
		defer sess.Close()
		st := status.Collect(ctx, sess)
		if b := st.Backups; b == nil || b.Newest == nil || b.Newest.Host != "cp-3" || len(b.Masters) != 3 || b.Age.Duration() < time.Minute || st.State != quorum.Pass {
			t.Errorf("%s %+v %q", st.State, b, st.Problems)
		}
	})
}
