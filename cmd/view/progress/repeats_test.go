package progress

import (
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/base/units"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
)

func TestALineIsRepeatedOnlyAfterAChange(t *testing.T) {
	var out strings.Builder
	p := &plain{out: &out, quiet: true}
	p.begin(RunHead{})
	proof := phase.Event{Kind: phase.Notice, Phase: "join", Data: phase.Data{"quorum": quorum.Verdict{State: quorum.Pass}}}
	for _, e := range []phase.Event{proof, proof, proof, {Kind: phase.Finished, Phase: "join"}, proof} {
		p.event(e)
	}
	verbose := PlainEvents(&out, true)
	for _, names := range []string{"a, b, c", "c, a, b", "a, b"} {
		verbose(phase.Event{Kind: phase.Waiting, Phase: "verify", Elapsed: units.Seconds(time.Minute), Message: "the API: valid for " + names})
	}
	if strings.Count(out.String(), "PASS") != 2 || strings.Count(out.String(), "valid for") != 2 {
		t.Errorf("want two lines of each kind:\n%s", &out)
	}
}
