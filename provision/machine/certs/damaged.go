package certs

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"embed"
	"errors"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"sync"

	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/client-go/tools/clientcmd"
	certutil "k8s.io/client-go/util/cert"

	"github.com/ha-install/ha-install/provision/base/shell"
	"github.com/ha-install/ha-install/provision/kube/pki"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/remote/host"
)

//go:embed *.sh
var scripts embed.FS

// Damage lists the credentials of a master that cannot be loaded.
type Damage struct {
	Leaves     []File
	SharedKeys []string
}

// sharedKeys are the same on all masters. The value says whether a component loads the key.
var sharedKeys = map[string]bool{
	kubehost.PKIDir + "/" + pki.CAKey: true, kubehost.PKIDir + "/" + pki.SAKey: true, kubehost.PKIDir + "/" + pki.SAPub: true,
	kubehost.PKIDir + "/" + pki.EtcdCAKey: false, kubehost.PKIDir + "/" + pki.FrontProxyCAKey: false,
}

// IsShared reports whether a file is a key that all masters have in common, so that no renewal replaces it.
func IsShared(file string) bool {
	_, shared := sharedKeys[file]
	return shared
}

// IsLoaded reports whether a component loads one of Damage.SharedKeys.
func IsLoaded(sharedKey string) bool { return sharedKeys[sharedKey] }

var wholeKeysScript = shell.Script(scripts, "certs/whole_keys.sh", nil)

// ReadDamaged reads a master's certificates and kubeconfigs, and asks whether its keys are whole.
func ReadDamaged(ctx context.Context, h host.Reader) (damaged Damage, _ error) {
	files := slices.DeleteFunc(FilesFor(true, false, false), func(f File) bool { return f.Renewal == "" })
	whole, errs := make([]bool, len(files)), make([]error, len(files))
	shared := slices.Sorted(maps.Keys(sharedKeys))
	argv := append([]string{"sh", "-c", wholeKeysScript, "ha-install-keys"}, shared...)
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
			damaged.Leaves = append(damaged.Leaves, f)
		}
	}
	damaged.SharedKeys = slices.DeleteFunc(shared, wholeKeys.Has)
	return damaged, nil
}

func isWhole(ctx context.Context, h host.Reader, file string) (bool, error) {
	content, err := h.ReadFile(ctx, file)
	if errors.Is(err, fs.ErrNotExist) {
		return file == kubehost.SuperAdminConf, nil // only the first master has it, and its owner may remove it
	}
	return HasCertificate(content) || wholeKubeconfig(content), err
}

// HasCertificate reports whether content has a certificate in PEM.
func HasCertificate(content []byte) bool {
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

// Foreign returns the first file whose certificate its CA has not signed, and that CA's file.
func Foreign(files map[string][]byte) (file, ca string) {
	for _, file := range slices.Sorted(maps.Keys(files)) {
		ca := kubehost.PKIDir + "/ca.crt"
		if strings.Contains(file, "etcd") {
			ca = kubehost.PKIDir + "/etcd/ca.crt"
		} else if strings.Contains(file, "front-proxy") {
			ca = kubehost.PKIDir + "/front-proxy-ca.crt"
		}
		chain, _ := certutil.ParseCertsPEM(files[file]) // ReadDamaged finds a file that does not parse
		issuers, _ := certutil.ParseCertsPEM(files[ca])
		signed := func(issuer *x509.Certificate) bool {
			return slices.ContainsFunc(chain, func(c *x509.Certificate) bool { return c.CheckSignatureFrom(issuer) == nil })
		}
		if !strings.HasSuffix(file, "ca.crt") && len(chain) > 0 && len(issuers) > 0 && !slices.ContainsFunc(issuers, signed) {
			return file, ca
		}
	}
	return "", ""
}
