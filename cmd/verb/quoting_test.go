package verb

import (
	"strings"
	"testing"

	"github.com/ha-install/ha-install/cmd/cli"
)

func TestTheAdviceForAMissingInventoryIsQuoted(t *testing.T) {
	c := newRoot()
	c.SetContext(t.Context())
	for file, want := range map[string]string{
		"my $(x) cluster.yaml": "`ha-install init 'my $(x) cluster.yaml'`",
		"-prod.yaml":           "`ha-install init ./-prod.yaml`",
	} {
		if _, err := cli.ReadInventory(c, file); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}
