package preflight

import (
	"slices"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/software/rpms"
)

// ofPackages are the checks that need perl or kernel modules.
var ofPackages = []string{CheckKernelModules, CheckNetworkPolicy, CheckVirtualRouterID, CheckMTU, CheckOverlay, CheckEndpoint}

// NeedsPackages reports whether a check may have more to say once apply has installed the hosts' packages.
func (r Report) NeedsPackages() bool {
	return slices.ContainsFunc(r.OfPackages().Findings, func(f Finding) bool { return f.Severity != OK && !f.Ignored })
}

// OfPackages returns the report with only the checks that depend on packages, and with the hosts
// that did not answer.
func (r Report) OfPackages() Report {
	r.Findings = slices.DeleteFunc(slices.Clone(r.Findings), func(f Finding) bool {
		return !slices.Contains(ofPackages, f.Check) && (f.Severity == OK || !slices.Contains(unignorable, f.Check))
	})
	return r
}

// PackagesFor returns the packages that a host needs beside those of its role.
func (r Report) PackagesFor(host string) []string {
	for _, f := range r.Findings {
		if f.Host == host && f.packages != "" {
			return strings.Fields(f.packages)
		}
	}
	return nil
}

// isNew reports whether the host has yet to pass all checks once.
func (s checkedHost) isNew() bool { return !s.ours() || slices.Contains(s.opt.Unfinished, s.host.Name) }

// unlessInstalled turns errors about missing modules into warnings if apply can install the modules.
// No bundle has them, because they must fit the host's kernel.
func (s checkedHost) unlessInstalled(missing []verdict) []verdict {
	ignored := slices.ContainsFunc(s.cluster.Spec.Preflight.IgnoreErrors, func(name string) bool { return strings.EqualFold(name, CheckKernelModules) })
	if ignored || s.opt.PackagesInstalled || !s.isNew() || s.cluster.IsAdopted() || s.cluster.Spec.Software.Source != inventory.SourceUpstream {
		return missing
	}
	packages := strings.Join(extraModules(s.facts.KernelRelease, s.facts.KernelPackages), " ")
	for i, v := range missing {
		if v.Severity == Error && packages != "" {
			missing[i] = verdict{Severity: Warning, Seen: v.Seen, Wanted: v.Wanted, packages: packages,
				Fix: "nothing needed if the host reaches its repositories: apply installs " + packages}
		}
	}
	return missing
}

// extraModules returns the RPMs with the modules that RHEL 10 leaves out: those of the running kernel,
// and of newer ones that a reboot would start. It returns none if they would not help, because the
// kernel is not the distribution's, or has them already.
func extraModules(running string, installed []string) (packages []string) {
	const core, extra = "kernel-core-", "kernel-modules-extra-"
	if !slices.Contains(installed, core+running) || slices.Contains(installed, extra+running) {
		return nil
	}
	for _, name := range installed {
		if release, is := strings.CutPrefix(name, core); is && !rpms.Older(release, running) && !slices.Contains(installed, extra+release) {
			packages = append(packages, extra+release)
		}
	}
	return packages
}
