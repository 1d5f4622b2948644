package node

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"
	"syscall"

	"sigs.k8s.io/yaml"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/kube/pki"
	"github.com/ha-install/ha-install/provision/machine/hostpkg"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/state"
	"github.com/ha-install/ha-install/provision/software/bundle"
	"github.com/ha-install/ha-install/templates"
)

// checkAdoption rejects an inventory that is wrong about who made the cluster. Our settings would
// stop an adopted API server, and their absence one of ours. If preview is set, a plan treats hosts as adopted.
func (k *Kit) checkAdoption(preview bool) error {
	c := k.Cluster
	var waiting []string
	for _, ih := range c.Nodes() {
		f := k.Facts[ih.Name]
		switch {
		case !c.IsAdopted() && f.Adopted && f.Marker.Established && !f.ourEncryption:
			return &failure.ConflictError{
				What: ih.Name + " was adopted, but the inventory has no spec.adopted",
				Why:  "ha-install would add its own flags and encryption to the cluster's",
				Run:  "put spec.adopted back; ha-install adopt --from " + ih.Address + " writes it",
			}
		case !c.IsAdopted():
			f.Adopted = false
		case f.ourEncryption && templates.CarriedBy(c).Encryption != templates.EncryptionConfigPath:
			return &failure.ConflictError{
				What: "ha-install made " + ih.Name + ", but the inventory has spec.adopted",
				Why:  "its API server would lose the encryption key, and the other settings of ha-install",
				Run:  "remove spec.adopted",
			}
		case f.Marker.Cluster == "" && (f.Node || f.Etcd):
			waiting = append(waiting, ih.Name)
			f.Adopted, f.Marker = true, state.Marker{Cluster: c.Metadata.Name, Established: ih.Role == inventory.RoleControlPlane}
		}
		k.Facts[ih.Name] = f
	}
	if len(waiting) == 0 || k.Planning() && preview {
		return nil
	}
	return &failure.ConflictError{
		What: "not adopted yet: " + strings.Join(waiting, ", "),
		Why:  "ha-install changes a cluster that kubeadm made only after it has checked that no setting would be lost",
		Run:  "ha-install adopt INVENTORY",
	}
}

// KubernetesPrograms are the programs, and the packages, that an upgrade replaces on an adopted host.
var KubernetesPrograms = []string{"kubeadm", "kubelet", "kubectl"}

// IsEtcdTool reports whether an item is a program that restore and recover run.
func IsEtcdTool(item bundle.Item) bool {
	return item.Kind == bundle.KindBinary && strings.HasPrefix(path.Base(item.Dest), "etcd")
}

// keepsOwn reports whether an adopted host keeps its own program in place of the bundle's.
func (k *Kit) keepsOwn(item bundle.Item) bool {
	ours := IsEtcdTool(item) || !k.Cluster.Spec.Adopted.Packages && slices.Contains(KubernetesPrograms, path.Base(item.Dest))
	return item.Dest != "" && !ours
}

// adoptedFiles are what an adopted host gets when it joins again. A Node gets nothing.
func adoptedFiles(k *Kit, ih inventory.Host) []templates.File {
	switch {
	case k.Facts[ih.Name].Node:
		return nil
	case k.UsesOurKubelet(ih):
		return append(templates.JoinFiles(k.Cluster, ih), templates.OurKubelet())
	}
	return templates.JoinFiles(k.Cluster, ih)
}

// UsesOurKubelet reports whether an adopted host gets Kubernetes from the bundle.
func (k *Kit) UsesOurKubelet(ih inventory.Host) bool {
	return k.Facts[ih.Name].Adopted && !k.Cluster.Spec.Adopted.Packages && k.Bundle != nil
}

// UsesPackages reports whether a host gets Kubernetes from its own repositories.
func (k *Kit) UsesPackages(ih inventory.Host) bool {
	return k.Facts[ih.Name].Adopted && k.Cluster.Spec.Adopted.Packages
}

// OlderKubernetes returns a host's packages of Kubernetes that are below the inventory's version.
func OlderKubernetes(ctx context.Context, k *Kit, ih inventory.Host) ([]string, error) {
	if !k.UsesPackages(ih) {
		return nil, nil
	}
	p, err := packagesOf(ctx, k, ih)
	if err != nil {
		return nil, err
	}
	versions := map[string]string{}
	for _, name := range KubernetesPrograms {
		versions[name] = strings.TrimPrefix(k.Cluster.Spec.Kubernetes.Version, "v")
	}
	return p.Older(ctx, p.host, versions)
}

// UpgradeKubernetes gets the inventory's version of the packages that OlderKubernetes returns.
func UpgradeKubernetes(ctx context.Context, k *Kit, ih inventory.Host, mode hostpkg.Mode) error {
	older, err := OlderKubernetes(ctx, k, ih)
	if err != nil || len(older) == 0 {
		return err
	}
	p, err := packagesOf(ctx, k, ih)
	if err != nil {
		return err
	}
	return hostpkg.UpgradeKubernetes(ctx, p.host, p.platform.Family, mode, k.Cluster.Spec.Kubernetes.Version, older)
}

// readCarried reads the carried files, and those that they name in turn. It skips what kubeadm
// writes for each master.
func readCarried(ctx context.Context, h state.FileReader, carried *templates.Carried) (files []templates.File, err error) {
	seen := map[string]bool{}
	for todo := slices.Clone(carried.Files); len(todo) > 0; todo = todo[1:] {
		name := todo[0]
		if seen[name] || kubeadmWrites(name) {
			continue
		}
		seen[name] = true
		content, err := h.ReadFile(ctx, name)
		if notAFile := errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.EISDIR) || errors.Is(err, syscall.ENXIO) || errors.As(err, new(*host.RunError)); notAFile {
			continue
		}
		if err != nil {
			return nil, err
		}
		if len(content) <= maxCarriedSize {
			files = append(files, templates.File{Path: name, Mode: 0o600, Content: content, Secret: true})
			todo = append(todo, carried.Mentioned(string(content))...)
		}
	}
	return files, nil
}

// maxCarriedSize is far above any configuration file, and keeps logs out of backups.
const maxCarriedSize = 512 << 10

func kubeadmWrites(name string) bool {
	certificate := strings.TrimSuffix(name, ".key") + ".crt"
	return slices.Contains(pki.Names, strings.TrimPrefix(name, kubehost.PKIDir+"/")) ||
		slices.Contains(layout.MasterCredentials, name) || slices.Contains(layout.MasterCredentials, certificate)
}

// carryNewKey serves a new cluster from an adopted one's inventory, as after a reset. Its API servers
// look for their encryption key in a file of the user's. If no master has that, it gets the generated key.
func (k *Kit) carryNewKey(ctx context.Context) error {
	if !k.Cluster.IsAdopted() || templates.CarriedBy(k.Cluster).Encryption == "" {
		return nil
	}
	file := templates.CarriedBy(k.Cluster).Encryption
	with, err := k.Where(ctx, k.Cluster.ControlPlanes(), system.Has(file))
	if err == nil && len(with) == 0 {
		k.Secrets.Carried = []templates.File{{Path: file, Mode: 0o600, Content: k.Secrets.Encryption, Secret: true}}
	}
	return err
}

// encryptionInForce returns the carried EncryptionConfiguration without its comments and layout.
func encryptionInForce(carried *templates.Carried, files []templates.File) ([]byte, error) {
	if carried.Encryption == "" {
		return []byte(templates.NoEncryption), nil
	}
	i := slices.IndexFunc(files, func(f templates.File) bool { return f.Path == carried.Encryption })
	if i < 0 {
		return nil, &fs.PathError{Op: "read", Path: carried.Encryption, Err: fs.ErrNotExist}
	}
	plain, err := yaml.YAMLToJSON(files[i].Content)
	if err != nil { // the parser's message may quote a key
		return nil, fmt.Errorf("%s is not valid YAML", carried.Encryption)
	}
	return yaml.JSONToYAML(plain)
}

// SecretsOfBackup returns the secrets from a backup's keys. Anybody who knows a backup's recipient
// can write such keys, so it takes only the files that lie on the inventory's volumes.
func SecretsOfBackup(ctx context.Context, c *inventory.Cluster, ca *pki.CASet, encryption []byte, files []templates.File) (*Secrets, error) {
	archive := archivedFiles{templates.EncryptionConfigPath: encryption}
	for _, f := range files {
		archive[f.Path] = f.Content
	}
	s := &Secrets{CA: ca, Encryption: encryption, archived: archive}
	carried := templates.CarriedBy(c)
	if carried == nil {
		return s, nil
	}
	s.Carried, _ = readCarried(ctx, archive, carried) // reading a map cannot fail
	inForce, err := encryptionInForce(carried, s.Carried)
	if err != nil || !bytes.Equal(inForce, encryption) {
		return nil, &failure.ConflictError{
			What: "the inventory and the backup encrypt Secrets differently",
			Why:  "the API servers could not read the backup's Secrets",
			Run:  "use the inventory of the cluster that the backup is from",
		}
	}
	return s, nil
}

type archivedFiles map[string][]byte

func (a archivedFiles) ReadFile(_ context.Context, name string) ([]byte, error) {
	if content, found := a[name]; found {
		return content, nil
	}
	return nil, fs.ErrNotExist
}
