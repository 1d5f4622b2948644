//go:build e2e

package settings

import (
	"cmp"
	"context"
	"crypto/tls"
	"flag"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"

	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/templates/kubeadm"
)

var long = flag.Bool("long", false, "try every setting with every release")

// TestMain runs the tests again in namespaces of their own. There the only network is a
// loopback, and no mount or process outlives them.
func TestMain(m *testing.M) {
	const inside = "HA_INSTALL_TEST_ISOLATED"
	if os.Getenv(inside) != "" {
		os.Exit(m.Run())
	}
	script := `ip link set lo up && ip address add ` + address + ` dev lo && ip address add 198.51.100.100 dev lo && exec "$@"`
	cmd := exec.Command("unshare", append([]string{"--net", "--mount", "--pid", "--kill-child", "sh", "-c", script, "sh"}, os.Args...)...)
	cmd.Env, cmd.Stdout, cmd.Stderr = append(os.Environ(), inside+"=1"), os.Stdout, os.Stderr
	if err := cmd.Run(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func eachRelease(t *testing.T, test func(*testing.T, *node)) {
	for i, release := range releases {
		if i == 0 || *long {
			t.Run(release, func(t *testing.T) { test(t, newNode(t, release)) })
		}
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// node is a directory that the real kubeadm takes for a control plane node.
type node struct{ release, root string }

func newNode(t *testing.T, release string) *node {
	n := &node{release, t.TempDir()}
	must(t, os.CopyFS(n.root, os.DirFS("testdata")))
	bind(t, n.binary(t, "kubeadm"), n.root+"/kubeadm", true)
	n.configure(t, setup{})
	n.kubeadm(t, "certs all")
	n.kubeadm(t, "kubeconfig all")
	n.kubeadm(t, "etcd local")
	return n
}

// binary finds a program that `make bundle` has built.
func (n *node) binary(t *testing.T, name string) string {
	dir := "kubernetes-" + n.release + "-*"
	if name == etcd.name {
		_, tag, _ := strings.Cut(n.pod(t, name).Spec.Containers[0].Image, ":")
		dir = "etcd-v" + strings.TrimSuffix(tag, "-0") + "-*"
	}
	cache := cmp.Or(os.Getenv("HA_INSTALL_CACHE"), os.Getenv("HOME")+"/.cache/ha-install")
	found, _ := filepath.Glob(filepath.Join(cache, "bin", dir, name))
	if len(found) == 0 {
		t.Fatalf("no %s of %s in %s; run make bundle", name, n.release, cache)
	}
	return found[0]
}

// put replaces a file by a rename, as an upload does.
func (n *node) put(t *testing.T, f templates.File) {
	path := n.root + f.Path
	must(t, os.MkdirAll(filepath.Dir(path), 0o755))
	must(t, os.WriteFile(path+".part", f.Content, 0o600))
	must(t, os.Rename(path+".part", path))
}

// configure writes the installer's files and documents, whether Check accepts them or not.
func (n *node) configure(t *testing.T, s setup) {
	c := s.parse(t, n.release)
	files, err := templates.HostFiles(c, c.Spec.Hosts[0])
	must(t, err)
	documents, err := kubeadm.InitDocuments(c, c.Spec.Hosts[0], kubeadm.Init{Unpatched: true, EtcdTag: templates.EtcdTag(n.release)})
	must(t, err)
	for _, f := range append(files, templates.EncryptionFile(templates.EncryptionConfig([32]byte{1})), templates.File{Path: "/init.yaml", Content: documents}) {
		n.put(t, f)
	}
}

func chrooted(ctx context.Context, root string, argv ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "/"+argv[0], argv[1:]...)
	cmd.Dir, cmd.Env, cmd.SysProcAttr = "/", []string{}, &syscall.SysProcAttr{Chroot: root}
	return cmd
}

func (n *node) kubeadm(t *testing.T, phase string) {
	if out, err := chrooted(t.Context(), n.root, strings.Fields("kubeadm init phase "+phase+" --config /init.yaml")...).CombinedOutput(); err != nil {
		t.Fatalf("kubeadm %s: %v\n%s", phase, err, out)
	}
}

func bind(t *testing.T, from, to string, readOnly bool) {
	if info, err := os.Stat(from); err == nil && !info.IsDir() {
		must(t, os.MkdirAll(filepath.Dir(to), 0o755))
		must(t, os.WriteFile(to, nil, 0o600))
	} else {
		must(t, os.MkdirAll(from, 0o700))
		must(t, os.MkdirAll(to, 0o755))
	}
	must(t, syscall.Mount(from, to, "", syscall.MS_BIND, ""))
	t.Cleanup(func() { must(t, syscall.Unmount(to, syscall.MNT_DETACH)) })
	if readOnly {
		must(t, syscall.Mount("", to, "", syscall.MS_BIND|syscall.MS_REMOUNT|syscall.MS_RDONLY, ""))
	}
}

func (n *node) pod(t *testing.T, name string) (pod corev1.Pod) {
	manifest, err := os.ReadFile(n.root + kubehost.ManifestDir + "/" + name + ".yaml")
	must(t, err)
	must(t, yaml.Unmarshal(manifest, &pod))
	return pod
}

// process is a static pod that runs until its test ends.
type process struct {
	corev1.Container
	log    string
	exited chan struct{}
	pid    int
}

// start has kubeadm write a static pod, and runs it in a root that holds only its volumes.
func (n *node) start(t *testing.T, of program) *process {
	if of.name == etcd.name {
		must(t, os.RemoveAll(n.root+templates.EtcdDataDir))
		n.kubeadm(t, "etcd local")
	} else {
		n.kubeadm(t, "control-plane all")
	}
	pod, root := n.pod(t, of.name), t.TempDir()
	p := &process{Container: pod.Spec.Containers[0], log: root + "/log", exited: make(chan struct{})}
	bind(t, n.binary(t, of.name), root+"/"+of.name, true)
	for _, v := range pod.Spec.Volumes {
		for _, m := range p.VolumeMounts {
			if m.Name == v.Name {
				bind(t, n.root+v.HostPath.Path, root+m.MountPath, m.ReadOnly)
			}
		}
	}
	log, err := os.Create(p.log)
	must(t, err)
	defer log.Close()
	cmd := chrooted(t.Context(), root, p.Command...)
	cmd.Stdout, cmd.Stderr = log, log
	must(t, cmd.Start())
	p.pid = cmd.Process.Pid
	go func() { _ = cmd.Wait(); close(p.exited) }()
	t.Cleanup(func() { <-p.exited })
	return p
}

// await waits for a fact. Once the process has exited, the error has the end of its log.
func (p *process) await(fact func() error) error {
	for deadline := time.After(3 * time.Minute); ; {
		err := fact()
		if err == nil {
			return nil
		}
		select {
		case <-time.After(200 * time.Millisecond):
			continue
		case <-p.exited:
		case <-deadline:
		}
		log, _ := os.ReadFile(p.log)
		return fmt.Errorf("%s: %w\n%s", p.Name, err, log[max(0, len(log)-6000):])
	}
}

// ready asks the pod's own probe as a kubelet does: anonymously, without verifying TLS.
func (p *process) ready() error {
	get := cmp.Or(p.ReadinessProbe, p.LivenessProbe).HTTPGet
	client := http.Client{Timeout: 10 * time.Second, Transport: &http.Transport{DisableKeepAlives: true, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}}
	var final error
	err := p.await(func() error {
		r, err := client.Get(fmt.Sprintf("%s://%s:%d%s", get.Scheme, get.Host, p.Ports[0].ContainerPort, get.Path))
		if err != nil {
			return err
		}
		r.Body.Close()
		if err = fmt.Errorf("%s: %s", get.Path, r.Status); r.StatusCode == http.StatusUnauthorized {
			final = err
		} else if r.StatusCode != http.StatusOK {
			return err
		}
		return nil
	})
	return cmp.Or(err, final)
}

func (n *node) client(t *testing.T, user string) *kube.Client {
	config, err := os.ReadFile(n.root + templates.KubernetesDir + "/" + user + ".conf")
	must(t, err)
	client, err := kube.NewClient(nil, address+":6443", config, nil)
	must(t, err)
	return client
}

// kubelet runs one until it asks for its container runtime: by then it has validated its
// configuration and set up TLS and authorization. It has no privileges and an empty root,
// so it cannot change this machine.
func (n *node) kubelet(t *testing.T) error {
	const nobody = 65534
	n.kubeadm(t, "kubelet-start")
	root := t.TempDir()
	for _, dir := range []string{templates.KubernetesDir, "/var/lib/kubelet"} {
		must(t, os.CopyFS(root+dir, os.DirFS(n.root+dir)))
	}
	must(t, os.MkdirAll(root+"/sys/fs/cgroup", 0o755))
	must(t, filepath.WalkDir(root, func(path string, _ os.DirEntry, err error) error { return cmp.Or(err, os.Chown(path, nobody, nobody)) }))
	bind(t, n.binary(t, "kubelet"), root+"/kubelet", true)
	cmd := chrooted(t.Context(), root, "kubelet", "--config", kubehost.KubeletConfig, "--kubeconfig", kubehost.KubeletConf, "--hostname-override", "cp-1")
	cmd.SysProcAttr.Credential = &syscall.Credential{Uid: nobody, Gid: nobody}
	out, err := cmd.CombinedOutput()
	if strings.Contains(string(out), "validate CRI v1 runtime API") {
		return nil
	}
	return fmt.Errorf("kubelet: %w\n%s", err, out)
}
