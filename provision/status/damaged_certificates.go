package status

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"sync"

	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/client-go/tools/clientcmd"
	certutil "k8s.io/client-go/util/cert"

	"github.com/ha-install/ha-install/provision/certs"
	"github.com/ha-install/ha-install/provision/host"
	"github.com/ha-install/ha-install/provision/internal/advice"
	"github.com/ha-install/ha-install/provision/internal/diagnose"
	"github.com/ha-install/ha-install/provision/kubehost"
	"github.com/ha-install/ha-install/provision/pki"
	"github.com/ha-install/ha-install/provision/quorum"
)

// DamagedCertificates returns a master's certificates and kubeconfigs that are missing, empty or cut
// short, as a full disk leaves them, or that lack their key. It leaves out the CAs and the kubelet's.
func DamagedCertificates(ctx context.Context, h host.Reader) ([]certs.File, error) {
	damaged, err := readDamagedFiles(ctx, h)
	return damaged.leaves, err
}

// damagedFiles are the credentials of a master that cannot be loaded.
type damagedFiles struct {
	leaves     []certs.File
	sharedKeys []string
}

// sharedKeys are the same on all masters. The value says whether a component loads the key.
var sharedKeys = map[string]bool{
	kubehost.PKIDir + "/" + pki.CAKey: true, kubehost.PKIDir + "/" + pki.SAKey: true, kubehost.PKIDir + "/" + pki.SAPub: true,
	kubehost.PKIDir + "/" + pki.EtcdCAKey: false, kubehost.PKIDir + "/" + pki.FrontProxyCAKey: false,
}

// WholeKeysScript prints the names of those files that hold a key up to its last line, so that the
// keys need not leave the host. grep exits with 2 if a file is missing.
const WholeKeysScript = `grep -l -s -e '^-----END .*KEY-----' -- "$@" || [ $? -le 2 ]`

func readDamagedFiles(ctx context.Context, h host.Reader) (damaged damagedFiles, _ error) {
	files := slices.DeleteFunc(certs.FilesFor(true, false, false), func(f certs.File) bool { return f.Renewal == "" })
	whole, errs := make([]bool, len(files)), make([]error, len(files))
	shared := slices.Sorted(maps.Keys(sharedKeys))
	argv := append([]string{"sh", "-c", WholeKeysScript, "ha-install-keys"}, shared...)
	var reads sync.WaitGroup
	for i, f := range files {
		reads.Go(func() { whole[i], errs[i] = isWhole(ctx, h, f.Path) })
		if f.Key() != "" {
			argv = append(argv, f.Key())
		}
	}
	out, err := h.Query(ctx, argv...)
	reads.Wait()
	if err = cmp.Or(err, cmp.Or(errs...)); err != nil {
		return damaged, err
	}
	wholeKeys := sets.New(strings.Fields(string(out))...)
	for i, f := range files {
		if !whole[i] || f.Key() != "" && !wholeKeys.Has(f.Key()) {
			damaged.leaves = append(damaged.leaves, f)
		}
	}
	damaged.sharedKeys = slices.DeleteFunc(shared, wholeKeys.Has)
	return damaged, nil
}

func isWhole(ctx context.Context, h host.Reader, file string) (bool, error) {
	content, err := h.ReadFile(ctx, file)
	if errors.Is(err, fs.ErrNotExist) {
		return file == kubehost.SuperAdminConf, nil // only the first master has it, and its owner may remove it
	}
	return hasCertificate(content) || wholeKubeconfig(content), err
}

func hasCertificate(content []byte) bool {
	_, err := certutil.ParseCertsPEM(content)
	return err == nil
}

// wholeKubeconfig accepts any way to authenticate, but an embedded certificate must have its key.
func wholeKubeconfig(content []byte) bool {
	config, err := clientcmd.Load(content)
	if err != nil || len(config.AuthInfos) == 0 {
		return false
	}
	for _, user := range config.AuthInfos {
		if len(user.ClientCertificateData) == 0 || user.ClientKey != "" {
			continue
		}
		if _, err := tls.X509KeyPair(user.ClientCertificateData, user.ClientKeyData); err != nil {
			return false
		}
	}
	return true
}

// damage is a file of credentials that cannot be loaded. A component that runs does not show that
// until it restarts.
type damage struct {
	file   string
	text   string
	needed bool // by a component, rather than by people
}

// list adds the CAs that the master lacks. It is empty for a master without any CA, which has
// yet to join or has lost all its files: other causes name that.
func (d damagedFiles) list(hasCA func(file string) bool) (all []damage) {
	const broken = " is missing or damaged"
	for _, ca := range certs.CAs {
		if !hasCA(ca.Path) {
			all = append(all, damage{ca.Path, ca.Path + broken, true})
		}
	}
	if len(all) == len(certs.CAs) {
		return nil
	}
	for _, key := range d.sharedKeys {
		all = append(all, damage{key, key + broken, sharedKeys[key]})
	}
	for _, f := range d.leaves {
		all = append(all, damage{f.Path, f.Path + " or its key" + broken, f.Process != ""})
	}
	return all
}

func (d damage) renewable() bool {
	_, shared := sharedKeys[d.file]
	return !shared && renewable(d.file)
}

func (d damage) withRemedy() string {
	if d.renewable() {
		return d.text + ": run " + renewCommand.String()
	}
	return d.text + ": copy it from another control plane node"
}

func (c *evaluation) damageOn(h HostStatus) (all []damage) {
	if m, _ := c.st.member(h.Name); m.Role == quorum.Voter {
		all = h.damaged.list(func(file string) bool { return hasCertificate(h.pem[file]) })
	}
	if content, there := h.pem[certs.KubeletClient]; there && !hasCertificate(content) {
		all = append(all, damage{certs.KubeletClient, certs.KubeletClient + " is damaged", true})
	}
	for _, file := range h.damagedForKubelet {
		all = append(all, damage{file, file + " is damaged", true})
	}
	return all
}

func (c *evaluation) damagedCertificates(h HostStatus) {
	for _, d := range c.damageOn(h) {
		if d.needed {
			c.problem("%s: %s, so the host would not work after a restart", h.Name, d.text)
		} else {
			c.warn("%s: %s", h.Name, d.withRemedy())
		}
	}
}

func (d hostDiagnosis) damageCauses() (all []Cause) {
	for _, found := range d.damageOn(d.h) {
		cause := d.cause(string(diagnose.BadCertificateFile), found.text)
		switch {
		case !found.needed && !d.hidesHealth(found.file):
		case found.file == certs.KubeletServer:
			all = append(all, cause.fixedBy(advice.New(certs.NewKubeletServer)).onHost().
				advising(advice.Say("The kubelet then makes a new one, and ").Run(applyCommand).Say(" signs it.")))
		case found.renewable():
			all = append(all, cause.fixedBy(renewCommand))
		default:
			all = append(all, cause.shownBy(advice.New("ls -lR %s", kubehost.PKIDir), "Copy that file from a healthy control plane node.").onHost())
		}
	}
	return all
}

// hidesHealth reports whether a check has failed that authenticates with the file.
func (d hostDiagnosis) hidesHealth(file string) bool {
	return file == kubehost.AdminConf && d.h.APIServer != OK || file == etcdClientCertificate && d.st.Quorum.State == quorum.Unknown
}
