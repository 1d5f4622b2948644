package scenario

import (
	"context"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/etcddata"
	"github.com/ha-install/ha-install/provision/host"
	"github.com/ha-install/ha-install/provision/kubehost"
	"github.com/ha-install/ha-install/provision/layout"
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/provision/recovery"
	"github.com/ha-install/ha-install/provision/restore"
	"github.com/ha-install/ha-install/provision/session"
	"github.com/ha-install/ha-install/provision/snapshot"
	"github.com/ha-install/ha-install/provision/state"
	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/test/clusters"
	"github.com/ha-install/ha-install/test/fakeclock"
	"github.com/ha-install/ha-install/test/kubeapi"
	"github.com/ha-install/ha-install/test/sim"
)

// LostCluster is a backup of a cluster all of whose hosts are gone.
type LostCluster struct {
	start   *sim.State // its data are what the next etcd of a restore serves
	Options restore.Options
	CA      string
	// encryption is the configuration by which its Secrets can be read.
	encryption string
}

// LoseAll makes the cluster, takes a backup with its keys, and goes. What happens to
// the cluster before the backup is given.
func LoseAll(t *testing.T, c *inventory.Cluster, dir string, happens ...func(*sim.World)) LostCluster {
	t.Helper()
	seal, identity := Sealed(t)
	openers, err := backup.LoadIdentities(identity, "")
	if err != nil {
		t.Fatal(err)
	}
	o, lost := snapshot.Options{Directory: t.TempDir(), Seal: seal}, LostCluster{}
	lost.start = MadeBy(t, c, func(t *testing.T, w *sim.World) {
		w.SnapshotObjects = true
		Running(t, w, c, dir)
		w.API.Set("configmaps", "default", "precious", kubeapi.Object{"data": kubeapi.Object{"is": "here"}})
		w.API.Set("pods", "kube-system", "flannel-on-w-1", corev1.Pod{
			ObjectMeta: metav1.ObjectMeta{Labels: map[string]string{"app": "flannel"}}, Spec: corev1.PodSpec{NodeName: "w-1"}})
		for _, f := range happens {
			f(w)
		}
		b, err := BackUp(t.Context(), w, c, o, nil, nil)
		if err != nil {
			t.Fatal(err)
		}
		lost.Options, lost.CA = restore.Options{From: b.Path, Openers: openers}, FingerprintOn(w.Host("cp-1"))
		lost.encryption = string(w.Host("cp-1").Files[templates.EncryptionConfigPath].Content)
	})
	return lost
}

// Elsewhere is the inventory of hosts with other addresses, and another endpoint.
// Of the names some are new, and some are those of before.
func Elsewhere(t *testing.T) *inventory.Cluster {
	t.Helper()
	c := clusters.Prod()
	c.Spec.PKI.Directory = ""
	c.Spec.Endpoint.Host, c.Spec.LoadBalancer.VIP = "198.51.100.200", "198.51.100.200"
	names := map[string]string{"cp-2": "cp-7", "cp-3": "cp-8", "lb-1": "lb-7", "lb-2": "lb-8"} // cp-1 and w-1 keep theirs
	for i := range c.Spec.Hosts {
		h := &c.Spec.Hosts[i]
		if name := names[h.Name]; name != "" {
			h.Name = name
		}
		h.Address = fmt.Sprintf("198.51.100.%d", 70+i)
		h.InternalAddress = h.Address
	}
	return c
}

// Onto is where the restore begins: bare hosts.
func (l LostCluster) Onto(t *testing.T, c *inventory.Cluster) *sim.State {
	t.Helper()
	var state *sim.State
	fakeclock.Run(t, func(t *testing.T) {
		w := l.start.World(t, c)
		for _, ih := range c.Spec.Hosts {
			w.Wipe(c, ih.Name)
		}
		w.Begin(t.Context(), nil)
		state = w.Keep()
	})
	return state
}

// NotRestored says what is not as a restore onto other hosts has to leave it.
func (l LostCluster) NotRestored(w *sim.World, c *inventory.Cluster) string {
	wrong := []string{NotRestored(w, c)}
	if got := FingerprintOn(w.Host(c.ControlPlanes()[0].Name)); got != l.CA {
		wrong = append(wrong, fmt.Sprintf("the CA set is %.12s, the backup's %.12s", got, l.CA))
	}
	if got := string(w.Host(c.ControlPlanes()[0].Name).Files[templates.EncryptionConfigPath].Content); got != l.encryption {
		wrong = append(wrong, "the backup's Secrets cannot be read")
	}
	if w.API.Get("configmaps", "default", "precious") == nil {
		wrong = append(wrong, "an object of the backup is gone")
	}
	var want []string
	for _, ih := range c.Nodes() {
		want = append(want, "/"+ih.Name)
	}
	slices.Sort(want)
	if nodes := w.API.Names("nodes"); !slices.Equal(nodes, want) {
		wrong = append(wrong, fmt.Sprintf("nodes %q, want %q", nodes, want))
	}
	if pods := w.API.Names("pods"); slices.Contains(pods, "kube-system/flannel-on-w-1") {
		wrong = append(wrong, "a pod of a lost host is left")
	}
	for _, ih := range c.Nodes() {
		uid := w.API.Get("nodes", "", ih.Name)["metadata"].(kubeapi.Object)["uid"]
		if old := l.nodes()[ih.Name]; old == uid {
			wrong = append(wrong, ih.Name+" has the Node of the host that is lost")
		}
		if of := w.Host(ih.Name).Bridge; of != uid {
			wrong = append(wrong, fmt.Sprintf("%s has the pod network of %q, its Node is %v", ih.Name, of, uid))
		}
	}
	config := fmt.Sprint(w.API.Get("configmaps", "kube-system", "kubeadm-config"))
	if !strings.Contains(config, "controlPlaneEndpoint: "+c.Spec.Endpoint.Host) {
		wrong = append(wrong, "kubeadm-config has the endpoint of before: "+config)
	}
	return strings.Trim(strings.Join(wrong, "; "), "; ")
}

func (l LostCluster) nodes() map[string]string {
	then, err := restore.ReadSnapshotCluster(l.Options.From + "/" + backup.SnapshotFile)
	if err != nil {
		panic(err)
	}
	return then.Nodes
}

// WithQuota is the cluster with another quota for etcd in its inventory.
func WithQuota(c *inventory.Cluster, bytes int64) *inventory.Cluster {
	other := *c
	other.Spec.Kubeadm.ClusterConfiguration = map[string]any{"etcd": map[string]any{"local": map[string]any{
		"extraArgs": []any{map[string]any{"name": "quota-backend-bytes", "value": fmt.Sprint(bytes)}},
	}}}
	return &other
}

// teachRestores teaches hosts what a restore sends.
func teachRestores(w *sim.World) {
	w.Script(state.RestoreProbeScript, func(h *sim.Host, _ []string) ([]byte, error) { return h.RestoreFacts(), nil })
	w.Script(etcddata.SwapDataScript, func(h *sim.Host, args []string) ([]byte, error) { return nil, h.ExchangeData(args[0]) })
	w.Script(kubehost.RemovePodNetworkCommand()[2], func(h *sim.Host, _ []string) ([]byte, error) { h.Bridge = ""; return nil, nil })
	w.StepScript(etcddata.UnpackScript, func(h *sim.Host, args []string) []func() error {
		return h.Unpack(args[0], args[1], args[2], args[3], args[5])
	})
	w.StepScript(recovery.OfflineSnapshotScript, func(h *sim.Host, _ []string) []func() error { return h.ReadData() })
	w.Talk(recovery.FetchScript, func(h *sim.Host, args []string, _ io.Reader, out io.Writer) error {
		_, err := out.Write(h.Files[args[0]].Content)
		return err
	})
	w.Script(etcddata.RollBackScript, func(h *sim.Host, args []string) ([]byte, error) { return nil, h.TakeBack(args[0], args[1]) })
	w.Script(etcddata.MarkKeptScript, func(h *sim.Host, args []string) ([]byte, error) { h.MarkKept(args[0]); return nil, nil })
	w.StepScript(etcddata.StopControlPlaneScript, func(h *sim.Host, args []string) []func() error { return h.StopColumn(args[0]) })
	w.StepScript(etcddata.StartEtcdScript, func(h *sim.Host, args []string) []func() error { return h.StartEtcdAlone(args[0]) })
	w.StepScript(etcddata.PlaceManifestsScript, func(h *sim.Host, args []string) []func() error { return h.Place(args[0], args[1], args[2:]) })
}

// BackedUpCluster is a finished cluster with a backup of it.
func BackedUpCluster(t *testing.T, c *inventory.Cluster, dir string) (*sim.State, string) {
	t.Helper()
	o := snapshot.Options{Directory: t.TempDir()}
	var path string
	state := MadeBy(t, c, func(t *testing.T, w *sim.World) {
		Running(t, w, c, dir)
		b, err := BackUp(t.Context(), w, c, o, nil, nil)
		if err != nil {
			t.Fatal(err)
		}
		path = b.Path
	})
	return state, path
}

func RestoreAll(ctx context.Context, w *sim.World, c *inventory.Cluster, dir string, o restore.Options, cut *sim.Cut, say func(phase.Event)) (phase.Tally, error) {
	w.MayEnd = true
	ctx = w.Begin(ctx, cut)
	site := session.Connect(ctx, c, dir, w.Dial)
	defer site.Close()
	o.Backup = BackupsIn(w)
	run := phase.Runner{Events: say}
	err := restore.Workflow(o).Run(ctx, site, nil, &run)
	return run.Tally(), err
}

// NotRestored says what is not as a restore has to leave it.
func NotRestored(w *sim.World, c *inventory.Cluster) string {
	wrong := []string{Unfinished(w, c)}
	token, bump := w.Restored()
	if token == "" || !strings.HasSuffix(bump, "000000000") {
		wrong = append(wrong, fmt.Sprintf("the cluster is of the restore %q, bumped by %q", token, bump))
	}
	if foreign := w.Foreign(); len(foreign) > 0 {
		wrong = append(wrong, fmt.Sprintf("members of the cluster before run on %q", foreign))
	}
	for _, ih := range c.ControlPlanes() {
		h := w.Host(ih.Name)
		if note := string(h.Files[layout.RestoreFile].Content); !strings.Contains(note, token) || !strings.Contains(note, `"done":true`) {
			wrong = append(wrong, ih.Name+": its note is "+note)
		}
		for p := range h.Files {
			if strings.HasPrefix(p, layout.RestoreDir+"/") || strings.HasPrefix(p, layout.ParkedManifestDir) || strings.HasPrefix(p, "/var/lib/etcd/restore-") {
				wrong = append(wrong, ih.Name+" still has "+p)
			}
		}
	}
	return strings.TrimLeft(strings.Join(wrong, "; "), "; ")
}

// Without dials all hosts but one.
func Without(w *sim.World, name string) session.Dial {
	return func(ctx context.Context, c *inventory.Cluster, ih inventory.Host, dir string) (host.Host, error) {
		if ih.Name == name {
			return nil, &host.UnreachableError{Host: name, Address: ih.Address + ":22", Err: os.ErrDeadlineExceeded}
		}
		return w.Dial(ctx, c, ih, dir)
	}
}
