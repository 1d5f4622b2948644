package scenario

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/apply"
	"github.com/ha-install/ha-install/provision/bundle"
	"github.com/ha-install/ha-install/provision/controlplane"
	"github.com/ha-install/ha-install/provision/drill"
	"github.com/ha-install/ha-install/provision/haproxy"
	"github.com/ha-install/ha-install/provision/hostfiles"
	"github.com/ha-install/ha-install/provision/kubehost"
	"github.com/ha-install/ha-install/provision/layout"
	"github.com/ha-install/ha-install/provision/node"
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/provision/pki"
	"github.com/ha-install/ha-install/provision/session"
	"github.com/ha-install/ha-install/provision/status"
	"github.com/ha-install/ha-install/provision/versions"
	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/test/casets"
	"github.com/ha-install/ha-install/test/clusters"
	"github.com/ha-install/ha-install/test/sim"
)

var nodeRoles = []inventory.Role{inventory.RoleControlPlane, inventory.RoleWorker}

const wantedPackage = "1" // of all packages in the bundle of WantedVersion

// writeBundle makes the smallest bundle of a version that has one of each kind.
func writeBundle(t testing.TB, file, version string) {
	t.Helper()
	packages := wantedPackage
	if version == clusters.OlderVersion {
		packages = "0"
	}
	WriteBundleFor(t, file, version, map[string]string{"": packages})
}

// WriteBundleFor makes one with packages for distributions, of a version for each.
func WriteBundleFor(t testing.TB, file, version string, distributions map[string]string) {
	t.Helper()
	var sources []bundle.Source
	add := func(item bundle.Item, content string) {
		item.Version = "1"
		sources = append(sources, bundle.Source{Item: item, Open: func() (io.ReadCloser, error) { return io.NopCloser(strings.NewReader(content)), nil }})
	}
	for _, name := range []string{"kubeadm", "kubelet", "containerd"} {
		add(bundle.Item{Path: "binary/" + name, Kind: bundle.KindBinary, Roles: nodeRoles, Mode: 0o755, Dest: "/usr/local/bin/" + name}, "the program "+name+" "+version)
	}
	for i, name := range []string{"pause", "echo", "kube-router"} {
		ref, digest := "registry.k8s.io/"+name+":1", fmt.Sprintf("sha256:%064d", i+1)
		item := bundle.Item{Path: "images/" + name + ".tar", Kind: bundle.KindImage, Roles: nodeRoles, Mode: 0o644, Images: []string{ref}, Digests: map[string]string{ref: digest}}
		if name == "echo" {
			item.Purpose = bundle.PurposeProbe
		}
		add(item, "image "+ref+" "+digest)
	}
	for _, p := range []struct {
		name  string
		roles []inventory.Role
	}{{"runc", nodeRoles}, {"iptables", nodeRoles}, {"haproxy", []inventory.Role{inventory.RoleLoadBalancer}}, {"keepalived", []inventory.Role{inventory.RoleLoadBalancer}}} {
		for _, of := range slices.Sorted(maps.Keys(distributions)) {
			v := distributions[of]
			add(bundle.Item{Path: path.Join("packages", strings.ReplaceAll(of, " ", "-"), p.name+".deb"), Kind: bundle.KindPackage, Roles: p.roles, Mode: 0o644,
				Package: &bundle.Package{Name: p.name, Version: v, Distribution: of}}, "deb "+p.name+" "+v)
		}
	}
	header := bundle.Manifest{KubernetesVersion: version, Arch: "amd64"}
	if _, err := bundle.Create(context.Background(), file, header, sources); err != nil {
		t.Fatal(err)
	}
}

// BaseDirs are two directories to run from, alike but for the CA set that each
// gives: by its set in use one sees which run decided.
func BaseDirs(t testing.TB) [2]string {
	t.Helper()
	sets, err := casets.Pair()
	if err != nil {
		t.Fatal(err)
	}
	var dirs [2]string
	for i := range dirs {
		dirs[i] = t.TempDir()
		writeBundle(t, filepath.Join(dirs[i], "bundle.tar"), clusters.WantedVersion)
		writeBundle(t, filepath.Join(dirs[i], "older.tar"), clusters.OlderVersion)
		for _, f := range sets[i].Files() {
			at := filepath.Join(dirs[i], "pki", strings.TrimPrefix(f.Path, kubehost.PKIDir))
			if err := os.MkdirAll(filepath.Dir(at), 0o700); err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(at, f.Content, 0o600); err != nil {
				t.Fatal(err)
			}
		}
	}
	return dirs
}

// NewWorld is the inventory's hosts, bare.
func NewWorld(t testing.TB, c *inventory.Cluster) *sim.World {
	w := sim.New(t, c)
	w.Script(hostfiles.EntriesScript, func(h *sim.Host, args []string) ([]byte, error) { return []byte(h.Entries(args[0])), nil })
	w.Script(node.CleanPodNetworkScript, func(h *sim.Host, _ []string) ([]byte, error) { h.Rules, h.Bridge = 0, ""; return nil, nil })
	w.StepScript(controlplane.PrepareMasterScript, func(h *sim.Host, _ []string) []func() error { return []func() error{h.Certs, h.Kubeconfigs} })
	w.StepScript(controlplane.StartLearnerScript, func(h *sim.Host, args []string) []func() error {
		return []func() error{func() error { return h.EtcdManifest(args[0]) }, func() error { return h.KubeletStart(args[0]) }}
	})
	w.StepScript(controlplane.FinalManifestsScript, func(h *sim.Host, args []string) []func() error { return h.Settle(args[0]) })
	teachJournals(w)
	w.Script(hostfiles.CopyScript, func(h *sim.Host, args []string) ([]byte, error) { return nil, h.Copy(args[0], args[1]) })
	w.Script(hostfiles.PackagedScript, (*sim.Host).Conffiles)
	w.StepScript(controlplane.FinishJoinScript, func(h *sim.Host, _ []string) []func() error { return []func() error{h.Mark} })
	w.StepScript(controlplane.SwapEtcdManifestScript, func(h *sim.Host, args []string) []func() error { return h.Swap(args[0], args[1]) })
	teachUpgrades(w)
	teachRenewals(w)
	w.StepScript(controlplane.GracefulShutdownScript, func(*sim.Host, []string) []func() error { return nil }) // its kubelet starts another one
	teachRestores(w)
	w.Script(drill.StartCommand("")[2], func(h *sim.Host, args []string) ([]byte, error) {
		return nil, h.Strike(args[5:], drill.MaxFaultDuration)
	})
	w.Script(drill.EndCommand()[2], func(h *sim.Host, _ []string) ([]byte, error) {
		if h.Mend() {
			return []byte(drill.Held + "\n"), nil
		}
		return nil, nil
	})
	w.Script(haproxy.DrainScript, func(h *sim.Host, args []string) ([]byte, error) { return h.Drain(args) })
	w.Script(haproxy.EnableScript, func(h *sim.Host, args []string) ([]byte, error) { return h.Enable(args) })
	w.Talk(controlplane.PauseAPIServerScript, func(h *sim.Host, args []string, in io.Reader, out io.Writer) error { return h.Hold(args[1], in, out) })
	w.Script(status.HostProbeScript, func(h *sim.Host, args []string) ([]byte, error) { return h.Glance(args), nil })
	w.Script(status.ScheduleStatusScript, func(h *sim.Host, _ []string) ([]byte, error) { return h.Schedule(), nil })
	w.Script(status.CertificatesScript, func(h *sim.Host, args []string) ([]byte, error) { return h.Certificates(args), nil })
	w.Script(versions.Script, func(h *sim.Host, args []string) ([]byte, error) { return h.Versions(args), nil })
	w.Script(controlplane.EtcdCommandScript, func(h *sim.Host, _ []string) ([]byte, error) { return h.EtcdCommand(), nil })
	return w
}

// Prepare runs the part of apply that comes before etcd: everything up to the
// balancers. cut may be nil.
func Prepare(ctx context.Context, w *sim.World, c *inventory.Cluster, dir string, cut *sim.Cut) (phase.Tally, error) {
	ctx = w.Begin(ctx, cut)
	site := session.Connect(ctx, c, dir, w.Dial)
	defer site.Close()
	all := apply.Workflow()
	beforeInit := session.Workflow{Verb: all.Verb, Open: func(ctx context.Context, s *session.Session) (session.Job, error) {
		job, err := all.Open(ctx, s)
		return session.Job{Begin: job.Begin, Stages: func() []phase.Stage { return untilInit(job.Stages()) }}, err
	}}
	var run phase.Runner
	err := beforeInit.Run(ctx, site, nil, &run)
	return run.Tally(), err
}

func untilInit(stages []phase.Stage) []phase.Stage {
	for i, s := range stages {
		if len(s.Phases) > 0 && s.Phases[0].Name == "init" {
			return stages[:i]
		}
	}
	return stages
}

// FingerprintOn is the CA set that a master holds, "" while it has no whole one.
func FingerprintOn(h *sim.Host) string {
	set, err := pki.Load(func(name string) ([]byte, error) {
		f, ok := h.Files[path.Join(kubehost.PKIDir, name)]
		if !ok {
			return nil, fmt.Errorf("%s: %w", name, os.ErrNotExist)
		}
		return f.Content, nil
	}, time.Now())
	if err != nil {
		return ""
	}
	return set.Fingerprint()
}

// sameCA says that two masters hold the same files of a CA set, byte by byte.
func sameCA(a, b *sim.Host) bool {
	return !slices.ContainsFunc(pki.Names, func(name string) bool {
		at := path.Join(kubehost.PKIDir, name)
		return !bytes.Equal(a.Files[at].Content, b.Files[at].Content)
	})
}

// sameSecret names what is drawn at random, for comparing two worlds.
func sameSecret(p string) string {
	switch {
	case strings.HasPrefix(p, kubehost.PKIDir+"/"), p == templates.HAProxyCAPath:
		return "of the CA set"
	case p == templates.EncryptionConfigPath:
		return "the encryption key"
	case p == layout.MarkerFile:
		return "the cluster's marker"
	}
	return ""
}

// WithoutCA is the inventory of a cluster that keeps its CA set: a run that
// made another one would make one of its own.
func WithoutCA(c *inventory.Cluster) *inventory.Cluster {
	without := *c
	without.Spec.PKI.Directory = ""
	return &without
}
