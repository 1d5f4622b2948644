//go:build e2e

package e2e

import (
	"encoding/base64"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"k8s.io/client-go/util/cert"

	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/templates"
)

// failingCalls is causes for the servers that an API server calls, and for the controllers that call it.
func failingCalls(t *testing.T) {
	for _, f := range slices.Concat(kubeletCallFaults(t), webhookCallFaults(), []causedFault{oddSecretsKey(), controllerWithoutRole()}) {
		t.Run(f.name, f.play)
	}
}

// withRule makes a fault out of a rule of iptables on the fault's host.
func (f causedFault) withRule(rule string) causedFault {
	f.manual, f.make, f.undo = true, runsOn(f.host, "iptables -I "+rule), runsOn(f.host, "iptables -D "+rule)
	return f
}

func kubeletCallFaults(t *testing.T) []causedFault {
	const unreachable = "kubelet-unreachable"
	closed := causedFault{name: "a kubelet's port is closed", kind: unreachable, host: "w-1", shows: "--dport 10250 -j DROP",
		says: "cp-1, cp-2, cp-3 cannot call the kubelet of w-1"}
	rejected := causedFault{name: "one master does not reach a kubelet", kind: unreachable, host: "cp-2", shows: "--dport 10250 -j REJECT",
		says: "server of cp-2 cannot call the kubelet of w-1"}
	return []causedFault{
		closed.withRule("INPUT -p tcp --dport 10250 -j DROP"),
		rejected.withRule("OUTPUT -p tcp -d " + addressOf(t, "w-1") + " --dport 10250 -j REJECT"),
		{name: "the API servers lose their right to the kubelets", kind: unreachable, host: "cp-1", says: "Forbidden",
			make: func(t *testing.T) {
				kubectlShell(t, "mkdir -p "+keptDir+"; $k get clusterrolebinding "+kube.KubeletAccessBinding+" -o yaml >"+keptDir+"/binding.yaml")
				kubectl(t, "delete", "clusterrolebinding", kube.KubeletAccessBinding)
				shell(t, "cp-1", "systemctl restart kubelet") // it remembers a permission for five minutes
			},
			undo: runsKubectl("$k apply -f " + keptDir + "/binding.yaml")},
	}
}

const convertedResource = `apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: things.example.com}
spec:
  group: example.com
  names: {kind: Thing, plural: things}
  scope: Cluster
  conversion:
    strategy: Webhook
    webhook: {conversionReviewVersions: [v1], clientConfig: {service: {namespace: default, name: converter}}}
  versions:
  - {name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object}}}
  - {name: v2, served: true, storage: false, schema: {openAPIV3Schema: {type: object}}}
`

func webhookCallFaults() []causedFault {
	const unguard = "$k delete --ignore-not-found validatingwebhookconfiguration guard"
	return []causedFault{
		{name: "a conversion webhook is gone", kind: "call-fails", says: "of things.example.com: conversion webhook for", manual: true,
			make: func(t *testing.T) {
				applyManifest(t, "things", convertedResource)
				kubectl(t, "wait", "--for=condition=Established", "crd/things.example.com")
				kubectlShell(t, `echo '{"apiVersion": "example.com/v1", "kind": "Thing", "metadata": {"name": "one"}}' | $k create -f -`)
			},
			undo: runsKubectl(`$k patch crd things.example.com --type merge -p '{"spec": {"conversion": {"strategy": "None", "webhook": null}}}'`)},
		{name: "one master does not reach a webhook", kind: "call-fails", host: "cp-3", says: "server of cp-3 cannot call the webhook guard",
			manual: true, shows: "/32 -j DROP",
			make: func(t *testing.T) {
				guardEverything(t)
				shell(t, "cp-3", "iptables -t raw -I "+toTheGuard(t))
			},
			undo: func(t *testing.T) { shell(t, "cp-3", "iptables -t raw -D "+toTheGuard(t)) }},
		{name: "a webhook that fails closed has another CA", kind: "call-fails", says: "guard.example.com", make: distrustGuard, undo: runsKubectl(unguard)},
	}
}

func toTheGuard(t *testing.T) string {
	address := kubectl(t, "-n", "guard", "get", "service", "guard", "-o", "jsonpath={.spec.clusterIP}")
	return "OUTPUT -d " + strings.TrimSpace(address) + " -j DROP"
}

// distrustGuard needs the guard of the fault before it. It also ends the controllers, because that webhook intercepts their leases.
func distrustGuard(t *testing.T) {
	other, _, err := cert.GenerateSelfSignedCertKey("guard.guard.svc", nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	kubectlShell(t, "$k apply -f - <<'EOF'\n"+fmt.Sprintf(webhookForEverything, base64.StdEncoding.EncodeToString(other))+"EOF\n")
	time.Sleep(20 * time.Second)
}

func oddSecretsKey() causedFault {
	const file = templates.EncryptionConfigPath
	other := base64.StdEncoding.EncodeToString(make([]byte, 32))
	return causedFault{name: "a master has another key for Secrets", kind: "master-differs", host: "cp-3", says: file, answer: "cp-3"}.
		withFile(file, "sed -i 's|secret: .*|secret: "+other+"|' $f", "true")
}

// controllerWithoutRole takes the lease to a known master first, because the cause names the leader.
func controllerWithoutRole() causedFault {
	const others = "kill -%s $(pgrep -x kube-controller)"
	return causedFault{name: "a controller has lost its role", kind: "controller-stalled", host: "cp-1", says: "the Deployment default/unseen",
		make: func(t *testing.T) {
			onEach(t, []string{"cp-2", "cp-3"}, fmt.Sprintf(others, "STOP"))
			awaitWithin(t, "cp-1 to lead", time.Minute, "cp-1", "kubectl --kubeconfig /etc/kubernetes/admin.conf -n kube-system "+
				"get lease kube-controller-manager -o jsonpath={.spec.holderIdentity} | grep -q ^cp-1")
			onEach(t, []string{"cp-2", "cp-3"}, fmt.Sprintf(others, "CONT"))
			kubectl(t, "delete", "clusterrolebinding", "system:controller:deployment-controller")
			kubectl(t, "create", "deployment", "unseen", "--image", echoImage, "--replicas", "0")
			time.Sleep(100 * time.Second) // status gives a controller two minutes
		},
		undo: runsKubectl("$k delete deployment unseen; pkill -KILL -x kube-apiserver")}
}
