package preflight

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/etcd/diskspace"
	"github.com/ha-install/ha-install/provision/software/distribution"
)

// TestTheManualStatesWhatIsEnforced builds the figures of the page on requirements from the checks' own limits.
func TestTheManualStatesWhatIsEnforced(t *testing.T) {
	page, err := os.ReadFile("../../../cmd/docs/requirements.md")
	if err != nil {
		t.Fatal(err)
	}
	quoted := func(tools []string, between string) string { return "`" + strings.Join(tools, "`"+between+"`") + "`" }
	for _, want := range slices.Concat(rowsByRole(), rowsByDatabase(), rowsOfReleases(), []string{
		fmt.Sprintf("| up to %s | The disk passes. |", fsyncWarn),
		fmt.Sprintf("| more than %s | `apply` warns. |", fsyncWarn),
		fmt.Sprintf("| more than %s, and the mean is above %s | `apply` refuses", fsyncRefuse, fsyncBurstMean),
		fmt.Sprintf("A clock within %g s", clockRefuse.Seconds()),
		fmt.Sprintf("Preflight warns above %g s.", clockWarn.Seconds()),
		fmt.Sprintf("Keep %d %% of a node's disks free.", imageFloorPercent),
		"| " + quoted(toolsEverywhere, ", ") + " |",
		"| " + quoted(toolsOfNodes, ", ") + " |",
		"Balancers also need " + quoted(toolsOfBalancers, " and ") + ".",
	}) {
		if !strings.Contains(string(page), want) {
			t.Errorf("requirements.md lacks: %s", want)
		}
	}
}

// rowsByRole returns the rows of the table whose columns are a master, a worker and a balancer.
func rowsByRole() (rows []string) {
	c := &inventory.Cluster{Spec: inventory.Spec{
		Endpoint: inventory.Endpoint{Port: inventory.DefaultPort}, LoadBalancer: inventory.LoadBalancer{Mode: inventory.BalancerDedicated},
	}}
	row := func(title string, cell func(inventory.Role) string) {
		rows = append(rows, fmt.Sprintf("\n| %s | %s | %s | %s |\n", title, cell(inventory.RoleControlPlane), cell(inventory.RoleWorker), cell(inventory.RoleLoadBalancer)))
	}
	for name, minimum := range map[string]string{CheckCores: fmt.Sprint(controlPlaneNumCPU), CheckMemory: fmt.Sprint(controlPlaneMem, " MB")} {
		check := hostChecks[slices.IndexFunc(hostChecks, func(c hostCheck) bool { return c.name == name })]
		row(name, func(role inventory.Role) string {
			if check.roles == nil || slices.Contains(check.roles, role) {
				return minimum
			}
			return "not checked"
		})
	}
	sum := func(role inventory.Role, path string) (all diskRequirement) { // "" for all paths
		for _, d := range diskRequirements(c, role) {
			if path == "" || d.path == path {
				all.mb, all.inodes = all.mb+d.mb, all.inodes+d.inodes
			}
		}
		return all
	}
	for _, d := range diskRequirements(c, inventory.RoleControlPlane) {
		row("Free in `"+d.path+"`", func(role inventory.Role) string {
			if mb := sum(role, d.path).mb; mb > 0 {
				return fmt.Sprint(mb, " MB")
			}
			return "-"
		})
	}
	row("Free in total, on one file system", func(role inventory.Role) string { return fmt.Sprint(sum(role, "").mb, " MB") })
	row("Free inodes, on one file system", func(role inventory.Role) string { return fmt.Sprint(sum(role, "").inodes) })
	row("TCP ports that nothing else uses", func(role inventory.Role) string {
		return strings.ReplaceAll(strings.Trim(fmt.Sprint(portsOf(c, inventory.Host{Role: role})), "[]"), " ", ", ")
	})
	return rows
}

// rowsByDatabase returns the cells for the disk in the table of database sizes.
func rowsByDatabase() (rows []string) {
	for _, size := range []int64{1 << 30, 2 << 30, 4 << 30, 8 << 30} {
		inGiB := func(rule func(int64) int64) string { return fmt.Sprintf("%.1f GiB", float64(rule(size))/(1<<30)) }
		rows = append(rows, fmt.Sprintf("\n| %d GiB | %s | %s | %s |", size>>30, inGiB(diskspace.ForJoin), inGiB(diskspace.ForRepairs), inGiB(diskspace.ForNewMaster)))
	}
	return rows
}

// rowsOfReleases returns the row of each distribution whose packages a bundle can hold.
func rowsOfReleases() (rows []string) {
	releases := map[string][]string{}
	for _, d := range distribution.All() {
		vendor, release, _ := strings.Cut(d.Name, " ")
		releases[vendor] = append(releases[vendor], release)
	}
	titles := map[string]string{"debian": "Debian", "ubuntu": "Ubuntu", "rocky": "Rocky, AlmaLinux, RHEL", "almalinux": "Rocky, AlmaLinux, RHEL"}
	for vendor, all := range releases {
		rows = append(rows, fmt.Sprintf("| %s | %s |", titles[vendor], strings.Join(all, ", ")))
	}
	return rows
}
