package walk

import (
	"fmt"
	"strings"
	"testing"
	"time"

	admissionv1 "k8s.io/api/admissionregistration/v1"

	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/test/fake/kubeapi"
)

// A rebuild prepares its cluster, and returns the command.
var rebuilds = map[string]func(*Operator) string{
	"restore": func(o *Operator) string { return "restore INVENTORY --from " + o.Backup() },
	"recover": func(o *Operator) string {
		o.PowerOff("cp-2")
		o.PowerOff("cp-3")
		return "recover --lost cp-2,cp-3 INVENTORY"
	},
	"migrate addresses": func(o *Operator) string {
		o.relocate()
		return moveHosts
	},
}

// loses deletes a daemon's program. Unless the daemon crashes, it runs on.
func loses(program string, crashes bool) func(*Operator, string) {
	return func(o *Operator, name string) {
		o.note("# %s loses the program %s", name, program)
		o.World.Host(name).Says(program, "Failed to locate executable "+program+": No such file or directory")
		if err := o.World.Damage(name, "program", program); err != nil {
			o.t.Fatal(err)
		}
		if crashes {
			o.World.Crash(name, program+".service")
		}
	}
}

var (
	losesKubelet    = loses("kubelet", true)
	losesContainerd = loses("containerd", true)
	losesHAProxy    = loses("haproxy", true)
)

func turnsReadOnly(o *Operator, name string) { o.World.Host(name).StaysReadOnly = true }

// rebuildsWithout demands that a command ends its record, names the hosts, and does not wait minutes for them.
func (o *Operator) rebuildsWithout(line string, names ...string) {
	o.t.Helper()
	began := time.Now()
	err := o.Run("ha-install "+line, o.Current(), Kill{})
	if err == nil || !strings.Contains(err.Error(), " has finished, but without ") {
		o.t.Fatalf("%s: %v", line, err)
	}
	if took := time.Since(began) - settle; took > 4*time.Minute {
		o.t.Errorf("%s took %s on the simulator's clock", line, took)
	}
	o.says(line, err.Error(), names...)
	if st := o.Status(o.Current()); len(st.Unfinished) > 0 {
		o.t.Errorf("%s is unfinished: %+v", line, st.Unfinished)
	}
}

// bringBackLost reinstalls the masters that recover has left behind.
func (o *Operator) bringBackLost() {
	for _, name := range o.off() {
		o.Reinstall(name)
	}
}

func TestARebuildFinishesAmongFaults(t *testing.T) {
	t.Parallel()
	var rows []sequence
	for verb, prepare := range rebuilds {
		for name, sick := range map[string]struct {
			layout Layout
			hosts  []string
			harm   func(*Operator, string)
		}{
			"a worker without a kubelet":          {threeMasters, []string{"w-1"}, losesKubelet},
			"a worker without containerd":         {threeMasters, []string{"w-1"}, losesContainerd},
			"a worker with a read-only disk":      {threeMasters, []string{"w-1"}, turnsReadOnly},
			"a worker without Cilium's kubelet":   {Layouts[2], []string{"w-1"}, losesKubelet},
			"a worker without its local balancer": {Layouts[6], []string{"w-1"}, losesHAProxy},
			"a balancer without HAProxy":          {threeMasters, []string{"lb-1"}, losesHAProxy},
			"a balancer with a read-only disk":    {threeMasters, []string{"lb-2"}, turnsReadOnly},
			"both balancers without HAProxy":      {threeMasters, []string{"lb-1", "lb-2"}, losesHAProxy},
		} {
			rows = append(rows, sequence{verb + " with " + name, sick.layout, func(_ *testing.T, o *Operator) {
				line := prepare(o)
				for _, host := range sick.hosts {
					sick.harm(o, host)
				}
				if line == moveHosts && o.World.Host("lb-2").StaysReadOnly { // it would hold the VIP beside lb-1
					o.refuses(line, o.Current(), "the balancer lb-2 cannot be changed", "--lost")
				} else {
					o.rebuildsWithout(line, sick.hosts...)
				}
				o.World.Host(sick.hosts[0]).StaysReadOnly = false // no command repairs a disk
				o.bringBackLost()
			}})
		}
	}
	takeAll(t, rows)
}

func TestAMoveUnderQuorumFinishesWithoutASickHost(t *testing.T) {
	t.Parallel()
	var rows []sequence
	for name, harm := range map[string]func(*Operator, string){"w-1": losesKubelet, "lb-1": losesHAProxy} {
		rows = append(rows, sequence{name, threeMasters, func(_ *testing.T, o *Operator) {
			o.Renumber("cp-3", name)
			harm(o, name)
			o.rebuildsWithout(moveHosts, name)
		}})
	}
	takeAll(t, rows)
}

func TestARebuildAndASickMaster(t *testing.T) {
	t.Parallel()
	var rows []sequence
	for name, harm := range map[string]func(*Operator, string){
		"without a kubelet":             losesKubelet,
		"whose running kubelet is gone": loses("kubelet", false),
		"without containerd":            losesContainerd,
	} {
		rows = append(rows, sequence{"restore refuses one " + name, threeMasters, func(_ *testing.T, o *Operator) {
			line := rebuilds["restore"](o)
			harm(o, "cp-3")
			o.refuses(line, o.Current(), "cp-3 could not start its control plane again")
			o.must("apply INVENTORY", line)
		}}, sequence{"recover leaves out one " + name, threeMasters, func(t *testing.T, o *Operator) {
			o.PowerOff("cp-3")
			harm(o, "cp-2")
			o.World.Host("cp-2").EndEtcd()
			o.World.Host("cp-2").EtcdDown = true
			o.rebuildsWithout("recover --lost cp-3 INVENTORY", "cp-2")
			if foreign := o.World.Foreign(); len(foreign) > 0 {
				t.Errorf("%q run the old etcd", foreign)
			}
			o.World.Host("cp-2").EtcdDown = false
			o.bringBackLost()
		}})
	}
	for _, l := range []Layout{Layouts[3], Layouts[6]} {
		for _, verb := range []string{"restore", "recover"} {
			rows = append(rows, sequence{fmt.Sprintf("%s without a master's HAProxy, %s", verb, l), l, func(_ *testing.T, o *Operator) {
				line := rebuilds[verb](o)
				losesHAProxy(o, "cp-1")
				o.rebuildsWithout(line, "cp-1")
				o.bringBackLost()
			}})
		}
	}
	takeAll(t, rows)
}

// during runs a command, and lets something happen when a phase starts.
func (o *Operator) during(line, at string, happens func()) error {
	o.pause()
	c, _ := parse("ha-install " + line)
	args, err := o.arguments(c, o.Current())
	if err != nil {
		return err
	}
	had := o.reachable()
	o.World.MayLoseQuorum = true
	err = o.invoke(o.World.Begin(o.t.Context(), nil), args, func(e phase.Event) {
		if e.Kind == phase.Started && e.Phase == at {
			happens()
		}
	})
	o.account(c, had, nil, o.restoreNote())
	return err
}

func TestARestoreFinishesAmongFaultsInItsMiddle(t *testing.T) {
	t.Parallel()
	var rows []sequence
	for victim, phases := range map[string][]string{
		"w-1":  {"quorum", "tokens", "verify"},
		"lb-1": {"quorum", "readmit", "verify"},
		"cp-1": {"quorum", "no-leaders", "verify"},
		"cp-3": {"quorum", "verify"},
	} {
		for _, at := range phases {
			rows = append(rows, sequence{victim + " at " + at, threeMasters, func(t *testing.T, o *Operator) {
				err := o.during(rebuilds["restore"](o), at, func() { o.PowerOff(victim) })
				o.says("restore", fmt.Sprint(err), "restore has finished, but without "+victim)
				if st := o.Status(o.Current()); len(st.Unfinished) > 0 || !st.Quorum.State.HasQuorum() {
					t.Errorf("etcd is %s, and unfinished is %+v", st.Quorum.State, st.Unfinished)
				}
				o.PowerOn(victim)
			}})
		}
	}
	takeAll(t, rows)
}

func TestAWorkerThatMissedARestoreIsRestartedByApply(t *testing.T) {
	t.Parallel()
	const missed = "w-1: its kubelet has missed a restore"
	takeAll(t, []sequence{{"with a read-only disk", threeMasters, func(t *testing.T, o *Operator) {
		line := rebuilds["restore"](o)
		turnsReadOnly(o, "w-1")
		o.rebuildsWithout(line, "w-1")
		o.World.Host("w-1").StaysReadOnly = false
		o.says("status", o.warnings(), missed, "run ha-install apply INVENTORY")
		marked := o.Backup()
		o.must("apply INVENTORY")
		o.says("apply", fmt.Sprint(o.World.Trace()), "w-1 systemctl restart kubelet.service")
		if strings.Contains(o.warnings(), missed) {
			t.Error("the warning outlives apply")
		}
		o.must("restore INVENTORY --from " + marked)
		if strings.Contains(o.warnings(), missed) {
			t.Error("a restore has brought the mark back")
		}
	}}})
}

func TestARebuildLeavesNoMarkOfOurs(t *testing.T) {
	t.Parallel()
	takeAll(t, []sequence{
		{"of a backup from before start", threeMasters, func(t *testing.T, o *Operator) {
			usual := o.warnings()
			o.must("shutdown INVENTORY")
			o.powerReturns(nil)
			from := o.FireTimer("cp-1")
			o.must("start INVENTORY", "restore INVENTORY --from "+from)
			o.wantCordoned()
			if now := o.warnings(); now != usual {
				t.Errorf("status warns: %s", now)
			}
		}},
		{"of a backup from a maintenance", threeMasters, func(_ *testing.T, o *Operator) {
			o.must("maintenance begin INVENTORY w-1")
			from := o.FireTimer("cp-1")
			o.must("maintenance end INVENTORY w-1", "restore INVENTORY --from "+from)
			o.wantCordoned()
		}},
		{"that status would take for an edit", threeMasters, func(t *testing.T, o *Operator) {
			o.must(rebuilds["recover"](o))
			if said := o.warnings(); strings.Contains(said, templates.HAProxyConfigPath) {
				t.Errorf("status warns of what recover wrote: %s", said)
			}
			o.bringBackLost()
			o.must("recover INVENTORY")
			o.World.Host("lb-1").Put(templates.HAProxyConfigPath, 0o644, string(o.World.Host("lb-1").Files[templates.HAProxyConfigPath].Content)+"# mine\n")
			o.says("status", o.warnings(), templates.HAProxyConfigPath)
		}},
	})
}

// deadWebhook rejects the writes of all that a repair writes.
func (o *Operator) deadWebhook() {
	o.World.API.Set("validatingwebhookconfigurations", "", "policy", admissionv1.ValidatingWebhookConfiguration{Webhooks: []admissionv1.ValidatingWebhook{{
		Name: "all.policy.example.com", ClientConfig: admissionv1.WebhookClientConfig{Service: &admissionv1.ServiceReference{Namespace: "policy", Name: "gone"}},
		Rules: []admissionv1.RuleWithOperations{{
			Operations: []admissionv1.OperationType{admissionv1.OperationAll},
			Rule: admissionv1.Rule{
				APIGroups: []string{"*"}, APIVersions: []string{"*"},
				Resources: []string{"nodes", "pods", "configmaps", "secrets", "namespaces", "deployments", "daemonsets"},
			},
		}},
	}}})
}

func TestNoDeadWebhookStopsARebuild(t *testing.T) {
	t.Parallel()
	verbs := map[string]func(*Operator) string{
		"replace": func(o *Operator) string {
			o.Reinstall("cp-2")
			return "replace INVENTORY cp-2"
		},
		"recover, which joins": func(o *Operator) string {
			o.Reinstall("cp-2")
			o.Reinstall("cp-3")
			return "recover INVENTORY"
		},
		"restore": rebuilds["restore"], "migrate addresses": rebuilds["migrate addresses"],
	}
	var rows []sequence
	for verb, prepare := range verbs {
		rows = append(rows, sequence{verb + " with a dead webhook", threeMasters, func(t *testing.T, o *Operator) {
			o.deadWebhook()
			policy := func() kubeapi.Object { return o.World.API.Get("validatingwebhookconfigurations", "", "policy") }
			before := fmt.Sprint(policy()["webhooks"])
			o.must(prepare(o))
			if now := fmt.Sprint(policy()["webhooks"]); now != before {
				t.Errorf("the webhook is %s", now)
			}
			o.World.API.Remove("validatingwebhookconfigurations", "", "policy")
		}})
	}
	takeAll(t, rows)
}

func TestARebuildOutlastsASlowHash(t *testing.T) {
	t.Parallel()
	var rows []sequence
	for _, verb := range []string{"restore", "recover"} {
		rows = append(rows, sequence{verb, threeMasters, func(_ *testing.T, o *Operator) {
			line := rebuilds[verb](o)
			o.World.Host("cp-1").HashTakes = 31 * time.Second
			o.must(line)
			o.World.Host("cp-1").HashTakes = 0
			o.bringBackLost()
		}})
	}
	takeAll(t, rows)
}
