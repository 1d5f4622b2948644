package walk

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	admissionv1 "k8s.io/api/admissionregistration/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/check/agreement"
	"github.com/ha-install/ha-install/provision/check/comeback"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/kube/pki"
	"github.com/ha-install/ha-install/provision/machine/keyring"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/report/status"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/test/fake/kubeapi"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

func unreadableSecret(o *Operator) func() {
	o.World.StoreUnreadable("archive", "old")
	return func() { o.World.API.Remove("secrets", "archive", "old") }
}

// strangersFiles are the shared files of another cluster, by path.
func strangersFiles(t *testing.T) map[string]string {
	set, err := pki.New(time.Now())
	if err != nil {
		t.Fatal(err)
	}
	files := map[string]string{templates.EncryptionConfigPath: string(templates.EncryptionConfig([32]byte{1}))}
	for _, f := range set.Files() {
		files[f.Path] = string(f.Content)
	}
	return files
}

func webhookAt(policy admissionv1.FailurePolicyType, is sim.Stranger) situation {
	return situation{threeMasters, func(o *Operator) func() {
		o.addWebhook(policy, is)
		return func() { o.World.API.Remove("mutatingwebhookconfigurations", "", "slow") }
	}}
}

func kubeletRejectsMaster(o *Operator) func() {
	n := o.World.API.Get("nodes", "", "w-1")
	n["status"].(kubeapi.Object)["daemonEndpoints"] = kubeapi.Object{"kubeletEndpoint": kubeapi.Object{"Port": 10250}}
	o.World.API.Set("nodes", "", "w-1", n)
	o.World.Host("w-1").KubeletRejects = []string{"cp-2"}
	return func() { o.World.Host("w-1").KubeletRejects = nil }
}

func idleScheduler(o *Operator) func() {
	long := time.Now().Add(-time.Hour)
	lease := o.World.API.Get("leases", "kube-system", "kube-scheduler")
	lease["spec"].(kubeapi.Object)["acquireTime"] = metav1.NewMicroTime(long)
	o.World.API.Set("leases", "kube-system", "kube-scheduler", lease)
	o.World.API.Set("pods", "default", "waits", corev1.Pod{
		Spec: corev1.PodSpec{SchedulerName: corev1.DefaultSchedulerName}, Status: corev1.PodStatus{Phase: corev1.PodPending},
	})
	return func() { o.World.API.Remove("pods", "default", "waits") }
}

// statusWithProxyCommand runs status on a machine whose ~/.ssh/config is refused.
func (o *Operator) statusWithProxyCommand() status.Status {
	ctx := o.World.Begin(o.t.Context(), nil)
	s := session.ConnectAsync(ctx, o.Current(), "", func(_ context.Context, _ *inventory.Cluster, ih inventory.Host, _ string) (host.Host, error) {
		return nil, &host.SettingsError{Err: errors.New(ih.Name + ": ssh configuration: ProxyCommand is not supported")}
	})
	defer func() { _ = s.Close() }()
	return status.Collect(ctx, s)
}

// firstCause demands the kind and the host of the first cause, and words in its text or command.
func (o *Operator) firstCause(st status.Status, kind, host string, want ...string) {
	o.t.Helper()
	if st.State == quorum.Pass || len(st.Causes) == 0 || st.Causes[0].Kind != kind || st.Causes[0].Host != host {
		o.t.Fatalf("want %s on %q; %s, %q, %+v", kind, host, st.State, st.Problems, st.Causes)
	}
	o.says("the cause", st.Causes[0].Text+"\n"+st.Causes[0].Command, want...)
}

func TestStatusTakesThePathsOfTheAPIServers(t *testing.T) {
	t.Parallel()
	takeAll(t, []sequence{
		{"a Secret whose key is gone", threeMasters, func(_ *testing.T, o *Operator) {
			defer unreadableSecret(o)()
			o.firstCause(o.Status(o.Current()), "stored-unreadable", "cp-1", "cp-1, cp-2, cp-3 cannot read /registry/secrets/archive/old",
				"for key in /registry/secrets/archive/old ;", `unreadable-objects.json && etcdctl del "$key"`)
			for _, line := range []string{"reboot INVENTORY", "certs renew --all INVENTORY", beginRotation, beginOnMaster} {
				o.refuses(line, o.Current(), "would not get ready again", "/registry/secrets/archive/old")
			}
			o.must("reboot INVENTORY w-1")
		}},
		{"a key that was taken out of all files", threeMasters, func(_ *testing.T, o *Operator) {
			for _, ih := range o.Current().ControlPlanes() {
				h := o.World.Host(ih.Name)
				before := h.Files[templates.EncryptionConfigPath]
				defer func() { h.Files[templates.EncryptionConfigPath] = before }()
				h.Put(templates.EncryptionConfigPath, 0o600, strings.Replace(string(before.Content), "name: key1", "name: key2", 1))
			}
			o.firstCause(o.Status(o.Current()), "stored-unreadable", "cp-1", "do not decrypt", "/registry/secrets/shop/", "grep name:")
			refusal := comeback.CheckAll(o.connect()).Run(o.t.Context())
			o.says("the rehearsal", fmt.Sprint(refusal), "would not get ready again", "no key in "+templates.EncryptionConfigPath)
		}},
		{"a master that was restored by hand", threeMasters, func(t *testing.T, o *Operator) {
			o.World.Host("cp-1").RestoreAlone()
			st := o.Status(o.Current())
			o.firstCause(st, "member-foreign", "cp-1", "ha-install replace INVENTORY cp-1")
			blamesOther := slices.ContainsFunc(st.Causes, func(c status.Cause) bool { return c.Host == "cp-2" })
			if st.State != quorum.Split || st.Quorum.Healthy != 2 || blamesOther {
				t.Errorf("%s with %d healthy voters: %+v", st.State, st.Quorum.Healthy, st.Causes)
			}
			o.refuses("recover INVENTORY", o.Current(), "ha-install replace INVENTORY cp-1")
			o.refuses("replace INVENTORY cp-2", o.Current())
			o.must("replace INVENTORY cp-1")
		}},
		{"another key for tokens", threeMasters, func(_ *testing.T, o *Operator) {
			o.otherTokenKey("cp-1")
			const named = "cp-1 differs from cp-2, cp-3 in " + keyring.SigningPath + ", " + keyring.PublicPath
			o.firstCause(o.Status(o.Current()), "master-differs", "cp-1", named)
			for _, line := range []string{"reboot INVENTORY", "certs rotate-ca INVENTORY"} {
				o.refuses(line, o.Current(), named)
			}
			successor := o.AddMaster()
			o.refuses("replace --with "+successor+" INVENTORY cp-2", o.Current(), named)
			o.Drop(successor)
			if err := o.Run("ha-install apply INVENTORY", o.Current(), Kill{}); err == nil || !strings.Contains(err.Error(), named) {
				o.t.Errorf("apply: %v", err)
			}
			h := o.World.Host("cp-1")
			odd := h.Files[keyring.SigningPath].Content
			o.WayOut()
			if !slices.ContainsFunc(scenario.KeysAndData(h), func(file string) bool { return bytes.Equal(h.Files[file].Content, odd) }) {
				o.t.Error("the cure has deleted the only copy of that key")
			}
		}},
		{"another CA for etcd", threeMasters, func(t *testing.T, o *Operator) {
			const file = templates.PKIDir + "/" + pki.EtcdCACert
			o.World.MayRotateCA = true // a person does this
			o.World.Host("cp-3").Put(file, 0o644, strangersFiles(t)[file])
		}},
		{"another audience for tokens", threeMasters, func(_ *testing.T, o *Operator) {
			const flag = "    - --advertise-address="
			o.editFile("cp-2", layout.APIServerManifest, flag, "    - --api-audiences=x\n"+flag)
			o.firstCause(o.Status(o.Current()), "master-differs", "cp-2", "--api-audiences", "ha-install upgrade")
		}},
		{"a webhook that fails open hangs", threeMasters, func(_ *testing.T, o *Operator) {
			defer causes["webhook-hangs"].make(o)()
			o.firstCause(o.Status(o.Current()), "webhook-hangs", "", "slow.example.com", ".yaml && kubectl delete mutatingwebhookconfiguration slow")
		}},
		{"one that fails at once is a warning", threeMasters, func(_ *testing.T, o *Operator) {
			webhookAt(admissionv1.Ignore, sim.Stranger{Plain: true}).make(o)
			o.says("status", o.warnings(), "cannot call the webhook slow.example.com")
		}},
		{"one master does not reach a kubelet", threeMasters, func(_ *testing.T, o *Operator) {
			defer kubeletRejectsMaster(o)()
			o.firstCause(o.Status(o.Current()), "kubelet-unreachable", "cp-2", "the API server of cp-2 cannot call the kubelet of w-1")
		}},
		{"a ProxyCommand", threeMasters, func(t *testing.T, o *Operator) {
			st := o.statusWithProxyCommand()
			if o.firstCause(st, "ssh-settings", "", "ProxyCommand"); len(st.Causes) > 1 {
				t.Errorf("more causes: %+v", st.Causes[1:])
			}
		}},
	})
}

func TestEachSharedFileOfEachMasterIsCompared(t *testing.T) {
	t.Parallel()
	takeAll(t, []sequence{{"in turn", threeMasters, func(t *testing.T, o *Operator) {
		others, shared := strangersFiles(t), agreement.Files(o.Current())
		if want := slices.Sorted(maps.Keys(others)); !slices.Equal(slices.Sorted(slices.Values(shared)), want) {
			t.Fatalf("the shared files are %q, want %q", shared, want)
		}
		for _, ih := range o.Current().ControlPlanes() {
			for _, file := range shared {
				h := o.World.Host(ih.Name)
				before := h.Files[file]
				h.Put(file, 0o600, others[file])
				o.note("# %s gets another %s", ih.Name, path.Base(file))
				o.firstCause(o.Status(o.Current()), "master-differs", ih.Name, file,
					"remove --force INVENTORY "+ih.Name+" --keep-secrets && ")
				h.Files[file] = before
			}
		}
	}}})
}
