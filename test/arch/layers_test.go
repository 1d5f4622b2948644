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
	"cmd/backupcmd cmd/bundlecmd cmd/auditcmd",
	"cmd/approval",
	"cmd/progress cmd/tables cmd/metrics",
	"cmd/cli",
	"cmd/exitcode cmd/format",

	// Workflows.
	"provision/recovery/addresses",
	"provision/ recovery adopt",
	"restore members reboot provision/endpoint/migrate provision/podnetwork/migrate",
	"apply upgrade renew rotate maintain reset drill",
	"autobackup kubeconfig history debuginfo audit",

	// Steps that workflows share.
	"provision/internal/keep",
	"status etcddata snapshot liveness",
	"provision/status/internal/advise provision/status/internal/read",
	"provision/status/internal/judge",
	"provision/status/internal/facts",
	"provision/status/internal/remedy",
	"provision/internal/decay provision/internal/rejoin provision/internal/onmasters provision/internal/hold",
	"controlplane podnetwork kubeletcert",
	"addons balancer provision/internal/rehearse",
	"node cordon provision/internal/spare",
	"gate provision/internal/repoint provision/internal/daemons provision/internal/safeguard",
	"endpoint inputs provision/restore/internal/rollback provision/internal/fetch",
	"provision/inputs/internal/kuberouter",
	"session",
	"provision/internal/gatekeeper provision/internal/handedit",
	"state provision/internal/applied",

	// Leaves, which know nothing of sessions.
	"provision/internal/kubeletflags provision/status/internal/certfiles",
	"provision/internal/ferry schedule",
	"provision/internal/declared",
	"provision/internal/spread upstream addonsource hostpkg boot copies relay preflight netpolicy clusterdns versions haproxy",
	"provision/objects/stored provision/internal/restorable",
	"provision/internal/changelog firewall hostfacts linkprobe provision/internal/helm",
	"provision/internal/steps backup hostfiles sshhost provision/internal/staticpod provision/internal/keyring",
	"layout system sshconn provision/internal/look",
	"kubehost provision/internal/hostio provision/internal/netplugin provision/internal/admission provision/internal/unlisted provision/internal/workload provision/internal/diagnose",
	"provision/internal/advice",
	"host etcd kube provision/internal/dependents provision/internal/drift provision/restore/internal/atrest",
	"objects registry debs rpms quorum phase pki certs bundle sftpio sshconfig probe release failure",
	"download signature sbom distribution provision/internal/podlist",
	"units provision/internal/parallel provision/internal/update provision/internal/oneshot provision/internal/podstate provision/internal/sums",
	"provision/internal/diskspace provision/internal/paging shell",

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
