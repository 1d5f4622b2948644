//go:build e2e

package e2e

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

func workerRejectsAFlag(t *testing.T) {
	bad := writeInventory(t, nil, func(d document) {
		for _, item := range d.spec()["hosts"].([]any) {
			if h := item.(map[string]any); h["role"] == "worker" {
				h["kubeletArgs"] = []map[string]string{{"name": "client-ca-file", "value": "/etc/kubernetes/missing.crt"}}
			}
		}
	})
	r := ha(t, "upgrade", bad)
	t.Logf("exit %d after %s: %s", r.code, r.took.Round(time.Second), r.stderr)
	if wantSaid(t, r, "missing.crt", "no such file", "w-1 runs with its former settings again"); r.code == 0 {
		t.Error("the upgrade has succeeded")
	}
	path := writeInventory(t, nil, nil)
	onlyMarksLeft(t, path)

	const flags = "/var/lib/kubelet/kubeadm-flags.env"
	shell(t, "w-1", `sed -i.good 's|="|="--node-labels=node-role.kubernetes.io/worker= |' `+flags+"; systemctl restart kubelet")
	awaitVerdict(t, path, time.Minute, "whole message", func(r result) bool { return strings.Contains(r.stdout, "node-role.kubernetes.io/worker") })
	shell(t, "w-1", "mv "+flags+".good "+flags+"; systemctl restart kubelet")
	awaitVerdict(t, path, time.Minute, "PASS", passes)
}

const jobWithoutRetries = `
apiVersion: batch/v1
kind: Job
metadata: {name: report}
spec:
  backoffLimit: 0
  template: {spec: {restartPolicy: Never, containers: [{name: c, image: '%s', command: [sleep, "25"]}]}}
`

func jobFinishesBeforeItsDrain(t *testing.T) {
	path := writeInventory(t, nil, nil)
	applyManifest(t, "job", fmt.Sprintf(jobWithoutRetries, echoImage))
	t.Cleanup(func() { deleteManifest(t, "job") })
	kubectl(t, "wait", "job/report", "--for", "jsonpath={.status.ready}=1")
	wantPrinted(t, ha(t, "reboot", "--plan", path, "w-1"), 2, "Job default/report has no retry left")
	wantPrinted(t, ha(t, "reboot", "-v", path, "w-1"), 0, "waiting for the Jobs on w-1")
	kubectl(t, "wait", "job/report", "--for", "condition=Complete")
}

func renewalByHand(t *testing.T) {
	const unloaded = "has not loaded its new certificate"
	path := writeInventory(t, nil, nil)
	shell(t, "cp-2", "kubeadm certs renew all")
	wantSaid(t, ha(t, "status", "-o", "json", path), "cp-2: kube-scheduler "+unloaded, "cp-2: kube-controller-manager "+unloaded)
	ha(t, "certs", "renew", path).want(t, 0)
	if r := ha(t, "status", "-o", "json", path); strings.Contains(r.stdout, unloaded) {
		t.Errorf("the warning outlasts the command that it names\n%s", r.tail())
	}
}
