package rotate

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/kube/pki"
	"github.com/ha-install/ha-install/provision/machine/certs"
	"github.com/ha-install/ha-install/provision/machine/hostfiles"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/step/controlplane"
)

const (
	clusterCAFile     = kubehost.PKIDir + "/" + pki.CACert
	apiServerCertFile = kubehost.PKIDir + "/apiserver.crt"
	// BothCAsFile is what the controller manager hands to pods during a rotation. ca.crt cannot
	// hold both CAs, because the controller manager also signs with it.
	BothCAsFile = kubehost.PKIDir + "/both-cas.crt"
	rootCAFlag  = "--root-ca-file="
)

// nodeFiles decides which of a node's files a rotation replaces, and with what.
type nodeFiles struct {
	cas    *pki.Rotation
	host   host.Reader
	master bool
}

func (n nodeFiles) toReplace(ctx context.Context) (all []host.File, err error) {
	for _, f := range certs.FilesFor(n.master, !n.master, false) {
		if slices.Contains(certs.CAs, f) {
			continue
		}
		content, err := n.host.ReadFile(ctx, f.Path)
		if errors.Is(err, fs.ErrNotExist) { // not every node has every file
			continue
		}
		var files []host.File
		if err == nil {
			files, err = n.reissue(ctx, f.Path, content)
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w", f.Path, err)
		}
		all = append(all, files...)
	}
	var trust []host.File
	switch {
	case n.master:
		trust, err = n.podsTrust(ctx)
	case n.cas.Finishing:
		trust, err = n.unlessPresent(ctx, host.File{Path: clusterCAFile, Mode: 0o644, Content: n.cas.Next.CAPEM()})
	}
	return append(all, trust...), err
}

// reissue returns the replacements for one of certs.FilesFor.
func (n nodeFiles) reissue(ctx context.Context, path string, content []byte) ([]host.File, error) {
	switch {
	case strings.HasSuffix(path, ".conf"):
		kubeconfig, err := n.kubeconfig(content)
		return fileIf(path, 0o600, kubeconfig), err
	case strings.HasSuffix(path, ".pem"): // the certificate and its key
		chain, key, err := n.cas.Reissue(content, content, time.Now())
		return fileIf(path, 0o600, append(chain, key...)), err
	case path == certs.KubeletServer: // its key never leaves the host
		chain, _, err := n.cas.Reissue(content, nil, time.Now())
		return fileIf(path, 0o644, chain), err
	}
	keyPath := strings.TrimSuffix(path, ".crt") + ".key"
	key, err := n.host.ReadFile(ctx, keyPath)
	if err != nil {
		return nil, err
	}
	chain, key, err := n.cas.Reissue(content, key, time.Now())
	if n.cas.Finishing && path == apiServerCertFile {
		chain = withoutBridge(n.cas, content, chain)
	}
	return append(fileIf(path, 0o644, chain), fileIf(keyPath, 0o600, key)...), err
}

// withoutBridge returns the reissued chain, or else the present one, without its bridge. It returns
// nil if the present one can stay. With the bridge, a client that pins the old CA would work on, and
// fail at some later renewal.
func withoutBridge(cas *pki.Rotation, present, reissued []byte) []byte {
	if reissued != nil {
		reissued, _ = cas.WithoutBridge(reissued)
		return reissued
	}
	if rest, had := cas.WithoutBridge(present); had {
		return rest
	}
	return nil
}

func fileIf(path string, mode fs.FileMode, content []byte) []host.File {
	if len(content) == 0 {
		return nil
	}
	return []host.File{{Path: path, Mode: mode, Content: content}}
}

// kubeconfig returns content with the rotation's trust and a new certificate, or nil if it has both.
func (n nodeFiles) kubeconfig(content []byte) ([]byte, error) {
	config, err := clientcmd.Load(content)
	if err != nil {
		return nil, errors.New("it is not a kubeconfig") // the parser's error may quote a key
	}
	changed := false
	for _, cluster := range config.Clusters {
		if trust, differs := trustIn(n.cas, cluster.CertificateAuthorityData); differs {
			cluster.CertificateAuthorityData, changed = trust, true
		}
	}
	for _, user := range config.AuthInfos {
		if len(user.ClientCertificateData) == 0 { // a kubelet's is in a file of its own
			continue
		}
		chain, key, err := n.cas.Reissue(user.ClientCertificateData, user.ClientKeyData, time.Now())
		if err != nil {
			return nil, err
		}
		if chain != nil {
			user.ClientCertificateData, user.ClientKeyData, changed = chain, key, true
		}
	}
	if !changed {
		return nil, nil
	}
	return clientcmd.Write(*config)
}

// trustIn returns what a bundle with the old CA must become. Other CAs in it stay.
func trustIn(cas *pki.Rotation, bundle []byte) (trust []byte, differs bool) {
	rest, hadOld := cas.WithoutOld(bundle)
	switch {
	case !hadOld:
		return bundle, false
	case !cas.TrustsNext(rest):
		return slices.Concat(cas.Trust(), rest), true
	case cas.Finishing:
		return rest, true
	}
	return bundle, false
}

// podsTrust points the controller manager at both CAs, or back at ca.crt when finishing.
func (n nodeFiles) podsTrust(ctx context.Context) (files []host.File, err error) {
	wanted := clusterCAFile
	if !n.cas.Finishing {
		wanted = BothCAsFile
		if files, err = n.unlessPresent(ctx, host.File{Path: BothCAsFile, Mode: 0o644, Content: n.cas.Trust()}); err != nil {
			return nil, err
		}
	}
	manifest, err := controlplane.EditManifest(ctx, n.host, certs.ControllerManager, func(pod *corev1.Pod) error {
		command := pod.Spec.Containers[0].Command
		i := slices.IndexFunc(command, func(arg string) bool { return arg == rootCAFlag+clusterCAFile || arg == rootCAFlag+BothCAsFile })
		if i < 0 {
			return &failure.ConflictError{
				What: "the controller manager does not run with " + rootCAFlag + clusterCAFile,
				Why:  "pods get their CA from that flag, and ha-install does not edit a bundle of yours",
				Run:  "remove root-ca-file from spec.kubeadm, then ha-install upgrade INVENTORY",
			}
		}
		command[i] = rootCAFlag + wanted
		return nil
	})
	return append(files, manifest...), err
}

func (n nodeFiles) unlessPresent(ctx context.Context, f host.File) ([]host.File, error) {
	differing, err := hostfiles.Differing(ctx, n.host, []host.File{f})
	if len(differing) == 0 {
		return nil, err
	}
	return []host.File{f}, err
}

// explainFile shows no content: it has keys, or differs between two plans.
func explainFile(f host.File) phase.Change {
	if bytes.Contains(f.Content, []byte(rootCAFlag)) {
		return phase.Change{Kind: phase.ChangeFile, Name: f.Path, Text: "another " + strings.TrimSuffix(rootCAFlag, "=")}
	}
	return phase.Change{Kind: phase.ChangeCertificate, Name: f.Path, Text: "for the new CA", Withheld: phase.WithheldSecret}
}
