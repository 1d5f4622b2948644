package audit

import (
	"context"
	"embed"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/shell"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/templates/timing"
)

//go:embed *.sh
var scripts embed.FS

// The components, by their process names, which Linux cuts at 15 characters.
const (
	apiServer   = "kube-apiserver"
	controllers = "kube-controller"
	scheduler   = "kube-scheduler"
	etcd        = "etcd"
	kubelet     = "kubelet"
)

var factsScript = shell.Script(scripts, "audit/facts.sh", shell.Values{"PROCESSES": kubehost.ProcessFunction})

// The files that facts.sh prints the text of.
const (
	encryptionText     = "encryption"
	authenticationText = "authentication"
	authorizationText  = "authorization"
	schedulerText      = "scheduler"
	proxyText          = "proxy"
	clusterCAText      = "cluster-ca"
	etcdCAText         = "etcd-ca"
)

type file struct {
	path, owner string
	mode        fs.FileMode
}

// facts are what the checks read of one node.
type facts struct {
	name string
	role inventory.Role
	err  string // why nothing is known

	files map[string][]file            // by group
	flags map[string]map[string]string // by component, if it runs
	texts map[string]string            // of the files that flags name; absent if one is unreadable

	kubelet *kubeletConfig // as in force; nil if apiErr says why not
	proxy   *proxyConfig   // of the ConfigMap; nil also without kube-proxy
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
	ctx, cancel := timing.WithTimeout(ctx, gatherTimeout, timing.StepTrips)
	defer cancel()
	h := s.On(ih.Name)
	out, err := h.Query(ctx, "sh", "-c", factsScript, "audit", layout.APIArgument(ih), layout.EtcdArgument(ih))
	f := parse(string(out))
	f.name, f.role = ih.Name, ih.Role
	if err != nil {
		f.err = firstLine(err)
	} else if err := s.WithAPI(f.askAPI)(ctx); err != nil {
		f.apiErr = firstLine(err)
	}
	if k := f.kubelet; k != nil && k.Authentication.X509.ClientCAFile != "" && k.Authentication.X509.ClientCAFile != kubehost.PKIDir+"/ca.crt" {
		// The benchmark means the file that the kubelet uses. Without output, its checks are not made.
		out, _ = h.Query(ctx, "stat", "-L", "-c", "file ca %a %U:%G %n", "--", k.Authentication.X509.ClientCAFile)
		f.files["ca"] = parse(string(out)).files["ca"]
	}
	return f
}

func firstLine(err error) string {
	line, _, _ := strings.Cut(err.Error(), "\n")
	return line
}

func parse(out string) facts {
	f := facts{files: map[string][]file{}, flags: map[string]map[string]string{}, texts: map[string]string{}}
	commands, variables := map[string][]string{}, map[string]string{}
	for line := range strings.SplitSeq(out, "\n") {
		kind, rest, _ := strings.Cut(line, " ")
		of, value, _ := strings.Cut(rest, " ")
		switch parts := strings.SplitN(value, " ", 3); {
		case kind == "file" && len(parts) == 3:
			mode, _ := strconv.ParseUint(parts[0], 8, 32) // stat prints it
			f.files[of] = append(f.files[of], file{path: parts[2], owner: parts[1], mode: fs.FileMode(mode)})
		case kind == "flag":
			commands[of] = append(commands[of], value)
		case kind == "env":
			name, value, _ := strings.Cut(value, "=")
			variables[strings.ToLower(strings.ReplaceAll(name, "_", "-"))] = value
		case kind == "text":
			f.texts[of] += value + "\n"
		}
	}
	for component, words := range commands {
		f.flags[component] = parseFlags(words)
	}
	if flags, runs := f.flags[etcd]; runs { // etcd does not start if a variable repeats a flag
		maps.Copy(flags, variables)
	}
	return f
}

// listFlags grow when they are repeated. Of any other flag, the last value counts.
var listFlags = []string{"enable-admission-plugins", "disable-admission-plugins", "authorization-mode", "feature-gates", "tls-cipher-suites"}

// parseFlags reads a command line as the components do. They take no other arguments, so a word
// without a dash is the value of the flag before it.
func parseFlags(words []string) map[string]string {
	flags := map[string]string{}
	for i, word := range words {
		if !strings.HasPrefix(word, "-") || word == "-" {
			continue
		}
		name, value, joined := strings.Cut(strings.TrimLeft(word, "-"), "=")
		switch next := i + 1; {
		case joined:
		case next < len(words) && (words[next] == "-" || !strings.HasPrefix(words[next], "-")):
			value = words[next]
		default:
			value = "true"
		}
		name = strings.ReplaceAll(name, "_", "-")
		if old := flags[name]; old != "" && slices.Contains(listFlags, name) {
			value = strings.TrimSuffix(old+","+value, ",")
		}
		flags[name] = value
	}
	return flags
}

// askAPI reads the kubelet's configuration after its flags, drop-ins and defaults.
func (f *facts) askAPI(ctx context.Context, client *kube.Client) error {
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
	if err := yaml.Unmarshal([]byte(stored.Data["config.conf"]), &f.proxy); err != nil || f.proxy != nil {
		return err
	}
	return errors.New("the ConfigMap kube-proxy has no config.conf")
}
