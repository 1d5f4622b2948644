package walk

import (
	"context"
	"maps"
	"net"
	"net/http"
	"regexp"
	"slices"
	"syscall"
	"time"

	admissionv1 "k8s.io/api/admissionregistration/v1"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/shell"
	"github.com/ha-install/ha-install/provision/kube/netpolicy"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/report/status"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/test/fake/kubeapi"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/clusters"
)

// undone is a fault of one host that its cause leaves to a person, or to a command for root that the simulator lacks.
func undone(name string, set func(h *sim.Host, on bool)) situation {
	return situation{threeMasters, func(o *Operator) func() {
		set(o.World.Host(name), true)
		return func() { set(o.World.Host(name), false) }
	}}
}

// editsFiles is undone for a fault in a host's files.
func editsFiles(name string, edit func(*sim.Host)) situation {
	return situation{threeMasters, func(o *Operator) func() {
		h := o.World.Host(name)
		before := maps.Clone(h.Files)
		edit(h)
		return func() { h.Files = before }
	}}
}

// kubeletEnds has a worker's kubelet crash with these words, until a person removes the reason.
func kubeletEnds(words string) situation {
	return situation{threeMasters, func(o *Operator) func() {
		h := o.World.Host("w-1")
		h.Says("kubelet", `E0101 00:00:00.000000 9 run.go:72] "command failed" err="`+words+`"`)
		o.runOnHost("w-1", "systemctl stop kubelet")
		return func() { o.runOnHost("w-1", "systemctl start kubelet") }
	}}
}

// etcdEnds has a member crash with these words. It starts again only with new data.
func etcdEnds(words string) situation {
	return on(threeMasters, func(o *Operator) {
		o.World.Host("cp-3").Says("etcd", words)
		o.World.Host("cp-3").EndEtcd()
	})
}

// object is something in the API that its cause leaves to kubectl.
func object(resource, name string, v any) situation {
	return situation{threeMasters, func(o *Operator) func() {
		o.World.API.Set(resource, "", name, v)
		return func() { o.World.API.Remove(resource, "", name) }
	}}
}

func condition(conditions ...kubeapi.Object) situation {
	return situation{threeMasters, func(o *Operator) func() {
		before, n := o.World.API.Get("nodes", "", "w-1"), o.World.API.Get("nodes", "", "w-1")
		n["status"].(kubeapi.Object)["conditions"] = conditions
		o.World.API.Set("nodes", "", "w-1", n)
		return func() { o.World.API.Set("nodes", "", "w-1", before) }
	}}
}

func powerFails(names ...string) situation {
	return situation{threeMasters, func(o *Operator) func() {
		for _, name := range names {
			o.PowerOff(name)
		}
		return func() { o.powerReturns(nil) }
	}}
}

// passing are the causes that the simulator cannot keep up. The hosts show them for one look, and then they are over.
var passing = map[string]func(host.Host) host.Host{
	"operation-running": func(h host.Host) host.Host { return busy{h} },
	"unchecked":         func(h host.Host) host.Host { return late{h} },
	"endpoint":          func(h host.Host) host.Host { return withoutVIP{h} },
	"network":           func(h host.Host) host.Host { return withoutBackend{h} },
	"disk-read-only":    func(h host.Host) host.Host { return readOnly{h} },
}

// late is a host that does not say in time who holds its lock.
type late struct{ host.Host }

func (late) Holder(context.Context) (*host.BusyError, error) { return nil, context.DeadlineExceeded }

// busy is a host that an upgrade holds.
type busy struct{ host.Host }

func (b busy) Holder(context.Context) (*host.BusyError, error) {
	return &host.BusyError{Host: b.Name(), Holder: host.Holder{Command: "upgrade"}}, nil
}

// withoutVIP is a host whose firewall drops what it sends to the VIP.
type withoutVIP struct{ host.Host }

func (w withoutVIP) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	if address == clusters.Prod().Spec.Endpoint.Address() {
		return nil, syscall.ETIMEDOUT
	}
	return w.Host.DialContext(ctx, network, address)
}

// withoutBackend is a host whose HAProxy does not reach cp-2.
type withoutBackend struct{ host.Host }

var backendUp = regexp.MustCompile(`(?m)^(kube-apiserver,cp-2,.*)\bUP\b`)

func (w withoutBackend) Query(ctx context.Context, argv ...string) ([]byte, error) {
	out, err := w.Host.Query(ctx, argv...)
	return backendUp.ReplaceAll(out, []byte("${1}DOWN")), err
}

// readOnly is a host that cannot write to the kubelet's file system.
type readOnly struct{ host.Host }

func (r readOnly) Query(ctx context.Context, argv ...string) ([]byte, error) {
	out, err := r.Host.Query(ctx, argv...)
	if slices.Contains(argv, shell.Text("read/node_probe.sh")) {
		out = append([]byte("readonly=/var/lib/kubelet\n"), out...)
	}
	return out, err
}

// statusThrough runs status on hosts that behave otherwise.
func (o *Operator) statusThrough(wrap func(host.Host) host.Host) status.Status {
	ctx := o.World.Begin(o.t.Context(), nil)
	s := session.ConnectAsync(ctx, o.Current(), "", func(ctx context.Context, c *inventory.Cluster, ih inventory.Host, dir string) (host.Host, error) {
		h, err := o.World.Dial(ctx, c, ih, dir)
		return wrap(h), err
	})
	defer func() { _ = s.Close() }()
	return status.Collect(ctx, s)
}

// causes has a fault for each kind of cause that status can print.
var causes = map[string]situation{
	"all-silent":       powerFails("lb-1", "lb-2", "cp-1", "cp-2", "cp-3", "w-1"),
	"no-quorum":        powerFails("cp-2", "cp-3"),
	"host-unreachable": on(threeMasters, func(o *Operator) { o.PowerOff("cp-2") }),
	"shut-down": {threeMasters, func(o *Operator) func() {
		o.must("shutdown INVENTORY")
		o.pause()
		o.PowerOn("cp-1")
		return func() { o.powerReturns(nil) }
	}},
	"out-of-service":       states["out-of-service"],
	"operation-unfinished": states["restore"],
	"address-changed":      states["other-addresses"],
	"inventory-superseded": mistaken(threeMasters, func(o *Operator) {
		o.moveEndpoint()
		o.must("migrate endpoint --finish INVENTORY")
		o.use(edited(o.Files[0], func(*inventory.Cluster) {}))
	}),
	"inventory-differs": states["other-endpoint"],
	"member-unlisted":   states["unlisted-master"],
	"operation-running": on(threeMasters, func(o *Operator) { o.runOnHost("w-1", "systemctl stop kubelet") }),
	"unchecked":         after(),
	"endpoint":          after(),
	"network":           after(),
	"rollback-missed": on(threeMasters, func(o *Operator) {
		restore := "restore INVENTORY --from " + o.Backup()
		o.killAfter(restore, "exchange")
		o.PowerOff("cp-1")
		o.must("recover INVENTORY --lost cp-1 --way bring-back")
		o.PowerOn("cp-1")
	}),
	"split": {threeMasters, func(o *Operator) func() {
		o.World.Corrupt("cp-3")
		return func() {
			o.World.Host("cp-3").EndEtcd()
			o.World.DisarmCorrupt()
			o.must("replace INVENTORY cp-3")
		}
	}},
	"too-few-masters": on(threeMasters, func(o *Operator) {
		o.must("remove --force INVENTORY cp-3")
		o.Drop("cp-3")
	}),
	"not-installed": on(threeMasters, func(o *Operator) { o.AddMaster() }),
	"data-missing":  on(threeMasters, func(o *Operator) { o.Reinstall("cp-2") }),
	"member-removed": on(fourMasters, func(o *Operator) {
		o.killAfter("remove INVENTORY cp-4", "remove-member")
	}),
	"member-diverged": {threeMasters, func(o *Operator) func() {
		o.World.Corrupt("cp-3")
		o.World.Host("cp-3").EndEtcd()
		return func() {
			o.World.DisarmCorrupt()
			o.must("replace INVENTORY cp-3")
		}
	}},
	"unprotected":      on(threeMasters, func(o *Operator) { o.use(clusters.WithBackup(o.Current(), "schedule: 6h")) }),
	"etcd-quota":       on(threeMasters, (*Operator).mustFill),
	"log-out-of-range": etcdEnds("panic: tocommit(9) is out of range [lastIndex(5)]"),
	"damaged-database": etcdEnds("panic: freepages: failed to get all reachable pages"),

	"certificate-expired":    on(threeMasters, func(o *Operator) { o.World.Host("cp-2").Expire(time.Now().Add(-time.Hour)) }),
	"certificate-unreadable": on(threeMasters, func(o *Operator) { o.World.Host("cp-2").Put(kubehost.PKIDir+"/apiserver.crt", 0o644, "damaged") }),
	"certificate-foreign": on(threeMasters, func(o *Operator) {
		o.World.Host("w-1").Says("kubelet", `E0101 00:00:00.000000 9 run.go:72] "command failed" err="x509: certificate signed by unknown authority"`)
		o.runOnHost("w-1", "systemctl stop kubelet")
	}),
	"manifest-missing": on(threeMasters, func(o *Operator) { delete(o.World.Host("cp-2").Files, kubehost.ManifestDir+"/kube-scheduler.yaml") }),
	"stray-manifest":   editsFiles("cp-2", func(h *sim.Host) { h.Files[layout.APIServerManifest+".bak"] = h.Files[layout.APIServerManifest] }),
	"program-missing":  on(threeMasters, func(o *Operator) { o.BreakKubelet("w-1") }),
	"stopped":          on(threeMasters, func(o *Operator) { o.runOnHost("w-1", "systemctl stop containerd") }),

	"bad-configuration": kubeletEnds("failed to parse kubelet flag: unknown flag: --no-such-flag"),
	"port-in-use":       kubeletEnds("listen tcp :10250: bind: address already in use"),
	"swap":              kubeletEnds("running with swap on is not supported"),
	"unknown":           kubeletEnds("it broke"),
	"runtime-damaged":   on(threeMasters, func(o *Operator) { o.World.DamageRuntime("w-1") }),
	"node-decayed":      on(threeMasters, func(o *Operator) { o.decay("cp-2", "leaked") }),
	"sandbox-failed":    on(threeMasters, func(o *Operator) { o.failSandboxes("failed to start shim") }),

	"file-changed": on(threeMasters, func(o *Operator) { o.World.Host("w-1").DisableCRI() }),
	"out-of-memory": {threeMasters, func(o *Operator) func() {
		etcdEnds(sim.Killed).make(o)
		return func() { o.must("replace INVENTORY cp-3") } // with a larger machine
	}},

	"disk-full":         editsFiles("w-1", func(h *sim.Host) { h.Mount("/var/lib/containerd", 99, 1) }),
	"disk-read-only":    after(),
	"tunnels-forbidden": undone("w-1", func(h *sim.Host, on bool) { h.ForbidsTunnels = on }),
	"not-answering":     undone("cp-2", func(h *sim.Host, on bool) { h.Unsynced = on }),
	"vip-split":         undone("lb-2", func(h *sim.Host, on bool) { h.DropsVRRP = on }),
	"clock":             undone("w-1", func(h *sim.Host, on bool) { h.Clock = map[bool]time.Duration{true: time.Hour}[on] }),
	"backend": on(threeMasters, func(o *Operator) {
		h := o.World.Host("lb-2")
		h.Put(templates.HAProxyConfigPath, 0o644, regexp.MustCompile(`(?m)^ +server cp-3 .*\n`).ReplaceAllString(string(h.Files[templates.HAProxyConfigPath].Content), ""))
		o.runOnHost("lb-2", "systemctl restart haproxy")
	}),
	"ipv6-vip": on(Layouts[3], func(o *Operator) {
		o.toDualStack()
		o.must("migrate network INVENTORY")
		o.Edit(func(c *inventory.Cluster) { c.Spec.LoadBalancer.IPv6VIP = "2001:db8::100" })
	}),
	"image-missing": on(threeMasters, func(o *Operator) { o.World.Host("cp-2").EndWithoutImage("kube-scheduler") }),
	"locked-out": {threeMasters, func(o *Operator) func() {
		o.World.API.LockedOut = true
		return func() { o.World.API.LockedOut = false }
	}},

	"node-missing": on(threeMasters, func(o *Operator) { o.World.API.Remove("nodes", "", "cp-2") }),
	"node-unmarked": on(threeMasters, func(o *Operator) {
		n := o.World.API.Get("nodes", "", "cp-2")
		delete(n["spec"].(kubeapi.Object), "taints")
		o.World.API.Set("nodes", "", "cp-2", n)
	}),
	"stale-cordon": on(threeMasters, func(o *Operator) {
		o.must("shutdown INVENTORY")
		o.powerReturns(nil)
		cordoned := o.World.API.Get("nodes", "", "w-1")
		o.must("start INVENTORY")
		o.World.API.Set("nodes", "", "w-1", cordoned)
	}),
	"node-not-ready": condition(kubeapi.Object{"type": "Ready", "status": "False", "message": "PLEG is not healthy"}),
	"node-pressure":  condition(kubeapi.Object{"type": "Ready", "status": "True"}, kubeapi.Object{"type": "DiskPressure", "status": "True"}),
	"pod-network": {threeMasters, func(o *Operator) func() {
		o.World.PodsCut = []string{"cp-1", "w-1"}
		return func() { o.World.PodsCut = nil }
	}},
	"policies-unenforced": {threeMasters, func(o *Operator) func() {
		o.World.API.Remove("daemonsets", "kube-system", netpolicy.Name)
		o.World.API.React(http.MethodDelete, "daemonsets", "kube-system", netpolicy.Name) // its pods go with it
		o.World.API.Remove("serviceaccounts", "kube-system", netpolicy.Name)
		o.World.API.Set("networkpolicies", "default", "deny", kubeapi.Object{})
		return func() { o.World.API.Remove("networkpolicies", "default", "deny") }
	}},
	"stored-unreadable":   {threeMasters, unreadableSecret},
	"member-foreign":      on(threeMasters, func(o *Operator) { o.World.Host("cp-1").RestoreAlone() }),
	"master-differs":      on(threeMasters, func(o *Operator) { o.otherTokenKey("cp-2") }),
	"webhook-hangs":       webhookAt(admissionv1.Ignore, sim.Stranger{Hangs: true}),
	"call-fails":          webhookAt(admissionv1.Fail, sim.Stranger{Plain: true}),
	"kubelet-unreachable": {threeMasters, kubeletRejectsMaster},
	"controller-stalled":  {threeMasters, idleScheduler},
	"ssh-settings":        after(),

	"webhook-dead": object("validatingwebhookconfigurations", "left", admissionv1.ValidatingWebhookConfiguration{Webhooks: []admissionv1.ValidatingWebhook{{
		Name: "a.example.com", Rules: make([]admissionv1.RuleWithOperations, 1),
		ClientConfig: admissionv1.WebhookClientConfig{Service: &admissionv1.ServiceReference{Namespace: "default", Name: "gone"}},
	}}}),
	"api-unavailable": object("apiservices", "v1.m", kubeapi.Object{
		"spec":   kubeapi.Object{"service": kubeapi.Object{"name": "m"}},
		"status": kubeapi.Object{"conditions": []kubeapi.Object{{"type": "Available", "status": "False"}}},
	}),
}
