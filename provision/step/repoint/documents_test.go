package repoint

import (
	"strings"
	"testing"

	"github.com/ha-install/ha-install/templates/kubeadm"
	"github.com/ha-install/ha-install/test/helper/clusters"
)

func TestMergeNames(t *testing.T) {
	for _, row := range []struct{ story, had, wanted, dnsName, want string }{
		{"our names are replaced", "old cp-1 127.0.0.1", "new cp-1 127.0.0.1", "", "new cp-1 127.0.0.1"},
		{"the user's wait for an upgrade", "old 127.0.0.1 dropped", "new 127.0.0.1 added", "", "new 127.0.0.1 dropped"},
		{"the user keeps the old name", "new old 127.0.0.1", "new 127.0.0.1 old", "", "new 127.0.0.1 old"},
		{"dnsName comes at once", "old 127.0.0.1", "old 127.0.0.1 people", "people", "old 127.0.0.1 people"},
		{"dnsName becomes the endpoint", "127.0.0.1 people", "people 127.0.0.1", "", "people 127.0.0.1"},
	} {
		if got := strings.Join(mergeNames(strings.Fields(row.had), strings.Fields(row.wanted), row.dnsName), " "); got != row.want {
			t.Errorf("%s: got %s, want %s", row.story, got, row.want)
		}
	}
}

func TestEditedDocumentsAreThoseOfTheNewInventory(t *testing.T) {
	old, moved := clusters.Prod(), clusters.BalancedLocally(clusters.Prod())
	documents, err := kubeadm.InitDocuments(old, old.ControlPlanes()[0], kubeadm.Init{EtcdExisting: true})
	if err != nil {
		t.Fatal(err)
	}
	edited, err := Documents(moved, documents)
	if err != nil {
		t.Fatal(err)
	}
	wanted, err := kubeadm.ClusterConfiguration(moved, true)
	if err != nil {
		t.Fatal(err)
	}
	if same, err := kubeadm.MatchesDocuments(edited, wanted); !same || err != nil || strings.Count(string(edited), "\nkind: ") != strings.Count(string(documents), "\nkind: ") {
		t.Errorf("an upgrade would see manual edits, or a document is lost: %v\n%s", err, edited)
	}
	if again, err := Documents(moved, edited); again != nil || err != nil {
		t.Errorf("a second edit changed them: %v\n%s", err, again)
	}
}
