//go:build e2e

package e2e

import (
	"encoding/base64"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	authenticationv1 "k8s.io/api/authentication/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/clientcmd"
	clientcmdapi "k8s.io/client-go/tools/clientcmd/api"
)

// rotateCAs replaces the CAs under clients, and kills both runs.
func rotateCAs(t *testing.T) {
	needUndisturbed(t)
	path := writeInventory(t, nil, nil)
	oldAdmin, oldCA := kubeconfigOf(t, path), shell(t, "cp-1", "cat /etc/kubernetes/pki/ca.crt")
	certificates, token := leavesOf(t, masters), kubectl(t, "create", "token", "default")
	names := startLookups(t)
	kubectl(t, "run", "early", "--image", echoImage)
	ha(t, "certs", "rotate-ca", "--plan", path).want(t, 2)

	judge, ps := names.watch(t, "certs rotate-ca"), startProbes(t, oldAdmin, asTheyAre)
	killedThenFinished(t, []killPoint{
		{phase: "restart", host: "cp-2", inside: true, after: 3 * time.Second},
		{phase: "kubelet", host: "w-1"},
	}, "certs", "rotate-ca", "-o", "json", path)
	ps.unnoticed(t, "certs rotate-ca, with a kubeconfig of the old CA")
	judge()
	awaitFaultless(t, path, time.Minute)
	wantPrinted(t, ha(t, "status", path), 0, "the CAs are being replaced")
	wantInUse(t, path)
	if n := ha(t, "apply", "-o", "json", path).changed(t); n != 0 {
		t.Errorf("apply during the rotation changed %d steps", n)
	}
	newAdmin, jane := kubeconfigOf(t, path), filepath.Join(t.TempDir(), "jane")
	ha(t, "kubeconfig", "user", "jane", "--file", jane, path).want(t, 0)

	judge, ps = names.watch(t, "certs rotate-ca --finish"), startProbes(t, newAdmin, asTheyAre)
	ha(t, "certs", "rotate-ca", "--finish", path).want(t, 3, "may know only the old CA: default/early\n")
	kubectl(t, "delete", "pod", "early", "--now")
	killedThenFinished(t, []killPoint{
		{phase: "certificates", host: "cp-1"},
		{phase: "restart", host: "cp-3"},
	}, "certs", "rotate-ca", "--finish", "-o", "json", path)
	ps.unnoticed(t, "certs rotate-ca --finish")
	judge()
	names.stop(t)

	for kubeconfig, want := range map[string]string{
		oldAdmin: "signed by unknown authority", withLoginOf(t, newAdmin, oldAdmin): "Unauthorized",
		newAdmin: "kubernetes-admin", jane: "jane", withToken(t, newAdmin, token): "serviceaccount",
	} {
		if got := whoAmI(t, kubeconfig); !strings.Contains(got, want) {
			t.Errorf("want %s, got %s", want, got)
		}
	}
	wantNoTrace(t, oldCA)
	wantInUse(t, path)
	// A renewal must work with the new CAs, and keep each certificate's names.
	ha(t, "certs", "renew", "--all", path).want(t, 0)
	for host, old := range certificates {
		for name, is := range leaves(t, host) {
			if was := old[name]; is.Issuer.String() == was.Issuer.String() || fmt.Sprint(is.Subject, is.DNSNames, is.IPAddresses) != fmt.Sprint(was.Subject, was.DNSNames, was.IPAddresses) {
				t.Errorf("%s: %s was for %s, and is for %s", host, name, certified(was), certified(is))
			}
		}
	}
	wantWhole(t, path, masters, "w-1")
	kubectl(t, "-n", "kube-system", "logs", "--tail=1", "daemonset/kube-proxy")
}

// killedThenFinished kills a command at each point, and then lets it finish.
func killedThenFinished(t *testing.T, points []killPoint, args ...string) {
	t.Helper()
	began := time.Now()
	for _, point := range points {
		if r := point.kill(t, args...); r.code != -1 {
			t.Fatalf("the run was not killed %s; exit %d\n%s", point, r.code, r.tail())
		}
		time.Sleep(time.Second) // until the hosts have released the lock
	}
	ha(t, args...).want(t, 0)
	t.Logf("%s, killed %d times: %s", strings.Join(args[:slices.Index(args, "-o")], " "), len(points), time.Since(began).Round(time.Second))
}

// whoAmI returns the user of a kubeconfig, or the error.
func whoAmI(t *testing.T, kubeconfig string) string {
	me, err := clientOf(t, kubeconfig).AuthenticationV1().SelfSubjectReviews().Create(t.Context(), &authenticationv1.SelfSubjectReview{}, metav1.CreateOptions{})
	if err != nil {
		return err.Error()
	}
	return me.Status.UserInfo.Username
}

// withToken returns a copy of a kubeconfig that logs in with a token.
func withToken(t *testing.T, kubeconfig, token string) string {
	return withLogin(t, kubeconfig, &clientcmdapi.AuthInfo{Token: token})
}

// withLoginOf returns a copy of a kubeconfig that logs in as another one does.
func withLoginOf(t *testing.T, kubeconfig, other string) string {
	config, err := clientcmd.LoadFromFile(other)
	if err != nil {
		t.Fatal(err)
	}
	return withLogin(t, kubeconfig, config.AuthInfos[config.Contexts[config.CurrentContext].AuthInfo])
}

func withLogin(t *testing.T, kubeconfig string, login *clientcmdapi.AuthInfo) string {
	config, err := clientcmd.LoadFromFile(kubeconfig)
	if err != nil {
		t.Fatal(err)
	}
	config.AuthInfos[config.Contexts[config.CurrentContext].AuthInfo] = login
	file := filepath.Join(t.TempDir(), "kubeconfig")
	if err := clientcmd.WriteToFile(*config, file); err != nil {
		t.Fatal(err)
	}
	return file
}

// wantNoTrace looks for a CA in all ConfigMaps and in the hosts' files, in PEM and in kubeconfigs.
func wantNoTrace(t *testing.T, ca string) {
	t.Helper()
	needles := []string{strings.Split(ca, "\n")[1], base64.StdEncoding.EncodeToString([]byte(ca))[:120]}
	objects := kubectl(t, "get", "configmaps", "--all-namespaces", "-o", "json")
	for _, needle := range needles {
		if strings.Contains(objects, needle) {
			t.Errorf("a ConfigMap still has the old CA: %s", needle)
		}
		for host, files := range onEach(t, baseHosts, "grep -rlsF "+needle+" /etc/kubernetes /etc/haproxy /var/lib/ha-install/owed; exit 0") {
			if files != "" {
				t.Errorf("%s still has the old CA in %s", host, files)
			}
		}
	}
}
