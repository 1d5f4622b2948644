package apply_test

import (
	"errors"
	"io"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/software/bundle"
	"github.com/ha-install/ha-install/provision/workflow/apply"
	"github.com/ha-install/ha-install/provision/workflow/upgrade"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

// padding makes a file large enough to be passed between hosts.
const padding = 130 << 10

// paddedDirs is scenario.BaseDirs with padded images and a padded containerd. It also returns the
// bytes of the software.
func paddedDirs(t *testing.T) (dirs [2]string, bytes int64) {
	dirs = scenario.BaseDirs(t)
	for _, dir := range dirs {
		file := filepath.Join(dir, "bundle.tar")
		b, err := bundle.Open(file)
		if err != nil {
			t.Fatal(err)
		}
		var sources []bundle.Source
		bytes = 0
		for _, item := range b.Manifest().Items {
			data, _ := io.ReadAll(b.Reader(item))
			content := string(data)
			if item.Kind == bundle.KindImage || item.Path == "binary/containerd" {
				content += strings.Repeat(" ", padding)
			}
			item.SHA256, item.Size, bytes = "", 0, bytes+int64(len(content))
			sources = append(sources, bundle.Source{Item: item, Open: func() (io.ReadCloser, error) { return io.NopCloser(strings.NewReader(content)), nil }})
		}
		err = b.Close()
		_, failed := bundle.Create(t.Context(), file, bundle.Manifest{KubernetesVersion: clusters.WantedVersion, Arch: "amd64"}, sources)
		if err := errors.Join(err, failed); err != nil {
			t.Fatal(err)
		}
	}
	return dirs, bytes
}

// sentBy runs a workflow, and returns the bytes that the operator sent and its notices about
// transfers. It fails the test if a host serves software until the run ends.
func sentBy(t *testing.T, w *sim.World, c *inventory.Cluster, dir string, what session.Workflow) (sent int64, told []string) {
	t.Helper()
	ctx := w.Begin(t.Context(), nil)
	s := session.Connect(ctx, c, dir, w.Dial)
	defer func() { _ = s.Close() }()
	if err := what.Run(ctx, s, nil, &phase.Runner{Events: func(e phase.Event) {
		switch {
		case e.Kind == phase.Finished && e.Transfer != nil && e.Phase != "backup" && e.Phase != "fetch-backup":
			sent += e.Transfer.Done
		case e.Kind == phase.Notice && strings.Contains(e.Message, "own copy"):
			told = append(told, e.Message)
		}
	}}); err != nil {
		t.Fatal(err)
	}
	offered, withdrawn := map[string]bool{}, map[string]bool{}
	for _, call := range w.Trace() {
		switch call.Name {
		case "bash ... offer":
			offered[call.Host], withdrawn[call.Host] = true, false
		case "bash ... withdraw":
			withdrawn[call.Host] = true
		}
	}
	for name := range offered {
		if !withdrawn[name] || w.Host(name).Shares() {
			t.Errorf("%s served software until the run ended", name)
		}
	}
	return sent, told
}

func TestSoftwareCrossesTheOperatorsLinkOnce(t *testing.T) {
	t.Parallel()
	dirs, software := paddedDirs(t)
	everyHost := func(file string) func(*sim.World, *inventory.Cluster) {
		return func(w *sim.World, c *inventory.Cluster) {
			for _, ih := range c.Spec.Hosts {
				w.Host(ih.Name).Put(file, 0o644, "")
			}
		}
	}
	for _, row := range []struct {
		says        string
		hosts       int
		disturb     func(*sim.World, *inventory.Cluster)
		least, most float64 // copies
		told        string
	}{
		{"6 hosts", 6, nil, 1, 1.1, ""},
		{"50 hosts", 50, nil, 1, 1.1, ""},
		{"firewalls everywhere", 10, everyHost(sim.BlocksSoftware), 8, 8.1, "cannot reach"},
		{"a network that damages", 10, everyHost(sim.DamagesSoftware), 8, 8.1, "wrong checksum"},
	} {
		t.Run(row.says, func(t *testing.T) {
			c := scenario.OfSize(clusters.Prod(), row.hosts)
			fakeclock.Run(t, func(t *testing.T) {
				w := scenario.NewWorld(t, c)
				if w.Latency = 20 * time.Millisecond; row.disturb != nil {
					row.disturb(w, c)
				}
				sent, told := sentBy(t, w, c, dirs[0], apply.Workflow(apply.Options{}))
				copies := float64(sent) / float64(software)
				if t.Logf("%.2f copies", copies); copies < row.least-0.01 || copies > row.most {
					t.Errorf("%.2f copies, want %.1f to %.1f", copies, row.least, row.most)
				}
				if len(told) != min(1, len(row.told)) || !strings.Contains(strings.Join(told, ""), row.told) {
					t.Errorf("it said %q", told)
				}
				if text := scenario.Unfinished(w, c); text != "" {
					t.Error(text)
				}
			})
		})
	}
}

func TestAnUpgradeAndAJoinSendSoftwareAtMostOnce(t *testing.T) {
	t.Parallel()
	dirs, software := paddedDirs(t)
	six, ten := clusters.Prod(), scenario.OfSize(clusters.Prod(), 10)
	fakeclock.Run(t, func(t *testing.T) {
		w := scenario.NewWorld(t, ten)
		w.Slow, w.Latency = true, 20*time.Millisecond
		scenario.MustApply(t, w, scenario.AtOlderVersion(six), dirs[0])
		sent, told := sentBy(t, w, scenario.WithoutCA(six), dirs[0], upgrade.Workflow(upgrade.Options{Backup: scenario.BackupsIn(w)}))
		if sent < padding || sent > padding+1000 || told != nil { // only the programs are new
			t.Errorf("the upgrade sent %d bytes, and said %q", sent, told)
		}
		sent, told = sentBy(t, w, scenario.WithoutCA(ten), dirs[0], apply.Workflow(apply.Options{}))
		if sent > software-padding+1000 || told != nil { // running hosts have the programs
			t.Errorf("the join sent %d bytes of %d, and said %q", sent, software, told)
		}
	})
}

func TestPassingSoftwareStoppedAnywhere(t *testing.T) {
	t.Parallel()
	dirs, _ := paddedDirs(t)
	c := clusters.Prod()
	f := preparing("apply that passes software on, up to kubeadm init", c, scenario.BuildState(t, c, func(*testing.T, *sim.World) {}), dirs)
	f.About = func(c sim.Call) bool {
		return strings.HasPrefix(c.Name, "bash ") || strings.Contains(c.Name, "/shared/") || strings.Contains(c.Name, "/usr/local/bin/containerd")
	}
	f.Everywhere(t)
}
