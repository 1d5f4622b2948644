package gatekeeper

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/parallel"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/kube/netplugin"
	"github.com/ha-install/ha-install/provision/kube/pki"
	"github.com/ha-install/ha-install/provision/machine/keyring"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/machine/masterfiles"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/applied"
	"github.com/ha-install/ha-install/provision/run/state"
	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/templates/cilium"
)

// AddingIPv6 is the annotation that kubeadm-config has from when it names both families until all pods have them.
const AddingIPv6 = "ha-install.io/adding-ipv6"

// joinDocuments are on a master whose etcd was started as a learner.
const joinDocuments = kubehost.ConfigDir + "/column-start.yaml"

const controllerManagerManifest = kubehost.ManifestDir + "/kube-controller-manager.yaml"

// The files to read, by role. A master may also be a balancer.
var (
	balancerFiles = []string{templates.KeepalivedPath, templates.HAProxyConfigPath}
	masterFiles   = append([]string{
		layout.MarkerFile, state.RestoreRecord.Path, state.EndpointRecord.Path, state.RotationRecord.Path,
		state.RebootRecord.Path, applied.File, state.MaintenanceRecord.Path, state.ShutdownRecord.Path,
		state.StartRecord.Path, state.AddressRecord.Path,
		kubehost.AdminConf, layout.APIServerManifest, controllerManagerManifest, templates.EncryptionConfigPath, keyring.PublicPath,
		layout.SettingsFile, kubehost.InitConfig,
	}, balancerFiles...)
	flannelFile, ciliumFile = netplugin.Flannel{}.Traits().ConfigFile, netplugin.Cilium{}.Traits().ConfigFile
)

// Host is what one host's files say. The zero value is a bare host.
type Host struct {
	Marker    state.Marker
	MarkerErr error // the marker does not parse
	Note      *state.RestoreNote
	NoNode    bool                     // its kubelet lacks a file of a join. It may still be a Node that runs pods
	Seen      map[string]host.FileInfo // those of the paths that exist
	damaged   error                    // the marker or the note does not parse
	rotation  *pki.Rotation
	applied   *applied.Record
	files     disk

	upgrading, flannel, cilium bool
	outOfService, held, joined bool
}

// disk holds the files that were read.
type disk map[string][]byte

func (d disk) ReadFile(_ context.Context, path string) ([]byte, error) {
	if content, there := d[path]; there {
		return content, nil
	}
	return nil, fs.ErrNotExist
}

// ReadHost is the main reader of a host. It reads the files of the role, and also describes the paths in more.
// It takes two round trips. It fails only if the host does not answer: a damaged file must not keep a repair from running.
func ReadHost(ctx context.Context, h host.Reader, role inventory.Role, more ...string) (Host, error) {
	wanted := map[inventory.Role][]string{inventory.RoleControlPlane: masterFiles, inventory.RoleLoadBalancer: balancerFiles}[role]
	signs := []string{
		layout.UpgradeMarkerFile, flannelFile, ciliumFile, OutOfServiceFile, HoldFile("kubelet"),
		kubehost.KubeletConfig, kubehost.KubeletConf, joinDocuments,
	}
	seen, err := h.Stat(ctx, slices.Concat(signs, wanted, more)...)
	if err != nil {
		return Host{}, err
	}
	is := Host{Seen: seen}
	there := is.Has
	is.upgrading, is.flannel, is.cilium = there(layout.UpgradeMarkerFile), there(flannelFile), there(ciliumFile)
	is.outOfService, is.held = there(OutOfServiceFile), there(HoldFile("kubelet"))
	is.joined = there(joinDocuments)
	is.NoNode = !there(kubehost.KubeletConfig) || !there(kubehost.KubeletConf)
	regular := slices.DeleteFunc(slices.Clone(wanted), func(path string) bool { return !there(path) || !seen[path].Mode.IsRegular() })
	if is.files, err = system.ReadAll(ctx, h, regular...); err != nil {
		return Host{}, err
	}
	is.decode(ctx)
	return is, nil
}

// Has reports whether a path that ReadHost has looked at exists.
func (h Host) Has(path string) bool {
	_, there := h.Seen[path]
	return there
}

// File returns the content of a file that ReadHost has read, or nil.
func (h Host) File(path string) []byte { return h.files[path] }

func (h *Host) decode(ctx context.Context) {
	var err error
	if h.Marker, err = state.ReadMarker(ctx, h.files); !errors.Is(err, fs.ErrNotExist) {
		h.MarkerErr, h.damaged = err, err
	}
	if h.Note, err = state.RestoreRecord.Read(ctx, h.files); err != nil {
		h.damaged = err
	}
	// The verbs that need these records report their damage.
	h.rotation, _ = state.RotationRecord.Read(ctx, h.files)
	h.applied, _ = state.AppliedRecord.Read(ctx, h.files)
}

// Preconditions is what a run learns from a master before it takes the lock. It can be compared with ==.
type Preconditions struct {
	maintenance int // the record's serial
	endpoint    string
}

// ReadPreconditions counts a file that cannot be read as missing. The gatekeeper's own reading reports it.
func ReadPreconditions(ctx context.Context, h state.FileReader) Preconditions {
	maintenance, _ := state.MaintenanceRecord.Read(ctx, h)
	endpoint, _ := h.ReadFile(ctx, state.EndpointRecord.Path)
	return Preconditions{cmp.Or(maintenance, &state.Maintenance{}).Serial, string(endpoint)}
}

// Preconditions returns what ReadPreconditions would have returned at the time of this reading.
func (h Host) Preconditions(ctx context.Context) Preconditions {
	return ReadPreconditions(ctx, h.files)
}

// Version is the release that the API server acts as, or "".
func (h Host) Version() string {
	version, _ := state.ImageVersion(layout.APIServerManifest, h.files[layout.APIServerManifest]) // status names a damaged manifest
	return version
}

// flag returns the value of a flag in a static pod's manifest, or "". The last one counts.
func (h Host) flag(manifest, name string) (value string) {
	for line := range strings.Lines(string(h.files[manifest])) {
		if rest, is := strings.CutPrefix(strings.TrimSpace(line), "- --"+name+"="); is {
			value = rest
		}
	}
	return value
}

func (h Host) podCIDRs() string { return h.flag(controllerManagerManifest, "cluster-cidr") }

func (h Host) serviceCIDRs() string {
	return h.flag(layout.APIServerManifest, "service-cluster-ip-range")
}

// admin returns the "host:port" and the certificate of the administrator's kubeconfig, as far as it has them.
func (h Host) admin() (server string, certificate []byte) {
	config, err := clientcmd.Load(h.files[kubehost.AdminConf])
	if err != nil || len(config.Clusters) != 1 || len(config.AuthInfos) != 1 {
		return "", nil
	}
	for _, cluster := range config.Clusters {
		if u, err := url.Parse(cluster.Server); err == nil {
			server = u.Host
		}
	}
	for _, user := range config.AuthInfos {
		certificate = user.ClientCertificateData
	}
	return server, certificate
}

// vip returns the address that a keepalived of the cluster advertises, or "".
func (h Host) vip(c *inventory.Cluster) string {
	if ours, _ := templates.HAProxyOf(c, h.files[templates.KeepalivedPath]); !ours { // both files have the same header
		return ""
	}
	return templates.KeepalivedSettings(h.files[templates.KeepalivedPath]).VIP
}

var backendLine = regexp.MustCompile(`(?m)^ +server (\S+) \[?([0-9a-f.:]+)\]?:` + layout.APIPort + `\b`)

// backends returns the addresses of the masters in a HAProxy of the cluster, by name.
func (h Host) backends(c *inventory.Cluster) map[string]string {
	all, config := map[string]string{}, h.files[templates.HAProxyConfigPath]
	if ours, _ := templates.HAProxyOf(c, config); ours {
		_, api, _ := strings.Cut(string(config), "\nbackend kube-apiserver\n")
		api, _, _ = strings.Cut(api, "\nbackend ")
		api, _, _ = strings.Cut(api, "\nlisten ")
		for _, m := range backendLine.FindAllStringSubmatch(api, -1) {
			all[m[1]] = m[2]
		}
	}
	return all
}

// API is what only an API server knows.
type API struct {
	Running    netplugin.Running
	ciliumPort string // "" without Cilium, or for its default
	addingIPv6 bool
	config     []byte // kubeadm's ClusterConfiguration
}

// ReadAPI takes one round trip.
func ReadAPI(ctx context.Context, client *kube.Client) (*API, error) {
	var a API
	var reads errgroup.Group
	configMap := func(name string, take func(annotations, data map[string]string)) {
		reads.Go(func() error {
			cm, err := client.CoreV1().ConfigMaps(metav1.NamespaceSystem).Get(ctx, name, metav1.GetOptions{})
			if err == nil {
				take(cm.Annotations, cm.Data)
			} else if !apierrors.IsNotFound(err) {
				return err
			}
			return nil
		})
	}
	configMap(layout.KubeadmConfigMap, func(annotations, data map[string]string) {
		a.addingIPv6, a.config = annotations[AddingIPv6] != "", []byte(data[layout.KubeadmConfigKey])
	})
	configMap(cilium.ConfigMap, func(_, data map[string]string) { a.ciliumPort = data["tunnel-port"] })
	reads.Go(func() (err error) {
		a.Running, err = netplugin.ReadRunning(ctx, client)
		return err
	})
	if err := reads.Wait(); err != nil {
		return nil, err
	}
	return &a, nil
}

// Archived returns a master's records and the inventory's files for a backup's sealed archive, where earlier releases
// pass over them. A backup must not fail for one of them.
func Archived(ctx context.Context, h state.FileReader) []templates.File {
	paths := []string{state.RotationRecord.Path, state.EndpointRecord.Path, applied.File}
	files := parallel.Map(paths, func(path string) templates.File {
		content, _ := h.ReadFile(ctx, path)
		return templates.File{Path: path, Mode: 0o600, Secret: true, Content: content}
	})
	return slices.DeleteFunc(append(files, masterfiles.Held(ctx, h)...), func(f templates.File) bool { return len(f.Content) == 0 })
}
