package verb

import (
	"strings"
	"testing"

	"github.com/ha-install/ha-install/cmd/cli/exitcode"
)

func TestViaIsCheckedBeforeAnyHostIsTouched(t *testing.T) {
	from := func(source string) string {
		return writeInventory(t, strings.NewReplacer("v1.36.3", "v1.37.3", "bundle: bundle.tar", "source: "+source).Replace)
	}
	upstream, installed := from("upstream"), from("installed")
	for _, row := range []struct {
		args []string
		want []string
	}{
		{[]string{"--via", "v1.36.8.tar", "--via", "v1.37.1", upstream}, []string{`"v1.36.8.tar" is not the version of a release`, "v1.37.1 is not of a minor before the target"}},
		{[]string{"--via", "v1.36.8", installed}, []string{"one minor after the other"}},
		{[]string{"--via", "v1.36.8", "--reversible", upstream}, []string{"only to the next minor"}},
	} {
		code, _, errOut := run(t, "", append([]string{"upgrade"}, row.args...)...)
		for _, want := range row.want {
			if code != exitcode.Usage || !strings.Contains(errOut, want) {
				t.Errorf("%q: exit code %d, want %q in: %s", row.args, code, want, errOut)
			}
		}
	}
}
