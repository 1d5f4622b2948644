//go:build e2e

package settings

import (
	"encoding/json"
	"flag"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"k8s.io/apimachinery/pkg/util/version"
	"k8s.io/utils/ptr"
)

var record = flag.Bool("record", false, "write the catalogs")

// hidden are flags that a program may accept although its --help leaves them out. For a
// new minor, search Kubernetes for MarkDeprecated and MarkHidden, and etcd for "ignored".
var hidden = map[string]string{
	apiServer.name:         "apiserver-count audit-webhook-batch-initial-backoff default-watch-cache-size kubelet-port kubelet-read-only-port",
	controllerManager.name: "allow-untagged-cloud node-sync-period",
	etcd.name: "config-file cluster-active-size cluster-remove-delay cluster-sync-interval config force max-result-buffer max-retry-attempts " +
		"peer-heartbeat-interval peer-election-timeout retry-interval snapshot v vv",
}

// TestCatalog compares each catalog with the real programs.
func TestCatalog(t *testing.T) {
	eachRelease(t, func(t *testing.T, n *node) {
		release := version.MustParseSemantic(n.release)
		found := catalog{Patch: release.Patch(), Flags: map[string]map[string]string{}}
		for _, p := range []program{apiServer, controllerManager, scheduler, {name: kubeletProgram}} {
			found.Flags[p.name] = kubernetesFlags(n.asker(t, p), hidden[p.name])
		}
		if !*long {
			if catalogOf(release) == nil {
				t.Fatal("this minor has no catalog; run with -long -record")
			}
			for name, flags := range found.Flags {
				if diff := cmp.Diff(catalogOf(release).Flags[name], flags); diff != "" {
					t.Errorf("%s (-catalog +real):\n%s", name, diff)
				}
			}
			return
		}
		found.Flags[etcd.name] = flagsOfEtcd(n.asker(t, etcd))
		found.AdmissionPlugins = strings.Split(matches(`list of admission plugins: ([^.]+)`, n.asker(t, apiServer)("--help"))[0][1], ", ")
		found.Gates = n.gates(t)
		if *record {
			text, err := json.MarshalIndent(found, "", " ")
			must(t, err)
			must(t, os.WriteFile(catalogFile(release), append(text, '\n'), 0o644))
		} else if diff := cmp.Diff(catalogOf(release), &found); diff != "" {
			t.Errorf("-catalog +real (-record writes it):\n%s", diff)
		}
	})
}

func matches(pattern, text string) [][]string {
	return regexp.MustCompile(pattern).FindAllStringSubmatch(text, -1)
}

// asker returns what a program prints for arguments with which it exits at once.
type asker func(args ...string) string

func (n *node) asker(t *testing.T, p program) asker {
	binary, dir := n.binary(t, p.name), t.TempDir()
	return func(args ...string) string {
		cmd := exec.CommandContext(t.Context(), binary, args...)
		cmd.Dir = dir
		out, _ := cmd.CombinedOutput()
		return string(out)
	}
}

func kubernetesFlags(ask asker, hidden string) map[string]string {
	flags := map[string]string{}
	for _, m := range matches(`(?m)^  (?:-\w,|   ) --([\w-]+) ?(\S*)`, ask("--help")) {
		kind := strings.TrimRight(m[2], "0123456789")
		if kind == "" || kind == "[=true|false]" { // as pflag writes it from 1.1 on
			kind = "bool"
		} else if _, checked := kinds[kind]; !checked {
			kind = "text"
		}
		flags[m[1]] = kind
	}
	for _, name := range strings.Fields(hidden) {
		if !strings.Contains(ask("--"+name+"=1", "--help"), "unknown flag") {
			flags[name] = "text"
		}
	}
	return flags
}

// flagsOfEtcd tries values, because etcd's help is written by hand and has no types.
func flagsOfEtcd(ask asker) map[string]string {
	flags, names := map[string]string{}, strings.Fields(hidden[etcd.name])
	for _, m := range matches(`(?m)^\s+--([\w-]+)`, ask("--help")) {
		names = append(names, m[1])
	}
	for _, name := range names {
		try := func(value string) string { return ask("--"+name+"="+value, "--version") }
		switch answer := try("x"); {
		case strings.Contains(answer, "not defined"):
		case !strings.Contains(answer, "parse error"):
			flags[name] = "text"
		case strings.Contains(answer, "invalid boolean"):
			flags[name] = "bool"
		case !strings.Contains(try("1s"), "parse error"):
			flags[name] = "duration"
		case !strings.Contains(try("0.5"), "parse error"):
			flags[name] = "float"
		default:
			flags[name] = "int"
		}
	}
	return flags
}

// gates come from the metrics, because --help leaves out stable and deprecated ones.
func (n *node) gates(t *testing.T) map[string]*bool {
	must(t, n.serves(t, etcd))
	must(t, n.serves(t, apiServer))
	metrics, err := n.client(t, "super-admin").Discovery().RESTClient().Get().AbsPath("/metrics").DoRaw(t.Context())
	must(t, err)
	gates := map[string]*bool{}
	var flipped []string
	for _, m := range matches(`kubernetes_feature_enabled\{name="(\w+)".* ([01])\n`, string(metrics)) {
		gates[m[1]] = nil
		flipped = append(flipped, m[1]+"="+map[string]string{"0": "true", "1": "false"}[m[2]])
	}
	for _, p := range []program{controllerManager, scheduler, {name: "kubelet"}} {
		for _, m := range matches(`(\w+)=true\|false \(`, n.asker(t, p)("--help")) {
			gates[m[1]] = nil
		}
	}
	for _, m := range matches(`gate (\w+) to \w+, feature is locked to (\w+)`, n.asker(t, apiServer)("--feature-gates="+strings.Join(flipped, ","))) {
		gates[m[1]] = ptr.To(m[2] == "true")
	}
	return gates
}
