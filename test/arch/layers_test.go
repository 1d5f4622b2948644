package arch

import (
	"bytes"
	"go/ast"
	"path"
	"strings"
	"testing"
)

// layers lists the product's packages from top to bottom. A package may import only those
// on later lines. A name without a slash is a package of provision.
var layers = []string{
	"cmd/ha-install",
	"cmd/",
	"cmd/verb/backupcmd cmd/verb/bundlecmd cmd/verb/auditcmd",
	"cmd/verb/approval",
	"cmd/view/progress cmd/view/tables cmd/view/metrics",
	"cmd/cli",
	"cmd/cli/exitcode cmd/cli/format",

	// Workflows.
	"provision/workflow/migrate/addresses",
	"provision/ recovery adopt",
	"restore members reboot provision/workflow/migrate/endpoint provision/workflow/migrate/network",
	"apply upgrade renew rotate maintain reset drill",
	"autobackup kubeconfig history debuginfo audit",

	// Steps that workflows share.
	"provision/step/snapshot/keep",
	"status etcddata snapshot liveness",
	"provision/report/status/advise provision/report/status/read",
	"provision/report/status/judge",
	"provision/report/status/facts",
	"provision/report/status/facts/remedy",
	"provision/step/decay provision/step/rejoin provision/step/snapshot/onmasters provision/step/hold",
	"controlplane podnetwork kubeletcert",
	"addons balancer provision/step/rehearse",
	"node cordon provision/step/spare",
	"gate provision/step/repoint provision/check/gate/daemons provision/check/safeguard",
	"endpoint inputs provision/workflow/restore/rollback provision/run/session/fetch",
	"provision/run/inputs/kuberouter",
	"session",
	"provision/run/gatekeeper provision/check/drift/handedit",
	"state provision/run/applied",

	// Leaves, which know nothing of sessions.
	"provision/machine/kubeletflags provision/machine/certs/certfiles",
	"provision/backup/ferry schedule",
	"provision/machine/declared",
	"provision/machine/spread upstream addonsource hostpkg boot copies relay preflight netpolicy clusterdns versions haproxy",
	"provision/backup/stored provision/backup/restorable",
	"provision/backup/changelog firewall hostfacts linkprobe provision/software/helm",
	"provision/base/phase/steps backup hostfiles sshhost provision/machine/staticpod provision/machine/keyring",
	"layout system sshconn provision/remote/look",
	"kubehost provision/machine/system/hostio provision/kube/netplugin provision/kube/admission provision/kube/unlisted provision/kube/workload provision/machine/diagnose",
	"provision/base/advice",
	"host etcd kube provision/kube/dependents provision/check/drift provision/backup/atrest",
	"objects registry debs rpms quorum phase pki certs bundle sftpio sshconfig probe release failure",
	"download signature sbom distribution provision/kube/podlist",
	"units provision/base/parallel provision/kube/update provision/base/oneshot provision/kube/podstate provision/remote/host/sums",
	"provision/etcd/diskspace provision/kube/paging shell",

	"templates/settings",
	"templates/kubeadm",
	"templates/ templates/flannel templates/cilium",
	"templates/fields templates/timing",
	"templates/internal/memo",
	"inventory/hostlist",
	"inventory/",
	"inventory/strictyaml",
	"inventory/usertext inventory/redact inventory/serverurl inventory/hostrange inventory/window inventory/duration",
}

// depths returns each package's line in layers, by directory.
func depths() map[string]int {
	all := map[string]int{}
	for depth, layer := range layers {
		for name := range strings.FieldsSeq(layer) {
			if !strings.Contains(name, "/") {
				name = "provision/" + name
			}
			all[path.Clean(name)] = depth
		}
	}
	return all
}

func TestImportsRunDownwards(t *testing.T) {
	depth, unseen := depths(), depths()
	for _, s := range sources(t) {
		if !s.product() {
			continue
		}
		if _, listed := depth[s.dir()]; !listed {
			t.Errorf("%s: add package %s to layers", s.path, s.dir())
		}
		delete(unseen, s.dir())
		for _, i := range s.imports() {
			if own, ok := strings.CutPrefix(i, module+"/"); ok && depth[own] <= depth[s.dir()] {
				t.Errorf("%s imports %s, which is not below it in layers", s.path, own)
			}
		}
	}
	for dir := range unseen {
		t.Errorf("%s is in layers, but there is no such package", dir)
	}
}

func TestTheMapNamesEveryPackage(t *testing.T) {
	page := pages(t)["provision/README.md"]
	for dir := range depths() {
		if name, ok := strings.CutPrefix(dir, "provision/"); ok && !strings.Contains(page, "`"+name+"`") {
			t.Errorf("provision/README.md does not name %s", name)
		}
	}
}

func TestPackagesAndFunctionsAreShort(t *testing.T) {
	const packageLines, functionLines = 5000, 60
	lines := map[string]int{}
	for _, s := range sources(t) {
		if !s.product() {
			continue
		}
		lines[s.dir()] += bytes.Count(s.text, []byte("\n"))
		for _, d := range s.file.Decls {
			n := s.set.Position(d.End()).Line - s.set.Position(d.Pos()).Line + 1
			if f, ok := d.(*ast.FuncDecl); ok && n > functionLines {
				t.Errorf("%s: %s has %d lines, want %d at most", s.path, f.Name, n, functionLines)
			}
		}
	}
	for dir, n := range lines {
		if n >= packageLines {
			t.Errorf("package %s has %d lines, want fewer than %d: split it", dir, n, packageLines)
		}
	}
}
