package applied

import (
	"os"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/test/helper/clusters"
)

func withBackup(fields string) Document {
	return DocumentOf(clusters.WithBackup(clusters.Prod(), fields))
}

// The release before the default schedule wrote the file, for these inventories in this order.
func TestTheDefaultsOfBackupsChangeNoStoredInventory(t *testing.T) {
	data, err := os.ReadFile("testdata/v1-schedules.json")
	if err != nil {
		t.Fatal(err)
	}
	r, current := Decode(data), withBackup("schedule: 1h")
	for name, r := range map[string]*Record{"as stored": r, "after another apply": stored(t, r.Then(current, Run{}, "v2"))} {
		for _, fields := range []string{"", "schedule: 6h, log: false", "schedule: 2h, keep: 3, log: true"} {
			if r.Superseded(withBackup(fields)) == nil || r.Has(withBackup(fields)) {
				t.Errorf("%s: %q is not known as an earlier inventory", name, fields)
			}
		}
		if !r.Has(current) || r.Superseded(current) != nil || len(r.Earlier) != 3 {
			t.Errorf("%s: the unchanged inventory counts as another: %+v", name, r)
		}
		if off := withBackup("schedule: off"); r.Has(off) || r.Superseded(off) != nil {
			t.Errorf("%s: off counts as a known inventory", name)
		}
	}
}

func TestTheRecordPrintsBackupsAsTheyWereLastWritten(t *testing.T) {
	var r *Record
	for _, fields := range []string{"", "log: false", "", "schedule: off", "schedule: 24h", "schedule: 24h, keep: 7", "schedule: 24h, log: false"} {
		want := clusters.WithBackup(clusters.Prod(), fields).Spec.Backup
		r = stored(t, r.Then(withBackup(fields), Run{}, ""))
		printed, _, err := r.Inventory.YAML()
		if err != nil {
			t.Fatal(err)
		}
		c, _, err := inventory.Parse("printed", printed)
		if err != nil {
			t.Fatal(err)
		}
		got := c.Spec.Backup
		if got.Schedule != want.Schedule || got.IsOff() != want.IsOff() || got.ByDefault() != want.ByDefault() || got.Log != want.Log || got.Daily() != want.Daily() {
			t.Errorf("%q is printed as\n%s", fields, printed)
		}
	}
}

// An earlier release wrote no section for either form.
func TestTheDefaultOfRenewalChangesNoStoredInventory(t *testing.T) {
	with := func(fields string) Document { return DocumentOf(clusters.WithCertificates(clusters.Prod(), fields)) }
	before := with("")
	if section, there := before.spec()["certificates"]; there {
		t.Errorf("the default is written: %v", section)
	}
	r := stored(t, (*Record)(nil).Then(before, Run{}, ""))
	if !r.Has(with("autoRenew: false")) || r.Has(with("autoRenew: true")) {
		t.Errorf("the digests have changed: %+v", r)
	}
	printed, _, err := stored(t, r.Then(with("autoRenew: false"), Run{}, "")).Inventory.YAML()
	if err != nil || !strings.Contains(string(printed), "autoRenew: false") {
		t.Errorf("%v:\n%s", err, printed)
	}
}
