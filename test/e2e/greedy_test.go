//go:build e2e

package e2e

import (
	"context"
	"encoding/json"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/ha-install/ha-install/provision/workflow/drill/probe"
)

const (
	// greedTime is how long each greedy pod may run. It is restarted when it is killed.
	greedTime = 150 * time.Second
	// emulatedRequest is the time that an emulated API server gets for a write.
	emulatedRequest = 10 * time.Second
)

// greedyPod is a Perl program without requests or limits, and a script by which the host shows that it was at work.
type greedyPod struct{ name, program, evidence string }

var greedyPods = []greedyPod{
	{"memory-leak", `my @kept; while (1) { push @kept, "x" x (4 << 20); select undef, undef, undef, 0.1 }`,
		`journalctl -u hainstall-log | grep -q 'killed the container of "perl"'`},
	// None of its 64 processes gets large. They take another name, so that the journal tells them apart.
	{"shared-leak", `$0 = "workers"; fork for 1 .. 6; my @kept; while (1) { push @kept, "x" x (1 << 20); sleep 2 }`,
		`journalctl -u hainstall-log | grep -q 'killed the container of "workers"'`},
	// In an emulator, it does not reach the limit of processes within minutes. It may run out of memory first.
	{"fork-bomb", `$0 = "bomb"; fork while 1`, `[ "$(cat /sys/fs/cgroup/kubepods.slice/kubepods-besteffort.slice/pids.current)" -gt 500 ] ||
		journalctl -u hainstall-log | grep -q 'killed the container of "bomb"'`},
	// It allocates 500 MB a second, as a fast disk would, and takes the last bytes by writing them.
	{"disk-filler", `sleep 1 until system "/usr/bin/fallocate", "-l", "500M", "/scratch/" . $n++;
		open my $f, ">", "/scratch/rest"; while (1) { syswrite $f, "x" x 65536 or sleep 1 }`,
		`journalctl -u kubelet | grep -q 'pod is evicted.*disk-filler'`},
}

// podsTakeEverything runs each greedy pod on an only master with its own kernel, cgroup v2 and disk.
func podsTakeEverything(t *testing.T) {
	needMachine(t, emulatedMaster)
	shell(t, emulatedMaster, swapOff)
	shell(t, emulatedMaster, thriftyServices)
	path := writeInventory(t, []string{"lb-1", emulatedMaster}, func(d document) {
		for _, item := range d.spec()["hosts"].([]any) {
			if h := item.(map[string]any); h["name"] == emulatedMaster {
				h["taints"] = []string{}
			}
		}
		delete(d.spec(), "kubeadm") // the containers' settings
	})
	ha(t, "apply", path).want(t, 0)
	time.Sleep(emulatedStatusPause) // for the first backup
	kubeconfig := kubeconfigOf(t, path)
	for _, pod := range greedyPods {
		t.Run(pod.name, func(t *testing.T) { pod.harmsNothing(t, kubeconfig) })
	}
}

func (p greedyPod) harmsNothing(t *testing.T, kubeconfig string) {
	const control = "kubectl --kubeconfig /etc/kubernetes/admin.conf --namespace kube-system "
	// pidof would wait for each process of the fork bomb.
	const servers = control + "get pods -l 'component in (etcd,kube-apiserver)' -o 'jsonpath={..containerID}'"
	before := patientShell(t, servers)
	ps := startGentleProbe(t, kubeconfig)
	patientShell(t, `printf %s "$0" | `+control+"create -f -", p.manifest(t))
	time.Sleep(greedTime)
	t.Log(patientShell(t, "cat /proc/loadavg; free -m; df -m /; "+control+"get pods"))
	patientShell(t, p.evidence)
	patientShell(t, control+"delete pod --ignore-not-found --grace-period 1 "+p.name)
	if after := patientShell(t, servers); after != before {
		t.Errorf("the containers of etcd and the API server were %s, and are %s", before, after)
	}
	for _, report := range ps.readBack(t, p.name) {
		if len(report.Failures) > 0 {
			t.Errorf("%d requests failed, such as %v", len(report.Failures), report.Failures[0])
		}
	}
}

// startGentleProbe writes once a second over one connection, because handshakes are dear in an emulator.
func startGentleProbe(t *testing.T, kubeconfig string) probes {
	endpoint, err := clientcmd.BuildConfigFromFlags("", kubeconfig)
	if err != nil {
		t.Fatal(err)
	}
	endpoint.Wrap(inBulk)
	config := probe.Config{REST: endpoint, Rate: 1, Kind: probe.LongLived, Patient: true, Timeout: emulatedRequest}
	p, err := probe.Start(context.Background(), config)
	if err != nil {
		t.Fatal(err)
	}
	return probes{{p, config.Rate}}
}

// manifest borrows the host's Perl, so the pod needs a namespace that allows host paths.
func (p greedyPod) manifest(t *testing.T) string {
	usr := corev1.VolumeSource{HostPath: &corev1.HostPathVolumeSource{Path: "/usr"}}
	text, err := json.Marshal(corev1.Pod{
		TypeMeta:   metav1.TypeMeta{APIVersion: "v1", Kind: "Pod"},
		ObjectMeta: metav1.ObjectMeta{Name: p.name},
		Spec: corev1.PodSpec{
			Containers: []corev1.Container{{
				Name: "greedy", Image: echoImage, Command: []string{"/usr/bin/perl", "-e", p.program},
				VolumeMounts: []corev1.VolumeMount{
					{Name: "usr", MountPath: "/usr", ReadOnly: true},
					{Name: "usr", MountPath: "/lib64", SubPath: "lib64", ReadOnly: true},
					{Name: "usr", MountPath: "/lib", SubPath: "lib", ReadOnly: true},
					{Name: "scratch", MountPath: "/scratch"},
				},
			}},
			Volumes: []corev1.Volume{
				{Name: "usr", VolumeSource: usr},
				{Name: "scratch", VolumeSource: corev1.VolumeSource{EmptyDir: &corev1.EmptyDirVolumeSource{}}},
			},
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// patientShell runs a script on the emulated master, which may be very busy.
func patientShell(t *testing.T, script string, args ...string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 4*time.Minute)
	defer cancel()
	out, err := theLab.Exec(ctx, emulatedMaster, append([]string{"sh", "-c", script}, args...)...)
	if err != nil {
		t.Fatalf("%s: %v\n%s", script, err, out)
	}
	return strings.TrimSpace(string(out))
}
