package audit

import (
	"context"
	"encoding/json"
	"fmt"
	"io/fs"
	"strconv"
	"strings"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/kubehost"
	"github.com/ha-install/ha-install/provision/layout"
	"github.com/ha-install/ha-install/provision/session"
)

// The components, by their process names, which Linux cuts at 15 characters.
const (
	apiServer   = "kube-apiserver"
	controllers = "kube-controller"
	scheduler   = "kube-scheduler"
	etcd        = "etcd"
	kubelet     = "kubelet"
)

// Script prints "file GROUP MODE OWNER PATH" and "flag COMPONENT FLAG" lines. It reads the flags of what
// runs, not of the manifests. Of the files that flags name, it prints no key. $1 and $2 identify the API
// server and etcd.
const Script = kubehost.ProcessFunction + `files() { group=$1; shift; [ $# = 0 ] || stat -L -c "file $group %a %U:%G %n" -- "$@" 2>/dev/null; }
flags() { for pid in $2; do tr '\0' '\n' <"/proc/$pid/cmdline" | sed "s/^/flag $1 /"; return; done; }
named() { echo "$all" | sed -n "s/^flag $1 --$2=//p" | tail -n 1; }
api=$(processes kube-apiserver "$1" | head -n 1)
all=$(flags kube-apiserver "$api"
flags etcd "$(processes etcd "$2")"
flags kube-controller "$(processes kube-controller --kubeconfig=/etc/kubernetes/controller-manager.conf)"
flags kube-scheduler "$(processes kube-scheduler --kubeconfig=/etc/kubernetes/scheduler.conf)"
flags kubelet "$(systemctl show --property MainPID --value kubelet.service | grep -vx 0)")
echo "$all"
cd /etc/kubernetes || exit
for name in kube-apiserver kube-controller-manager kube-scheduler etcd; do files "$name" "$PWD/manifests/$name.yaml"; done
for name in scheduler.conf controller-manager.conf kubelet.conf; do files "$name" "$PWD/$name"; done
files admin "$PWD/admin.conf" "$PWD/super-admin.conf"
files pki $(find "$PWD/pki")
files certificates $(find "$PWD/pki" -name '*.crt')
files keys $(find "$PWD/pki" -name '*.key')
files ca "$PWD/pki/ca.crt"
files cni /etc/cni/net.d/*
files data "$(named etcd data-dir)"
files config "$(named kubelet config)"
files unit $(systemctl show --property FragmentPath,DropInPaths --value kubelet.service)
[ -n "$api" ] || exit 0
cd "/proc/$api/root" || exit 0
grep -soE '\b(aescbc|aesgcm|secretbox|kms|identity)"?:' ".$(named kube-apiserver encryption-provider-config)" | sed 's/^/provider /; s/[":]//g'
if cmp -s ".$(named etcd trusted-ca-file)" ".$(named kube-apiserver client-ca-file)"; then echo shared-ca; fi
sed 's/^/authentication /' ".$(named kube-apiserver authentication-config)" 2>/dev/null
exit 0
`

type file struct {
	path, owner string
	mode        fs.FileMode
}

// facts are what the checks read of one node.
type facts struct {
	name string
	role inventory.Role
	err  string // why nothing is known

	files          map[string][]file            // by group
	flags          map[string]map[string]string // by component, if it runs
	providers      []string                     // of encryption at rest; the first one writes
	sharedCA       bool                         // etcd trusts the cluster's CA
	authentication string                       // the API server's AuthenticationConfiguration

	kubelet *kubeletConfig // as in force; nil if apiErr says why not
	proxy   *proxyConfig   // nil also without kube-proxy
	apiErr  string
}

type kubeletConfig struct {
	Authentication struct {
		Anonymous struct{ Enabled bool }
		X509      struct{ ClientCAFile string }
	}
	Authorization                  struct{ Mode string }
	ReadOnlyPort, PodPidsLimit     int
	EventRecordQPS                 int
	StreamingConnectionIdleTimeout string
	MakeIPTablesUtilChains         bool
	TLSCertFile, TLSPrivateKeyFile string
	TLSCipherSuites                []string
	RotateCertificates             bool
	ServerTLSBootstrap             bool
	SeccompDefault                 bool
	FeatureGates                   map[string]bool
}

type proxyConfig struct {
	MetricsBindAddress string `json:"metricsBindAddress"`
}

const gatherTimeout = time.Minute

func gather(ctx context.Context, s *session.Session, ih inventory.Host) facts {
	ctx, cancel := context.WithTimeout(ctx, gatherTimeout)
	defer cancel()
	var out []byte
	h, err := s.Host(ih.Name)
	if err == nil {
		out, err = h.Query(ctx, "sh", "-c", Script, "audit", layout.APIArgument(ih), layout.EtcdArgument(ih))
	}
	f := parse(string(out))
	f.name, f.role = ih.Name, ih.Role
	if err != nil {
		f.err = firstLine(err)
	} else if err := f.askAPI(ctx, s); err != nil {
		f.apiErr = firstLine(err)
	}
	return f
}

func firstLine(err error) string {
	line, _, _ := strings.Cut(err.Error(), "\n")
	return line
}

func parse(out string) facts {
	f := facts{files: map[string][]file{}, flags: map[string]map[string]string{}}
	for line := range strings.SplitSeq(out, "\n") {
		kind, rest, _ := strings.Cut(line, " ")
		switch parts := strings.SplitN(rest, " ", 4); {
		case kind == "file" && len(parts) == 4:
			mode, _ := strconv.ParseUint(parts[1], 8, 32) // stat prints it
			f.files[parts[0]] = append(f.files[parts[0]], file{path: parts[3], owner: parts[2], mode: fs.FileMode(mode)})
		case kind == "flag":
			component, flag, _ := strings.Cut(rest, " ")
			f.addFlag(component, flag)
		case kind == "provider":
			f.providers = append(f.providers, rest)
		case kind == "shared-ca":
			f.sharedCA = true
		case kind == "authentication":
			f.authentication += rest + "\n"
		}
	}
	return f
}

// addFlag follows the components: a repeated list grows, and otherwise the last value counts.
func (f facts) addFlag(component, flag string) {
	if f.flags[component] == nil {
		f.flags[component] = map[string]string{}
	}
	name, value, hasValue := strings.Cut(strings.TrimLeft(flag, "-"), "=")
	if !hasValue {
		value = "true"
	}
	if old := f.flags[component][name]; old != "" && (strings.HasSuffix(name, "-plugins") || name == "authorization-mode" || name == "feature-gates") {
		value = old + "," + value
	}
	f.flags[component][name] = value
}

// askAPI reads the kubelet's configuration after its flags, drop-ins and defaults.
func (f *facts) askAPI(ctx context.Context, s *session.Session) error {
	client, err := s.AnyAPI(ctx)
	if err != nil {
		return err
	}
	data, err := client.CoreV1().RESTClient().Get().AbsPath("/api/v1/nodes", f.name, "proxy/configz").DoRaw(ctx)
	if err != nil {
		return fmt.Errorf("the kubelet's configuration: %w", err)
	}
	var answer struct{ KubeletConfig *kubeletConfig }
	if err := json.Unmarshal(data, &answer); err != nil || answer.KubeletConfig == nil {
		return fmt.Errorf("the kubelet's configuration is unreadable: %.80q", data)
	}
	f.kubelet = answer.KubeletConfig
	stored, err := client.CoreV1().ConfigMaps(metav1.NamespaceSystem).Get(ctx, "kube-proxy", metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		return nil
	}
	if err != nil {
		return err
	}
	return yaml.Unmarshal([]byte(stored.Data["config.conf"]), &f.proxy)
}
