package sim

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/base64"
	"encoding/pem"
	"fmt"
	"math/big"
	"slices"
	"strings"
	"time"

	"k8s.io/client-go/tools/clientcmd"
	certutil "k8s.io/client-go/util/cert"
	"k8s.io/kubernetes/cmd/kubeadm/app/apis/kubeadm/v1beta4"
	"sigs.k8s.io/yaml"
)

// leaf is a certificate that kubeadm makes.
type leaf struct {
	name string // for `kubeadm certs renew`
	path string // relative to the pki directory, without extension; empty for a kubeconfig
	ca   string
	cn   string // of a kubeconfig's client
	orgs []string
}

// leaves are real certificates: the installer, or the simulation itself, uses them.
var leaves = []leaf{
	{name: "apiserver", path: "/apiserver", ca: "/ca"}, {name: "apiserver-kubelet-client", path: "/apiserver-kubelet-client", ca: "/ca"},
	{name: "apiserver-etcd-client", path: "/apiserver-etcd-client", ca: "/etcd/ca"}, {name: "front-proxy-client", path: "/front-proxy-client", ca: "/front-proxy-ca"},
	{name: "etcd-server", path: "/etcd/server", ca: "/etcd/ca"}, {name: "etcd-peer", path: "/etcd/peer", ca: "/etcd/ca"},
	{name: "etcd-healthcheck-client", path: "/etcd/healthcheck-client", ca: "/etcd/ca"},
	{name: "admin.conf", ca: "/ca", cn: "kubernetes-admin", orgs: []string{"kubeadm:cluster-admins"}},
	{name: "controller-manager.conf", ca: "/ca", cn: "system:kube-controller-manager"}, {name: "scheduler.conf", ca: "/ca", cn: "system:kube-scheduler"},
}

func (l leaf) file() string {
	if l.path == "" {
		return "/etc/kubernetes/" + l.name
	}
	return pkiDir + l.path + ".crt"
}

// kubeletClient is the kubelet's client certificate. On a real host it is a symlink to the
// newest one.
const kubeletClient = "/var/lib/kubelet/pki/kubelet-client-current.pem"

// kubeletServer is the kubelet's serving certificate and key, without their endings.
const kubeletServer = "/var/lib/kubelet/pki/kubelet"

// lifetime is the validity of a new certificate.
const lifetime = 365 * 24 * time.Hour

// write issues a leaf certificate and stores it.
func (h *Host) write(l leaf, end time.Time) {
	cn := l.cn
	if cn == "" {
		cn = h.name
	}
	var names []string
	if l.name == "apiserver" {
		names = h.apiNames()
	}
	cert, key := h.issueFor(names, end, pkiDir+l.ca, cn, l.orgs...)
	if l.path == "" {
		h.Put(l.file(), 0o600, h.kubeconfig(cert, key))
		return
	}
	h.Put(l.file(), 0o644, cert)
	h.Put(pkiDir+l.path+".key", 0o600, key)
}

// nameAPI simulates `kubeadm init phase certs apiserver`. It issues a missing certificate for
// the names in the configuration.
func (h *Host) nameAPI(config string) error {
	var of v1beta4.ClusterConfiguration
	if err := yaml.Unmarshal([]byte(h.document(config, "ClusterConfiguration")), &of); err != nil {
		return err
	}
	cert, key := h.issueFor(namesIn(of), time.Now().Add(lifetime), pkiDir+"/ca", h.name)
	h.Put(pkiDir+"/apiserver.crt", 0o644, cert)
	h.Put(pkiDir+"/apiserver.key", 0o600, key)
	return nil
}

// Renew simulates `kubeadm certs renew` for one existing certificate.
func (h *Host) Renew(name string) error {
	i := slices.IndexFunc(leaves, func(l leaf) bool { return l.name == name })
	if i < 0 {
		h.w.t.Errorf("sim: %s: kubeadm knows no certificate %s", h.name, name)
		return nil
	}
	if len(h.Files[leaves[i].file()].Content) == 0 {
		return h.failure([]string{"kubeadm", "certs", "renew", name}, 1, "failed to load existing certificate")
	}
	h.write(leaves[i], time.Now().Add(lifetime))
	return nil
}

// Reissue simulates `kubeadm init phase` for one certificate or kubeconfig. It keeps an existing one.
func (h *Host) Reissue(name string) error {
	return h.make(func(l leaf) bool { return l.name == name })
}

// Expire reissues a master's certificates so that they expire at end. It takes kubeadm's names.
// Without names it reissues all, including the kubelet's.
func (h *Host) Expire(end time.Time, names ...string) {
	h.w.mu.Lock()
	defer h.w.mu.Unlock()
	for _, l := range leaves {
		if len(names) == 0 || slices.Contains(names, l.name) {
			h.write(l, end)
		}
	}
	if len(names) == 0 || slices.Contains(names, "kubelet") {
		h.enrolKubelet(end)
	}
	if slices.Contains(names, "kubelet-server") {
		h.selfSign(end)
	}
	h.podsRead = h.sums("/etc/kubernetes") // the pods already use these certificates
}

// enrolKubelet gives a kubelet its client certificate, with the CA of any master.
func (h *Host) enrolKubelet(end time.Time) {
	for _, m := range h.w.sorted() {
		if _, ok := m.Files[pkiDir+"/ca.key"]; ok {
			cert, key := m.issueUntil(end, pkiDir+"/ca", "system:node:"+h.name, "system:nodes")
			h.Put(kubeletClient, 0o600, cert+key)
			return
		}
	}
}

func (h *Host) selfSign(end time.Time) {
	cert, key := selfSigned(h.name, end)
	h.Put(kubeletServer+".crt", 0o644, cert)
	h.Put(kubeletServer+".key", 0o600, key)
}

// selfSigned returns the serving certificate of a kubelet or a controller, signed by a throwaway CA.
func selfSigned(name string, end time.Time) (cert, key string) {
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		panic(err)
	}
	template := &x509.Certificate{
		SerialNumber: big.NewInt(time.Now().UnixNano()), Subject: pkix.Name{CommonName: name + "@1"},
		NotBefore: end.Add(-lifetime), NotAfter: end, DNSNames: []string{name},
	}
	ca := &x509.Certificate{Subject: pkix.Name{CommonName: name + "-ca@1"}}
	der, err := x509.CreateCertificate(rand.Reader, template, ca, private.Public(), private)
	if err != nil {
		panic(err)
	}
	return encoded(der, private)
}

// AdoptKubelet installs the staged client certificate, and restarts the kubelet; how is "restart" or "try-restart".
func (h *Host) AdoptKubelet(staged, how string) []func() error {
	return []func() error{
		func() error {
			f, ok := h.Files[staged]
			if !ok {
				return h.failure([]string{"mv", staged}, 1, "no such file")
			}
			h.Put(kubeletClient, 0o600, string(f.Content))
			delete(h.Files, staged)
			return nil
		},
		func() error {
			if how == "try-restart" && !h.active("kubelet.service") {
				return nil
			}
			return h.start([]string{"systemctl", how, "kubelet"}, "kubelet.service")
		},
	}
}

// RestartControlPlane stops the kubelet and the static pods, then starts the kubelet. If etcd is
// false, etcd keeps running with the files it read at startup.
func (h *Host) RestartControlPlane(etcd bool) []func() error {
	return []func() error{
		func() error { h.halt("kubelet.service"); return nil },
		func() error { h.apiEnded = true; return nil },
		func() error {
			if etcd {
				h.EndEtcd()
			}
			return nil
		},
		func() error {
			before := h.podsRead
			err := h.start([]string{"systemctl", "start", "kubelet"}, "kubelet.service")
			if !etcd {
				h.podsRead = ofEtcd(before, true) + ofEtcd(h.podsRead, false)
			}
			return err
		},
	}
}

// RestartControllers has the named components read their kubeconfigs again, one after the other.
func (h *Host) RestartControllers(components []string) (acts []func() error) {
	for _, component := range components {
		file := "/etc/kubernetes/" + strings.TrimPrefix(component, "kube-") + ".conf"
		acts = append(acts, func() error {
			others := slices.DeleteFunc(slices.Collect(strings.Lines(h.podsRead)), func(line string) bool { return strings.HasPrefix(line, file+" ") })
			h.podsRead = strings.Join(others, "") + file + " " + h.Files[file].sum() + "\n"
			return nil
		})
	}
	return acts
}

// ofEtcd filters the files that the pods have read: etcd's if own is set, else the others.
func ofEtcd(read string, own bool) string {
	var b strings.Builder
	for line := range strings.Lines(read) {
		if strings.HasPrefix(line, pkiDir+"/etcd/") == own {
			b.WriteString(line)
		}
	}
	return b.String()
}

// valid reports whether the first certificate in a file is valid now. A file without one
// passes.
func (h *Host) valid(path string) bool {
	f := h.Files[path]
	end, known := h.w.ends[f.contentKey()]
	if !known {
		end = expiryOf(f.Content)
		h.w.ends[f.contentKey()] = end
	}
	return end.IsZero() || time.Now().Before(end)
}

// expiryOf returns the expiry of the first certificate in PEM or a kubeconfig, or the zero time.
func expiryOf(content []byte) time.Time {
	block, _ := pem.Decode(content)
	if block == nil {
		config, err := clientcmd.Load(content)
		if err != nil {
			return time.Time{}
		}
		for _, user := range config.AuthInfos {
			block, _ = pem.Decode(user.ClientCertificateData)
		}
	}
	if block != nil {
		if c, err := x509.ParseCertificate(block.Bytes); err == nil {
			return c.NotAfter
		}
	}
	return time.Time{}
}

// prolongs reports whether a certificate differs from its predecessor only by lasting longer, or
// by its names. Nothing is lost by that.
func prolongs(was, now []byte) bool {
	before, _ := certutil.ParseCertsPEM(was)
	after, _ := certutil.ParseCertsPEM(now)
	if len(before) == 0 || len(before) != len(after) {
		return len(before) > 0 && bytes.HasPrefix(now, was) // or only by a longer chain
	}
	a, b := before[0], after[0]
	identity := func(c *x509.Certificate) string {
		return fmt.Sprint(c.RawSubjectPublicKeyInfo, c.RawSubject, c.RawIssuer, c.DNSNames, c.IPAddresses, c.ExtKeyUsage)
	}
	renamed := bytes.Equal(a.RawSubjectPublicKeyInfo, b.RawSubjectPublicKeyInfo) && bytes.Equal(a.RawIssuer, b.RawIssuer) && b.NotAfter.Equal(a.NotAfter)
	return !a.IsCA && (identity(a) == identity(b) && b.NotAfter.After(a.NotAfter) || renamed)
}

// Certificates answers read/certificates.sh, whose arguments are "file=PATH" and
// "process=LABEL NAME ARGUMENT". A file that the pods have not read appears newer than they
// are.
func (h *Host) Certificates(args []string) []byte {
	const began = 1_700_000_000
	var b strings.Builder
	for _, arg := range args {
		kind, value, _ := strings.Cut(arg, "=")
		f, there := h.Files[value]
		switch {
		case kind == "file" && there:
			written := began - 100
			if !strings.Contains(h.podsRead, value+" "+f.sum()+"\n") {
				written = began + 100
			}
			fmt.Fprintf(&b, "file=%d %s\n%s", written, value, certificatesIn(string(f.Content)))
		case kind == "process":
			label, _, _ := strings.Cut(value, " ")
			if _, manifest := h.Files["/etc/kubernetes/manifests/"+label+".yaml"]; manifest && h.active("kubelet.service") {
				fmt.Fprintf(&b, "process=%d %s\n", began, label)
			}
		}
	}
	return []byte(b.String())
}

// kubeconfig returns a kubeconfig with an embedded client certificate.
func (h *Host) kubeconfig(cert, key string) string {
	encode := func(s string) string { return base64.StdEncoding.EncodeToString([]byte(s)) }
	return fmt.Sprintf(`apiVersion: v1
kind: Config
current-context: c
clusters:
- name: c
  cluster:
    server: https://%s
    certificate-authority-data: %s
users:
- name: u
  user:
    client-certificate-data: %s
    client-key-data: %s
contexts:
- name: c
  context: {cluster: c, user: u}
`, h.endpoint(), encode(string(h.Files[pkiDir+"/ca.crt"].Content)), encode(cert), encode(key))
}

// kubeletsKubeconfig refers to the certificate that the kubelet rotates.
func (h *Host) kubeletsKubeconfig() string {
	return strings.NewReplacer("client-certificate-data: ", "client-certificate: "+kubeletClient, "client-key-data: ", "client-key: "+kubeletClient).Replace(h.kubeconfig("", ""))
}

// WholeKeys answers certs/whole_keys.sh.
func (h *Host) WholeKeys(files []string) (out []byte, _ error) {
	for _, name := range files {
		if block, _ := pem.Decode(h.Files[name].Content); block != nil && strings.HasSuffix(block.Type, "KEY") {
			out = fmt.Appendln(out, name)
		}
	}
	return out, nil
}
