package scenario

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/step/snapshot"
	"github.com/ha-install/ha-install/provision/workflow/restore"
	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/test/fake/kubeapi"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
)

// LostCluster is the backup of a cluster that has lost all its hosts.
type LostCluster struct {
	start   *sim.State // the data that a restored etcd serves
	Options restore.Options
	CA      string
	// encryption is the configuration that decrypts its Secrets.
	encryption string
}

// LoseAll installs a cluster, calls each of happens, and takes a backup that includes the keys.
func LoseAll(t *testing.T, c *inventory.Cluster, dir string, happens ...func(*sim.World)) LostCluster {
	t.Helper()
	seal, identity := NewSeal(t)
	openers, err := backup.LoadIdentities(identity, "")
	if err != nil {
		t.Fatal(err)
	}
	o, lost := snapshot.Options{Directory: t.TempDir(), Seal: seal}, LostCluster{}
	lost.start = BuildState(t, c, func(t *testing.T, w *sim.World) {
		w.SnapshotObjects = true
		MustApply(t, w, c, dir)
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

// Onto returns the starting state of a restore to the bare hosts of c.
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

// NotRestored describes how the world differs from a completed restore to new hosts, or returns
// "".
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
		wrong = append(wrong, "kubeadm-config has the old endpoint: "+config)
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
