//go:build e2e

package e2e

import (
	"bytes"
	"context"
	"encoding/base64"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"k8s.io/client-go/util/cert"

	"github.com/ha-install/ha-install/test/lab"
)

const webhookProgram = "/var/tmp/webhook"

const webhookServer = `apiVersion: v1
kind: Namespace
metadata: {name: guard, labels: {pod-security.kubernetes.io/enforce: privileged}}
---
apiVersion: v1
kind: Secret
metadata: {name: guard, namespace: guard}
data: {tls.crt: %s, tls.key: %s}
---
apiVersion: v1
kind: Service
metadata: {name: guard, namespace: guard}
spec: {selector: {app: guard}, ports: [{port: 443, targetPort: 8443}]}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: guard, namespace: guard}
spec:
  selector: {matchLabels: {app: guard}}
  template:
    metadata: {labels: {app: guard}}
    spec:
      volumes:
      - {name: program, hostPath: {path: ` + webhookProgram + `, type: File}}
      - {name: tls, secret: {secretName: guard}}
      containers:
      - name: webhook
        image: ` + echoImage + `
        command: [/webhook]
        readinessProbe: {tcpSocket: {port: 8443}, periodSeconds: 1}
        volumeMounts: [{name: program, mountPath: /webhook}, {name: tls, mountPath: /tls}]
`

const webhookForEverything = `apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata: {name: guard}
webhooks:
- name: guard.example.com
  admissionReviewVersions: [v1]
  sideEffects: None
  failurePolicy: Fail
  clientConfig: {service: {namespace: guard, name: guard}, caBundle: %s}
  rules: [{apiGroups: ["*"], apiVersions: ["*"], operations: [CREATE, UPDATE, DELETE], resources: ["*"]}]
`

// sendWebhook gives a worker the program that stands in for the webhook's image.
func sendWebhook(t *testing.T, worker string) {
	t.Helper()
	built := filepath.Join(t.TempDir(), "webhook")
	build := exec.CommandContext(t.Context(), "env", "CGO_ENABLED=0", "go", "build", "-buildvcs=false", "-ldflags=-s", "-o", built, "./webhook")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	program, err := os.ReadFile(built)
	if err != nil {
		t.Fatal(err)
	}
	if err := theLab.Send(t.Context(), worker, webhookProgram, bytes.NewReader(program)); err != nil {
		t.Fatal(err)
	}
	onHost(t, worker, "chmod", "755", webhookProgram)
}

// guardEverything installs a webhook on w-1 that fails closed, and intercepts even its own pods.
func guardEverything(t *testing.T) {
	t.Helper()
	sendWebhook(t, "w-1")
	chain, key, err := cert.GenerateSelfSignedCertKey("guard.guard.svc", nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	encode := base64.StdEncoding.EncodeToString
	applyManifest(t, "guard", fmt.Sprintf(webhookServer, encode(chain), encode(key)))
	kubectl(t, "-n", "guard", "rollout", "status", "deployment/guard", "--timeout=55s")
	// The webhook would reject the write that gives its own Service an endpoint.
	err = lab.Await(t.Context(), "the webhook's endpoint", 30*time.Second, func(context.Context) error {
		if ready := kubectl(t, "-n", "guard", "get", "endpointslices", "-o", "jsonpath={..conditions.ready}"); !strings.Contains(ready, "true") {
			return fmt.Errorf("ready: %q", ready)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	applyManifest(t, "guarded", fmt.Sprintf(webhookForEverything, encode(chain)))
	wantGuarded(t, "cp-1")
}

// wantGuarded checks that the webhook answers, and that even an administrator's request reaches it.
func wantGuarded(t *testing.T, master string) {
	t.Helper()
	err := lab.Await(t.Context(), "the webhook's refusal", 20*time.Second, func(context.Context) error {
		said := shell(t, master, "kubectl --kubeconfig /etc/kubernetes/admin.conf create configmap forbidden --dry-run=server 2>&1 || true")
		if !strings.Contains(said, `"guard.example.com" denied the request`) {
			return fmt.Errorf("kubectl says: %s", said)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}
