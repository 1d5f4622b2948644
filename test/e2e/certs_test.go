//go:build e2e

package e2e

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"math/big"
	"strings"
	"testing"
	"time"

	"k8s.io/client-go/tools/clientcmd"
	"k8s.io/client-go/util/keyutil"
)

// certificate is a row of `certs check -o json`.
type certificate struct {
	host    string
	File    string
	Subject string
	Serial  string
	State   string
	Restart string
	Renewal string
	Served  *struct {
		Serial string
		Same   bool
	}
}

// certificatesOf returns all rows of `certs check` and checks its exit code.
func certificatesOf(t *testing.T, path string, code int) []certificate {
	t.Helper()
	r := ha(t, "certs", "check", "-o", "json", path)
	r.want(t, code)
	var all struct {
		Hosts []struct {
			Name         string
			Certificates []certificate
		}
	}
	if err := json.Unmarshal([]byte(r.stdout), &all); err != nil {
		t.Fatalf("%v\n%s", err, r.tail())
	}
	var rows []certificate
	for _, h := range all.Hosts {
		for _, c := range h.Certificates {
			c.host = h.Name
			rows = append(rows, c)
		}
	}
	return rows
}

// wantInUse checks that every process uses its current certificate files and that none is due.
func wantInUse(t *testing.T, path string) {
	t.Helper()
	rows := certificatesOf(t, path, 0)
	if len(rows) < 50 {
		t.Errorf("%d certificates", len(rows))
	}
	served, workers := 0, 1
	for _, c := range rows {
		if c.host == "w-2" {
			workers = 2
		}
		if c.Restart != "" || c.Served != nil && !c.Served.Same {
			t.Errorf("%s: %s: restart %q, served %+v", c.host, c.File, c.Restart, c.Served)
		}
		if c.Served != nil {
			served++
		}
	}
	if served != 3*4+workers { // etcd twice, the API server and the kubelet of each master, and each worker's
		t.Errorf("%d certificates are served", served)
	}
}

// put writes a file of a host.
func put(t *testing.T, host, file string, content []byte) {
	t.Helper()
	shell(t, host, fmt.Sprintf("umask 077; echo %s | base64 -d >%s", base64.StdEncoding.EncodeToString(content), file))
}

// resigned returns a copy of the certificate in text, with a new key, that expires at end.
func resigned(t *testing.T, host, ca string, text []byte, end time.Time) (cert, key []byte) {
	t.Helper()
	own, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	keyDER, err := x509.MarshalECPrivateKey(own)
	if err != nil {
		t.Fatal(err)
	}
	return resignedFor(t, host, ca, text, end, own.Public()), pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: keyDER})
}

// resignedFor is resigned for a given key. With nil, the certificate keeps its own.
func resignedFor(t *testing.T, host, ca string, text []byte, end time.Time, public crypto.PublicKey) []byte {
	t.Helper()
	parse := func(text []byte) *x509.Certificate {
		block, _ := pem.Decode(text)
		if block == nil {
			t.Fatalf("%s: no certificate", host)
		}
		c, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			t.Fatal(err)
		}
		return c
	}
	authority := parse([]byte(shell(t, host, "cat /etc/kubernetes/pki/"+ca+".crt")))
	signer, err := keyutil.ParsePrivateKeyPEM([]byte(shell(t, host, "cat /etc/kubernetes/pki/"+ca+".key")))
	if err != nil {
		t.Fatal(err)
	}
	c := parse(text)
	if c.SerialNumber, err = rand.Int(rand.Reader, big.NewInt(1<<62)); err != nil {
		t.Fatal(err)
	}
	c.NotAfter = end
	if public == nil {
		public = c.PublicKey
	}
	der, err := x509.CreateCertificate(rand.Reader, c, authority, public, signer)
	if err != nil {
		t.Fatal(err)
	}
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
}

// expire sets the expiry of a master's certificate. The name is one that `kubeadm certs renew`
// accepts, or "kubelet".
func expire(t *testing.T, host, name string, end time.Time) {
	t.Helper()
	const kubelet = "/var/lib/kubelet/pki/kubelet-client-current.pem"
	switch {
	case name == "kubelet":
		cert, key := resigned(t, "cp-1", "ca", []byte(shell(t, host, "cat "+kubelet)), end)
		put(t, host, kubelet, append(cert, key...)) // through the link
	case strings.HasSuffix(name, ".conf"):
		file := "/etc/kubernetes/" + name
		config, err := clientcmd.Load([]byte(shell(t, host, "cat "+file)))
		if err != nil {
			t.Fatal(err)
		}
		for _, user := range config.AuthInfos {
			user.ClientCertificateData, user.ClientKeyData = resigned(t, host, "ca", user.ClientCertificateData, end)
		}
		text, err := clientcmd.Write(*config)
		if err != nil {
			t.Fatal(err)
		}
		put(t, host, file, text)
	default:
		file, ca := strings.Replace(name, "etcd-", "etcd/", 1), "ca"
		switch {
		case strings.HasPrefix(name, "etcd-"):
			ca = "etcd/ca"
		case name == "apiserver-etcd-client":
			file, ca = name, "etcd/ca"
		case name == "front-proxy-client":
			ca = "front-proxy-ca"
		}
		cert, key := resigned(t, host, ca, []byte(shell(t, host, "cat /etc/kubernetes/pki/"+file+".crt")), end)
		put(t, host, "/etc/kubernetes/pki/"+file+".crt", cert)
		put(t, host, "/etc/kubernetes/pki/"+file+".key", key)
	}
}

// startAnew kills a node's control plane components. The kubelet restarts them with the
// current files.
const startAnew = `systemctl stop kubelet
for p in /proc/[0-9]*; do
	case "$(cat $p/comm 2>/dev/null)" in kube-apiserver|kube-controller|kube-scheduler|etcd) kill -KILL "${p#/proc/}" ;; esac
done
systemctl start kubelet --no-block`

// expiring checks all certificates and renews one without disturbing clients. It then renews
// all masters' expired certificates while the API and quorum are down.
func expiring(t *testing.T) {
	path := writeInventory(t, nil, nil)
	awaitFaultless(t, path, 3*time.Minute)
	t.Run("check", func(t *testing.T) { wantInUse(t, path) })
	t.Run("one is due", func(t *testing.T) { renewOne(t, path) })
	t.Run("fault 18: all have expired", func(t *testing.T) { renewExpired(t, path) })
}

func renewOne(t *testing.T, path string) {
	ids, kubeconfig := memberIDs(t, masters), kubeconfigOf(t, path)
	expire(t, "cp-2", "etcd-peer", time.Now().Add(24*time.Hour))
	// A kubelet signs its serving certificate with a throwaway CA named like this.
	shell(t, "w-1", `cd /var/lib/kubelet/pki && openssl req -x509 -newkey rsa:2048 -nodes -days 1 -subj /CN=w-1-ca@1 -addext subjectAltName=DNS:w-1 \
		-keyout kubelet.key -out kubelet.crt 2>/dev/null`)
	before := certificatesOf(t, path, 17)
	ps := startProbes(t, kubeconfig, asTheyAre)
	r := ha(t, "certs", "renew", "--yes", "-o", "json", path)
	r.want(t, 0)
	ps.unnoticed(t, "certs renew of one master")
	t.Logf("one certificate renewed, and its master restarted: %s", r.took.Round(100*time.Millisecond))
	after := certificatesOf(t, path, 0)
	for i, was := range before {
		if changed, due := after[i].Serial != was.Serial, was.State != "ok"; changed != due {
			t.Errorf("%s: %s: renewed %t, it was %s", was.host, was.File, changed, was.State)
		}
	}
	wantInUse(t, path)
	if n := ha(t, "certs", "renew", "--yes", "-o", "json", path).changed(t); n != 0 {
		t.Errorf("the second run changed %d steps", n)
	}
	if now := memberIDs(t, masters); now != ids {
		t.Errorf("members before:\n%s\nafter:\n%s", ids, now)
	}
}

func renewExpired(t *testing.T, path string) {
	kubectl(t, "create", "configmap", "kept-over-expiry", "-n", "default", "--from-literal", "a=b")
	ids, rows := memberIDs(t, masters), certificatesOf(t, path, 0)
	before := leavesOf(t, masters)
	end := time.Now().Add(-time.Minute)
	want := 0
	for _, c := range rows {
		renewal := c.Renewal
		if strings.HasSuffix(c.File, "/kubelet-client-current.pem") && c.host != "w-1" {
			renewal = "kubelet"
		}
		if renewal != "" {
			expire(t, c.host, renewal, end)
			want++
		}
	}
	if least := 3 * (10 + 1); want < least { // only the first master has super-admin.conf, unless it was replaced
		t.Errorf("%d certificates can be renewed, want %d", want, least)
	}
	for _, host := range masters {
		shell(t, host, startAnew)
	}
	s, _ := statusOf(t, path)
	if s.State == "PASS" || s.State == "DEGRADED" {
		t.Fatalf("with all certificates expired the cluster is %s", s.State)
	}
	expired := 0
	for _, c := range certificatesOf(t, path, 17) {
		if c.State == "expired" {
			expired++
		}
	}
	if expired != want {
		t.Errorf("%d certificates have expired, want %d", expired, want)
	}
	r := ha(t, "certs", "renew", "--yes", "-o", "json", path)
	r.want(t, 0)
	t.Logf("all certificates of three masters renewed, with the API down: %s", r.took.Round(100*time.Millisecond))
	for _, span := range spansOf(t, r) {
		if span.took() > time.Second {
			t.Logf("%-24s %-6s %s", span.phase, span.host, span.took().Round(100*time.Millisecond))
		}
	}
	awaitFaultless(t, path, 2*time.Minute)
	wantInUse(t, path)
	wantRenewed(t, before)
	if got := kubectl(t, "get", "configmap", "kept-over-expiry", "-n", "default", "-o", "jsonpath={.data.a}"); got != "b" {
		t.Errorf("the value written before the expiry is now %q", got)
	}
	kubectl(t, "delete", "configmap", "kept-over-expiry", "-n", "default")
	if now := memberIDs(t, masters); now != ids {
		t.Errorf("members before:\n%s\nafter:\n%s", ids, now)
	}
	if n := ha(t, "certs", "renew", "--yes", "-o", "json", path).changed(t); n != 0 {
		t.Errorf("the second run changed %d steps", n)
	}
	if n := ha(t, "apply", "-o", "json", path).changed(t); n != 0 {
		t.Errorf("apply afterwards changed %d steps", n)
	}
}
