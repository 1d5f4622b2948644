//go:build e2e

package e2e

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"
)

var (
	// shownCommand finds a line of a code block, with its continuations, or a command inside a sentence.
	shownCommand = regexp.MustCompile("(?m)^((?:kubectl|ssh -f) (?:.*\\\\\n)*.*)$|`(kubectl [^`]+)`")
	// onlyNamed matches a command that a sentence names without the arguments that it needs.
	onlyNamed = regexp.MustCompile(`^kubectl (get|scale|exec|logs|create token)( -o yaml)?$`)
	// inTheLab swaps in the lab's objects for the manual's, and keeps the Nodes.
	inTheLab = strings.NewReplacer("delete node w-3", "delete --dry-run=server node w-1", "delete node NAME", "delete --dry-run=server node w-1",
		"delete node", "delete --dry-run=server node", "annotate cluster", "annotate configmap", "patch secret NAME", "-n shop patch secret jane")
)

// theManualsKubectl runs every kubectl command of the manual with the real program, from the
// operator's machine. Each page starts with a new administrator's kubeconfig.
func theManualsKubectl(t *testing.T) {
	pages, err := filepath.Glob(filepath.Join(theLab.Root, "cmd", "docs", "*.md"))
	if err != nil {
		t.Fatal(err)
	}
	admin := kubeconfigOf(t, writeInventory(t, nil, nil))
	t.Cleanup(func() {
		kubectlShell(t, "$k delete --ignore-not-found --timeout=55s ns/shop ns/monitoring clusterrolebinding/viewers clusterrolebinding/admins")
	})
	kubectlShell(t, "$k create ns shop && $k create ns monitoring && $k -n shop create configmap orders && $k -n shop create serviceaccount jane")
	kubectlShell(t, `echo '{"apiVersion": "v1", "kind": "Secret", "type": "kubernetes.io/service-account-token",
		"metadata": {"name": "jane", "annotations": {"kubernetes.io/service-account.name": "jane"}}}' | $k -n shop create -f -`)
	installKubectl(t, kubectl(t, "-n", "shop", "create", "token", "jane"))
	ran := 0
	for _, page := range append(pages, filepath.Join(theLab.Root, "README.md")) {
		text, err := os.ReadFile(page)
		if err != nil {
			t.Fatal(err)
		}
		commands := shownCommand.FindAllStringSubmatch(string(text), -1)
		if len(commands) == 0 {
			continue
		}
		ran += len(commands)
		t.Run(filepath.Base(page), func(t *testing.T) {
			t.Chdir(t.TempDir())
			copyForTheWalk(t, admin, "kubeconfig")
			t.Setenv("KUBECONFIG", "kubeconfig")
			for _, shown := range commands {
				runAsShown(t, shown[1]+shown[2])
			}
			runAsShown(t, "kubectl get nodes") // through the page's tunnel, if it has one
		})
	}
	if ran < 20 {
		t.Errorf("only %d commands were found", ran)
	}
}

func runAsShown(t *testing.T, command string) {
	t.Helper()
	if strings.HasPrefix(command, "ssh ") {
		openTunnel(t, command)
		return
	}
	if onlyNamed.MatchString(command) {
		command += " --help"
	}
	out, err := exec.CommandContext(hostContext(t, time.Minute), "sh", "-c", inTheLab.Replace(command)).CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", command, err, out)
	}
	if strings.HasSuffix(command, "auth whoami") && !strings.Contains(string(out), "shop:jane") {
		t.Errorf("%s does not show the user of the login program's token:\n%s", command, out)
	}
}

// openTunnel runs the manual's ssh command against the lab's bastion. It drops -f, so that the
// tunnel ends with the test.
func openTunnel(t *testing.T, command string) {
	t.Helper()
	args := strings.Fields(strings.NewReplacer("ssh -f", "", "jump@jump.example.com", "vagrant@"+addressOf(t, bastionHost)).Replace(command))
	port := regexp.MustCompile(`-L (\d+):`).FindStringSubmatch(command)[1]
	ctx, cancel := context.WithCancel(t.Context())
	tunnel := exec.CommandContext(ctx, "ssh", append([]string{"-F", "none", "-i", theLab.Key(), "-o", "BatchMode=yes",
		"-o", "ExitOnForwardFailure=yes", "-o", "UserKnownHostsFile=" + theLab.KnownHosts()}, args...)...)
	tunnel.Stderr = os.Stderr
	if err := tunnel.Start(); err != nil {
		cancel()
		t.Fatal(err)
	}
	t.Cleanup(func() {
		cancel()
		_ = tunnel.Wait() // killed
	})
	for deadline := time.Now().Add(30 * time.Second); ; time.Sleep(100 * time.Millisecond) {
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", "127.0.0.1:"+port)
		if err == nil {
			_ = conn.Close()
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("%s: %v", command, err)
		}
	}
}

// installKubectl puts a master's kubectl on the PATH, beside a stand-in for kubelogin that prints a token.
func installKubectl(t *testing.T, token string) {
	t.Helper()
	program, err := theLab.Exec(hostContext(t, time.Minute), "cp-1", "sh", "-c", `cat "$(command -v kubectl)"`)
	if err != nil {
		t.Fatal(err)
	}
	const login = `#!/bin/sh
echo '{"apiVersion":"client.authentication.k8s.io/v1beta1","kind":"ExecCredential","status":{"token":"%s"}}'
`
	dir := t.TempDir()
	for name, content := range map[string][]byte{"kubectl": program, "kubectl-oidc_login": fmt.Appendf(nil, login, token)} {
		if err := os.WriteFile(filepath.Join(dir, name), content, 0o700); err != nil {
			t.Fatal(err)
		}
	}
	t.Setenv("PATH", dir+string(os.PathListSeparator)+os.Getenv("PATH"))
	t.Setenv("KUBECACHEDIR", filepath.Join(dir, "cache"))
}
