package provision

import (
	"context"
	"errors"
	"fmt"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/host"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/templates/kubeadm"
)

const (
	etcdManifest = kube.ManifestDir + "/etcd.yaml"
	etcdMember   = kube.EtcdDir + "/member"

	apiServerManifest = kube.ManifestDir + "/kube-apiserver.yaml"
)

// initialise runs kubeadm init on the first master. kubeadm reuses existing certificates,
// kubeconfigs and a running etcd. An interrupted init is therefore rerun, ignoring the
// preflight errors about its own files and ports.
func (a *apply) initialise() phase.Phase {
	ih := a.first
	return phase.Phase{
		Name: "init", Host: ih.Name,
		Done: func(ctx context.Context) (bool, error) { return a.initialised(ctx) },
		Do: func(ctx context.Context) error {
			h, err := a.host(ih.Name)
			if err != nil {
				return err
			}
			if a.exists {
				if err := a.onlyMember(ctx, ih); err != nil {
					return err
				}
			}
			if err := a.dropOutdated(ctx, ih, kubeadm.Init{}); err != nil {
				return err
			}
			documents, err := a.documents(ih, kubeadm.Init{})
			if err != nil {
				return err
			}
			if _, err := h.Upload(ctx, host.File{Path: kube.InitConfig, Mode: 0o600, Content: documents}); err != nil {
				return err
			}
			args := []string{"--config", kube.InitConfig, "--skip-token-print", "--skip-certificate-key-print"}
			// Read again: an earlier attempt in this run may have started etcd.
			facts, err := readFacts(ctx, h)
			if err != nil {
				return err
			}
			// etcd's directory may be a mount point, which is not empty even without a member.
			ignores := append([]string{"DirAvailable--var-lib-etcd"}, a.Cluster.Spec.Preflight.IgnoreErrors...)
			if facts.etcd {
				ignores = append(ignores, resumeIgnores()...)
			}
			args = append(args, "--ignore-preflight-errors", strings.Join(ignores, ","))
			return a.withBalancer(ctx, kube.Kubeadm(ctx, h, "init", sayIn(ctx), args...))
		},
		Gate:        []phase.Check{a.quorumWithin("init "+ih.Name, a.first), a.columnRuns(ih)},
		GateTimeout: joinGate,
		ForAll:      true,
		Explain:     a.explainInit,
	}
}

// resumeIgnores lists the kubeadm preflight errors that an interrupted init causes.
func resumeIgnores() []string {
	ignores := []string{"Port-6443", "Port-10259", "Port-10257", "Port-10250", "Port-2379", "Port-2380"}
	for _, component := range kube.Components {
		ignores = append(ignores, "FileAvailable--etc-kubernetes-manifests-"+component+".yaml")
	}
	return ignores
}

// initialised reports whether kubeadm init has finished on any master. It checks for the
// addons, which kubeadm creates last.
func (a *apply) initialised(ctx context.Context) (bool, error) {
	if !a.exists {
		return false, nil
	}
	client, err := a.anyAPI(ctx)
	if err != nil {
		return false, a.notInitialised(ctx, err)
	}
	for _, name := range []string{"kubeadm-config", "kubelet-config", "kube-proxy", "coredns"} {
		_, err := client.CoreV1().ConfigMaps(metav1.NamespaceSystem).Get(ctx, name, metav1.GetOptions{})
		if apierrors.IsNotFound(err) {
			return false, nil
		}
		if err != nil {
			return false, err
		}
	}
	return true, nil
}

// notInitialised returns nil if the API is down because init was interrupted. It returns
// an error for an existing cluster that is down, which must not be initialised again.
func (a *apply) notInitialised(ctx context.Context, cause error) error {
	if err := a.onlyMember(ctx, a.first); err != nil {
		return errors.Join(err, cause)
	}
	return nil
}

// onlyMember fails if any master other than ih has an etcd manifest or etcd data.
func (a *apply) onlyMember(ctx context.Context, ih inventory.Host) error {
	var others []inventory.Host
	for _, m := range a.Cluster.ControlPlanes() {
		if m.Name != ih.Name {
			others = append(others, m)
		}
	}
	return a.onAll(ctx, others, func(ctx context.Context, _ inventory.Host, h host.Host) error {
		seen, err := h.Stat(ctx, etcdManifest, etcdMember)
		if err != nil {
			return err
		}
		if len(seen) > 0 {
			return fmt.Errorf("it has etcd data, and no API server of the cluster answers: this is a cluster that is down, not a new one; run `ha-install status INVENTORY`")
		}
		return nil
	})
}

// sayIn returns a function that reports command output under ctx's phase.
func sayIn(ctx context.Context) func(string) {
	return func(line string) { phase.Say(ctx, line) }
}

func tellIn(ctx context.Context) func(string) {
	return func(text string) { phase.Tell(ctx, text) }
}

// path resolves a path relative to the inventory's directory.
func (s *Site) path(name string) string { return host.Absolute(name, s.BaseDir) }
