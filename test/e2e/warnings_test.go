//go:build e2e

package e2e

import (
	"context"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"k8s.io/client-go/tools/clientcmd"
	"k8s.io/client-go/util/keyutil"

	"github.com/ha-install/ha-install/test/lab/fault"
)

// aStalledDisk outlasts the leases of the scheduler and the controller manager.
func aStalledDisk(t *testing.T) {
	const stall = 30 * time.Second
	path := writeInventory(t, nil, nil)
	awaitVerdict(t, path, time.Minute, "PASS before the fault", passes)
	if r := ha(t, "status", path); strings.Contains(r.stdout, " restarted ") {
		t.Errorf("the install's own restarts are no alarm:\n%s", r.stdout)
	}
	undo := injectAll(t, masters, func(ctx context.Context, host string) (fault.Undo, error) {
		return inject.SlowDisk(ctx, host, "etcd", stall)
	})
	time.Sleep(stall)
	undo()
	named := regexp.MustCompile(`kube-scheduler restarted \S+ ago: it lost its lease, while etcd's disk stalled for \d+s on cp-`)
	awaitVerdict(t, path, 2*time.Minute, "PASS with the restart and its reason", func(r result) bool { return passes(r) && named.MatchString(r.stdout) })
}

func swapAtTheNextBoot(t *testing.T) {
	path := writeInventory(t, nil, func(d document) { // the lab's own inventory allows swap
		delete(d.spec()["kubeadm"].(map[string]any)["kubeletConfiguration"].(map[string]any), "failSwapOn")
	})
	shell(t, "w-1", "echo '/swap.img none swap sw 0 0' >>/etc/fstab")
	t.Cleanup(func() { shell(t, "w-1", `sed -i '/^.swap.img /d' /etc/fstab; systemctl unmask swap.target`) })
	printed := regexp.MustCompile(`w-1: swap comes on at the next boot .*as root: (.*)`)
	if r := ha(t, "status", writeInventory(t, nil, nil)); printed.MatchString(r.stdout) {
		t.Errorf("status warns of swap that the inventory allows:\n%s", r.stdout)
	}
	r := ha(t, "status", path)
	m := printed.FindStringSubmatch(r.stdout)
	if m == nil {
		t.Fatalf("status does not warn:\n%s", r.stdout)
	}
	if r := ha(t, "reboot", "--yes", path, "w-1"); r.code == 0 || !printed.MatchString(r.stdout+r.stderr) {
		t.Errorf("reboot does not refuse:\n%s", r.tail())
	}
	shell(t, "w-1", m[1])
	awaitVerdict(t, path, time.Minute, "PASS without the warning", func(r result) bool { return passes(r) && !printed.MatchString(r.stdout) })
}

func anExpiredKubeconfig(t *testing.T) {
	path, file := writeInventory(t, nil, nil), filepath.Join(t.TempDir(), "config")
	t.Setenv("KUBECONFIG", file)
	if r := ha(t, "kubeconfig", path); !strings.Contains(r.stdout, "its certificate expires at 20") {
		t.Fatalf("no date:\n%s", r.tail())
	}
	backdate(t, file)
	const warning = "in your kubeconfig expired at"
	if r := ha(t, "status", path); !strings.Contains(r.stdout, warning) {
		t.Fatalf("status does not warn:\n%s", r.stdout)
	}
	ha(t, "kubeconfig", path).want(t, 0)
	awaitVerdict(t, path, time.Minute, "PASS without the warning", func(r result) bool { return passes(r) && !strings.Contains(r.stdout, warning) })
}

// backdate gives the current user of a kubeconfig a certificate that has expired. Its own key signs it.
func backdate(t *testing.T, file string) {
	config, err := clientcmd.LoadFromFile(file)
	if err != nil {
		t.Fatal(err)
	}
	user := config.AuthInfos[config.Contexts[config.CurrentContext].AuthInfo]
	block, _ := pem.Decode(user.ClientCertificateData)
	c, err := x509.ParseCertificate(block.Bytes)
	key, unparsed := keyutil.ParsePrivateKeyPEM(user.ClientKeyData)
	if err = errors.Join(err, unparsed); err != nil {
		t.Fatal(err)
	}
	c.NotBefore, c.NotAfter, c.SignatureAlgorithm = time.Now().AddDate(-1, 0, 0), time.Now().Add(-time.Hour), x509.UnknownSignatureAlgorithm
	if block.Bytes, err = x509.CreateCertificate(rand.Reader, c, c, c.PublicKey, key); err != nil {
		t.Fatal(err)
	}
	user.ClientCertificateData = pem.EncodeToMemory(block)
	if err := clientcmd.WriteToFile(*config, file); err != nil {
		t.Fatal(err)
	}
}
