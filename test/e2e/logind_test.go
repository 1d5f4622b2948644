//go:build e2e

package e2e

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/provision/workflow/reboot"
	"github.com/ha-install/ha-install/templates/fields"
	"github.com/ha-install/ha-install/test/lab"
)

// limitLogind writes the file that the package unattended-upgrades brings.
const limitLogind = `mkdir -p /usr/lib/systemd/logind.conf.d
printf '[Login]\nInhibitDelayMaxSec=30\n' >/usr/lib/systemd/logind.conf.d/unattended-upgrades-logind-maxdelay.conf
systemctl restart systemd-logind`

// withLongShutdown asks for more than that limit.
func withLongShutdown(d document) {
	own, _ := d.spec()["kubeadm"].(map[string]any)
	d.spec()["kubeadm"] = fields.Merge(map[string]any{"kubeletConfiguration": map[string]any{"shutdownGracePeriod": "45s"}}, own)
}

// installLikeApt blocks a shutdown until 20 s after that is due, and then leaves a file.
const installLikeApt = `systemd-run --quiet systemd-inhibit --what=shutdown --mode=block --who=APT --why=installing \
sh -c 'until [ -e ` + reboot.ImminentFile + ` ]; do sleep 2; done; sleep 20; touch /root/installed'`

// workerWithLogind needs a machine, because only there a kubelet hears of its host's shutdown. It leaves no cluster.
func workerWithLogind(t *testing.T) {
	hosts := besideMachine(t, plainMachine, "cp-1")
	path := writeInventory(t, hosts, func(d document) { fromBundle(theLab.Bundle(lab.DefaultVersion))(d); withLongShutdown(d) })
	shell(t, plainMachine, swapOff+"\n"+thriftyServices+"\n"+limitLogind)
	installWith(t, path)
	if held := shell(t, plainMachine, "systemd-inhibit --list --no-legend --no-pager"); !strings.Contains(held, "kubelet") {
		t.Fatalf("the kubelet does not delay a shutdown: %q", held)
	}
	applyManifest(t, "lone", fmt.Sprintf(policyPod, "lone", plainMachine))
	defer deleteManifest(t, "lone")
	kubectl(t, "wait", "--for=condition=Ready", "--timeout=55s", "pod/lone")
	podsThere := func() string {
		return kubectl(t, "get", "pods", "-A", "--field-selector", "spec.nodeName="+plainMachine, "-o",
			`jsonpath={range .items[*]}{.metadata.namespace}/{.metadata.name} {.metadata.uid} {.status.phase}{"\n"}{end}`)
	}
	// apply does not wait for the deletion of its own test pods.
	var before string
	err := lab.Await(t.Context(), "the test pods of apply to be gone", 2*time.Minute, func(context.Context) error {
		before = podsThere()
		if strings.Contains(before, "ha-install-verify") {
			return errors.New(before)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	shell(t, plainMachine, installLikeApt)

	said := shown(t, 0, "shutdown", "--confirm", clusterName, "--backup-directory", t.TempDir(), path)
	wantSaid(t, said, plainMachine+" powers off only when this has ended", "APT")
	awaitPowerOff(t, hosts)
	together(t, hosts, theLab.PowerOn)
	shown(t, 0, "start", path)

	shell(t, plainMachine, "ls /root/installed")
	awaitEmulatedFaultless(t, path)
	kubectl(t, "wait", "--for=condition=Ready", "--timeout=55s", "pod/lone")
	wantText(t, "the pods, of which none may have failed or been replaced", podsThere(), before)
}
