package rollback

import (
	"fmt"
	"strings"
	"testing"
)

// aDayLater returns a backup, and the cluster after somebody has revoked a role and moved a shop.
func aDayLater() (backup, live Revisions) {
	return Revisions{
		"/k/rolebindings/shop/former-admin": 5, "/k/clusterrolebindings/operators": 6, "/k/roles/shop/reader": 7,
		"/k/configmaps/shop/a": 8, "/k/configmaps/shop/b": 9, "/k/configmaps/shop/same": 10, "/k/secrets/shop/password": 11,
		"/k/secrets/ci/deployer-token": 12, "/k/minions/w-1": 13, "/k/postgresql.cnpg.io/clusters/shop/db": 14,
		"/k/events/shop/old": 15, "/k/leases/kube-node-lease/w-1": 16, "/k/masterleases/10.0.0.1": 17, "/other/configmaps/a/b": 18,
	}, Revisions{
		"/k/clusterrolebindings/operators": 26, "/k/roles/shop/reader": 7, "/k/rolebindings/web/new-admin": 27,
		"/k/configmaps/shop/same": 10, "/k/configmaps/web/a": 28, "/k/minions/w-1": 29,
		"/k/events/shop/new": 30, "/k/leases/kube-node-lease/w-1": 31, "/k/masterleases/10.0.0.2": 32,
	}
}

func TestThePlanListsWhatReturnsChangesAndGoes(t *testing.T) {
	backup, live := aDayLater()
	changes := Compare("/k", backup, live, false)
	const want = `objects  6 return, 2 change, 2 go; events, leases and endpoints are not counted
         KIND                         NAMESPACE  RETURN  CHANGE  GO
         configmaps                   shop       2       0       0
         clusters.postgresql.cnpg.io  shop       1       0       0
         configmaps                   web        0       0       1
         rolebindings                 shop       1       0       0
         rolebindings                 web        0       0       1
         secrets                      ci         1       0       0
         secrets                      shop       1       0       0
         clusterrolebindings          -          0       1       0
         nodes                        -          0       1       0
access   these grant access as they did at the backup; if somebody has revoked it since, revoke it again afterwards
         changes  clusterrolebindings operators
         returns  rolebindings shop/former-admin
         returns  secrets ci/deployer-token`
	if got := Text(changes); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
	if got := fmt.Sprint(changes.Counts); !strings.Contains(got, "{events shop 1 0 1} {leases kube-node-lease 0 1 0}") {
		t.Errorf("the full counts lack events and leases: %s", got)
	}
}

func TestRevisionsOfAnotherHistoryAreNotCompared(t *testing.T) {
	backup, live := aDayLater()
	got := Text(Compare("/k", backup, live, true))
	for _, want := range []string{"6 return, 2 go; any other may change", "shop       2       ?       0", "returns  rolebindings shop/former-admin"} {
		if !strings.Contains(got, want) || strings.Contains(got, "nodes") || strings.Contains(got, "operators") {
			t.Fatalf("want %q, and nothing that both have:\n%s", want, got)
		}
	}
}

func TestALargeClusterFitsOnAScreen(t *testing.T) {
	backup, live := Revisions{"/k/clusterrolebindings/\x1b[2J": 1}, Revisions{}
	for i := range 1000 {
		backup[fmt.Sprintf("/k/rolebindings/team-%03d/admin", i)] = 1
		live[fmt.Sprintf("/k/example.com/kind%02d/team-%03d/one", i%40, i)] = 2
	}
	backup["/k/rolebindings/team-777/second"] = 1
	changes := Compare("/k", backup, live, false)
	got := strings.Join(strings.Fields(Text(changes)), " ")
	for _, want := range []string{
		"1002 return, 0 change, 1000 go", "rolebindings team-777, team-000, team-001 and 997 more 1001 0 0", "31 more kinds - 1 0 750",
		`returns clusterrolebindings "\x1b[2J"`, "and 992 more --plan -o json lists all",
	} {
		if !strings.Contains(got, want) {
			t.Errorf("want %q in\n%s", want, Text(changes))
		}
	}
	if lines := strings.Count(Text(changes), "\n"); lines > 30 || len(changes.Counts) != 2001 || len(changes.Access) != 1002 {
		t.Errorf("%d lines, %d counts, %d names", lines, len(changes.Counts), len(changes.Access))
	}
}
