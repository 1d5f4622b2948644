package preflight

import (
	"slices"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/inventory"
)

func TestApplyInstallsTheModulesThatRHELLeavesOut(t *testing.T) {
	const (
		older, running, newer = "6.12.0-55.9.1.el10_0.x86_64", "6.12.0-55.12.1.el10_0.x86_64", "6.12.0-124.8.1.el10_1.x86_64"
		core, extra           = "|kernel_package=kernel-core-", "kernel-modules-extra-"
		stock                 = "os=ID=rocky|os=VERSION_ID=10.0|modules_known=1|module=overlay|module=vxlan|kernel_release=" + running
		ours                  = "|journal=eyJjbHVzdGVyIjoicHJvZCJ9" // {"cluster":"prod"}
	)
	for _, row := range []struct {
		name, facts string
		edit        func(*checkedHost)
		want        string // "" for an error
	}{
		{"a cloud image", core + running + "|kernel_package=package kernel-modules-extra is not installed", nil, extra + running},
		{"a reboot would start a newer kernel", core + older + core + running + core + newer, nil, extra + running + " " + extra + newer},
		{"only the newer kernel has them", core + running + core + newer + "|kernel_package=" + extra + newer, nil, extra + running},
		{"the package did not help", core + running + "|kernel_package=" + extra + running, nil, ""},
		{"the kernel is not the distribution's", core + older, nil, ""},
		{"a bundle has no modules", core + running, func(s *checkedHost) { s.cluster.Spec.Software.Source = inventory.SourceBundle }, ""},
		{"an interrupted install", core + running + ours, func(s *checkedHost) { s.opt.Unfinished = []string{"w-1"} }, extra + running},
		{"a node in service", core + running + ours, nil, ""},
		{"the inventory does without them", core + running, func(s *checkedHost) { s.cluster.Spec.Preflight.IgnoreErrors = []string{"kernelmodules"} }, ""},
	} {
		s := workerSaying(t, strings.Split(stock+row.facts, "|")...)
		s.cluster.Spec.Software.Source = inventory.SourceUpstream
		if row.edit != nil {
			row.edit(&s)
		}
		r := Report{Findings: slices.Concat(findingsFor("w-1", CheckKernelModules, decideModules(s)), findingsFor("w-1", CheckNetworkPolicy, decideNetworkPolicy(s)))}
		if got := strings.Join(r.PackagesFor("w-1"), " "); got != row.want || (r.Err() == nil) != (row.want != "") || r.PackagesFor("cp-1") != nil {
			t.Errorf("%s: installs %q, want %q; %v", row.name, got, row.want, r.Err())
		}
	}
}

func TestOnlyWhatPackagesChangeIsCheckedAgain(t *testing.T) {
	for _, row := range []struct {
		finding     Finding
		again, kept bool
	}{
		{Finding{Check: CheckMTU, Severity: Warning}, true, true},
		{Finding{Check: CheckVirtualRouterID, Severity: Warning}, true, true},
		{Finding{Check: CheckKernelModules, Severity: Warning}, true, true},
		{Finding{Check: CheckOverlay, Severity: Warning, Ignored: true}, false, true},
		{Finding{Check: CheckMTU, Severity: OK}, false, true},
		{Finding{Check: CheckPorts, Severity: Error}, false, false},
		{Finding{Check: CheckFacts, Severity: Error}, true, true},
	} {
		r := Report{Findings: []Finding{row.finding}}
		if again, kept := r.NeedsPackages(), len(r.OfPackages().Findings) == 1; again != row.again || kept != row.kept {
			t.Errorf("%+v: again %t, kept %t", row.finding, again, kept)
		}
	}
}

func TestAMarkedHostIsProbedUntilItIsSetUp(t *testing.T) {
	for unfinished, want := range map[string]int{"": 0, "w-1": 1} {
		worker := workerSaying(t, "journal=eyJjbHVzdGVyIjoicHJvZCJ9")
		worker.opt.Unfinished = []string{unfinished}
		master := worker
		master.host = hostNamed(worker.cluster, "cp-1")
		if got := len(pairsToProbe([]checkedHost{master, worker})); got != want {
			t.Errorf("unfinished %q: %d pairs, want %d", unfinished, got, want)
		}
	}
}
