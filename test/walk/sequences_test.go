package walk

import (
	"encoding/json"
	"errors"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/kube/pki"
	"github.com/ha-install/ha-install/provision/machine/declared"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/report/kubeconfig"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/run/state"
	"github.com/ha-install/ha-install/provision/step/snapshot"
	"github.com/ha-install/ha-install/test/fake/kubeapi"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

var threeMasters, fourMasters = Layouts[0], Layouts[1]

const (
	beginRotation  = "certs rotate-ca --from next INVENTORY"
	finishRotation = "certs rotate-ca --finish INVENTORY"
)

func (o *Operator) must(lines ...string) {
	o.t.Helper()
	for _, line := range lines {
		if err := o.Run("ha-install "+line, o.Current(), Kill{}); err != nil {
			o.t.Fatalf("%s: %v", line, err)
		}
	}
}

func (o *Operator) killAfter(line, phase string) {
	o.t.Helper()
	if err := o.Run("ha-install "+line, o.Current(), Kill{After: phase}); !errors.Is(err, ErrKilled) {
		o.t.Fatalf("%s did not reach %s: %v", line, phase, err)
	}
}

// refuses also demands that nothing has changed.
func (o *Operator) refuses(line string, file *inventory.Cluster, want ...string) {
	o.t.Helper()
	err := o.Run("ha-install "+line, file, Kill{})
	if err == nil || o.changed {
		o.t.Fatalf("%s: want a refusal without a change; changed: %t, error: %v", line, o.changed, err)
	}
	o.says(line, o.Said+err.Error(), want...)
}

func (o *Operator) says(what, text string, want ...string) {
	o.t.Helper()
	for _, part := range want {
		if !strings.Contains(text, part) {
			o.t.Errorf("%s does not say %q:\n%s", what, part, text)
		}
	}
}

func (o *Operator) connect() *session.Session {
	s := session.Connect(o.World.Begin(o.t.Context(), nil), o.Current(), "", o.World.Dial)
	o.t.Cleanup(func() { _ = s.Close() })
	return s
}

func (o *Operator) toOtherVIP() {
	o.Edit(func(c *inventory.Cluster) {
		c.Spec.Endpoint.Host, c.Spec.LoadBalancer.VIP = "198.51.100.101", "198.51.100.101"
	})
}

func (o *Operator) toWantedVersion() {
	o.Edit(func(c *inventory.Cluster) { c.Spec.Kubernetes.Version = clusters.WantedVersion })
}

func (o *Operator) replaceAllMasters() {
	for _, name := range []string{"cp-1", "cp-2", "cp-3"} {
		o.Reinstall(name)
		o.must("replace INVENTORY " + name)
	}
}

type sequence struct {
	name   string
	layout Layout
	run    func(*testing.T, *Operator)
}

func takeAll(t *testing.T, sequences []sequence) {
	sites := NewSites(t)
	for _, s := range sequences {
		t.Run(s.name, func(t *testing.T) {
			t.Parallel()
			sites.Start(t, s.layout, func(t *testing.T, o *Operator) {
				defer func() {
					if len(o.Wrong) > 0 || t.Failed() {
						t.Error(strings.Join(o.Transcript, "\n"))
					}
				}()
				s.run(t, o)
				o.WayOut()
			})
		})
	}
}

func TestOldInventories(t *testing.T) {
	t.Parallel()
	takeAll(t, []sequence{
		{"in a restore between the two runs of a change of the endpoint", threeMasters, func(t *testing.T, o *Operator) {
			old, backup := o.Current(), o.Backup()
			o.toOtherVIP()
			o.must("migrate endpoint INVENTORY")
			if err := o.Run("ha-install restore INVENTORY --from "+backup, old, Kill{}); err != nil {
				t.Fatal(err)
			}
			o.must("migrate endpoint --finish INVENTORY")
		}},
		{"from before a change of the endpoint", fourMasters, func(t *testing.T, o *Operator) {
			old := o.Current()
			o.toOtherVIP()
			o.must("migrate endpoint INVENTORY", "migrate endpoint --finish INVENTORY")
			for _, line := range []string{"remove INVENTORY cp-4", "apply INVENTORY", "recover INVENTORY", "reboot INVENTORY", beginRotation} {
				o.refuses(line, old, "was superseded at", " (ha-install migrate endpoint ", "-v2.yaml)",
					`spec.endpoint.host is "198.51.100.100" here, and "198.51.100.101" now`, "run: ha-install inventory INVENTORY", "only to go back on purpose")
			}
			if st := o.Status(old); st.State == quorum.Pass || st.Causes[0].Kind != "inventory-superseded" || !strings.Contains(st.Warnings[0], "was superseded") {
				t.Errorf("status: %s, %+v, %q", st.State, st.Causes, st.Warnings)
			}
			o.usePrinted()
			if o.must("apply INVENTORY"); o.changed || strings.Contains(o.Said, "superseded") {
				t.Errorf("apply of the printed inventory changed the cluster, or said %s", o.Said)
			}
		}},
		{"from before a move to Cilium closes no firewall", threeMasters, func(_ *testing.T, o *Operator) {
			old := edited(o.Current(), func(c *inventory.Cluster) { c.Spec.Firewall = inventory.FirewallManage })
			o.Edit(useCilium)
			o.must("migrate network INVENTORY")
			o.refuses("apply INVENTORY", old, "the cluster has Cilium")
			for _, call := range o.World.Trace() {
				if strings.Contains(call.Name, "firewall") {
					o.wrong("it has looked at the firewall of %s: %s", call.Host, call.Name)
				}
			}
		}},
		{"does not pass during a move to Cilium", threeMasters, func(t *testing.T, o *Operator) {
			old := o.Current()
			o.Edit(useCilium)
			o.killAfter("migrate network INVENTORY", "w-1: uncordon")
			if st := o.Status(old); st.State == quorum.Pass || len(st.Unfinished) != 1 || st.Unfinished[0].Kind != "move-to-cilium" {
				t.Errorf("status: %s, %+v", st.State, st.Unfinished)
			}
		}},
		{"without autoRenew goes back with a warning", threeMasters, func(t *testing.T, o *Operator) {
			old := o.Current()
			o.Edit(func(c *inventory.Cluster) { c.Spec.Certificates.AutoRenew = true })
			o.must("apply INVENTORY")
			const differs = "spec.certificates.autoRenew is not set here, and true now"
			o.says("status", strings.Join(o.Status(old).Warnings, "\n"), differs)
			o.use(edited(old, func(*inventory.Cluster) {}))
			o.must("apply INVENTORY")
			o.says("apply", o.Said, "warning: this inventory was superseded", differs)
			if st := o.Status(old); st.Superseded != nil {
				t.Errorf("it is the current one again, but status says %s", st.Superseded)
			}
		}},
		{"without a running master", fourMasters, func(_ *testing.T, o *Operator) {
			old := inventory.WithoutHost(o.Current(), "cp-4")
			for _, line := range []string{"restore INVENTORY --from " + o.Backup(), "remove INVENTORY w-1", "apply INVENTORY"} {
				o.refuses(line, old, "etcd has a member that the inventory lacks: cp-4")
			}
		}},
		{"with a worker that has not joined", threeMasters, func(_ *testing.T, o *Operator) {
			from := o.Backup()
			o.must("remove INVENTORY w-1")
			o.must("restore INVENTORY --from " + from)
			o.says("restore", o.Said, "outside   w-1: it is no Node")
			o.must("apply INVENTORY")
		}},
		{"a later release has changed the cluster", threeMasters, func(t *testing.T, o *Operator) {
			h := o.World.Host("cp-2")
			was := string(h.Files[scenario.AppliedFile].Content)
			h.Put(scenario.AppliedFile, 0o600, `{"needs":2,"release":"v9.0.0","serial":2,"inventory":[]}`)
			o.refuses("apply INVENTORY", o.Current(), "too old", "ha-install v9.0.0 or later")
			h.Put(scenario.AppliedFile, 0o600, was)
		}},
	})
}

func TestAMasterDiesInTheMiddle(t *testing.T) {
	t.Parallel()
	dies := func(name string, edit func(*Operator), line, after string) sequence {
		return sequence{name, threeMasters, func(_ *testing.T, o *Operator) {
			edit(o)
			o.killAfter(line, after)
			o.PowerOff("cp-3")
		}}
	}
	takeAll(t, []sequence{
		dies("of rotate-ca --finish", func(o *Operator) { o.must(beginRotation) }, finishRotation, "lb-2: balancer"),
		dies("of a move to Cilium", func(o *Operator) { o.Edit(useCilium) }, "migrate network INVENTORY", "w-1: uncordon"),
		dies("of adding IPv6", func(o *Operator) { o.use(clusters.DualStack(o.Current())) }, "migrate network INVENTORY", "w-1: uncordon"),
		dies("of an upgrade", (*Operator).toWantedVersion, "upgrade INVENTORY", "cp-2: uncordon"),
		dies("of a change of the endpoint", (*Operator).toOtherVIP, "migrate endpoint INVENTORY", "cp-1: names"),
	})
}

func TestRotationsAmongOtherVerbs(t *testing.T) {
	t.Parallel()
	takeAll(t, []sequence{
		{"nothing restarts with new certificates during a finish", threeMasters, func(t *testing.T, o *Operator) {
			o.must(beginRotation)
			old := o.Backup()
			o.killAfter(finishRotation, "certificates")
			o.refuses("certs renew --all INVENTORY", o.Current(), "run: ha-install "+finishRotation)
			o.refuses("upgrade INVENTORY", o.Current(), "run: ha-install "+finishRotation)
			o.must("apply INVENTORY", finishRotation, "restore INVENTORY --from "+old) // the markers still know the old CAs
		}},
		{"the records outlive the masters that saw them begin", threeMasters, func(t *testing.T, o *Operator) {
			o.toOtherVIP()
			o.must("migrate endpoint INVENTORY", beginRotation)
			o.replaceAllMasters()
			o.says("status", strings.Join(o.Status(o.Current()).Warnings, "\n"), "the CAs are being replaced", "the endpoint has moved")
			o.wantRecordsInBackup()
			config, err := kubeconfig.Admin(t.Context(), o.connect())
			if err != nil {
				t.Fatal(err)
			}
			rotation, err := pki.DecodeRotation(o.World.Host("cp-1").Files[state.RotationRecord.Path].Content)
			if err != nil || rotation.OfOldCA(config.AuthInfos["prod-admin"].ClientCertificateData) || !rotation.TrustsNext(config.Clusters["prod"].CertificateAuthorityData) {
				t.Errorf("--finish would end the login of kubeconfig, or %v", err)
			}
			if o.WayOut(); string(o.World.Host("cp-1").Files[kubehost.PKIDir+"/ca.crt"].Content) != string(rotation.Next.CAPEM()) {
				t.Error("the old CA is still trusted")
			}
		}},
		{"a rotation does not begin during a move to Cilium", threeMasters, func(_ *testing.T, o *Operator) {
			o.Edit(useCilium)
			o.killAfter("migrate network INVENTORY", "w-1: uncordon")
			o.refuses(beginRotation, o.Current(), "run: ha-install migrate network INVENTORY")
		}},
		{"a restored key is no rotation to resume", threeMasters, func(t *testing.T, o *Operator) {
			o.World.SnapshotObjects = true
			old := o.Backup()
			o.must("certs rotate-encryption-key INVENTORY", "certs rotate-encryption-key --finish INVENTORY", "restore INVENTORY --from "+old)
			before, _ := o.World.Host("cp-1").EncryptionKeys()
			o.must("certs rotate-encryption-key INVENTORY")
			if after, _ := o.World.Host("cp-1").EncryptionKeys(); len(before) != 2 || after[0] == before[0] {
				t.Errorf("the keys were %q, and are %q", before, after)
			}
		}},
	})
}

func (o *Operator) wantRecordsInBackup() {
	seal, identity := scenario.NewSeal(o.t)
	b, err := scenario.BackUp(o.t.Context(), o.World, o.Current(), snapshot.Options{Directory: o.t.TempDir(), Seal: seal}, nil, nil)
	openers, unread := backup.LoadIdentities(identity, "")
	if err = errors.Join(err, unread); err != nil {
		o.t.Fatal(err)
	}
	files, err := backup.OpenKeys(filepath.Join(b.Path, backup.KeysFile), openers)
	for _, path := range []string{state.RotationRecord.Path, state.EndpointRecord.Path, scenario.AppliedFile} {
		if err != nil || !json.Valid(files[path]) {
			o.t.Errorf("the backup lacks %s, or %v", path, err)
		}
	}
}

func TestNoDaemonIsLeftDisabled(t *testing.T) {
	t.Parallel()
	takeAll(t, []sequence{{"every one on every host", threeMasters, func(t *testing.T, o *Operator) {
		var disabled, warnings []string
		for _, ih := range o.Current().Spec.Hosts {
			for name, unit := range o.World.Host(ih.Name).Units {
				daemon, isService := strings.CutSuffix(name, ".service")
				if !isService || !unit.Enabled || !unit.Active || daemon == "systemd-modules-load" {
					continue
				}
				unit.Enabled = false
				if name == declared.TunnelFilter { // a node boots into the cluster without it
					warnings = append(warnings, ih.Name+": "+name+" is disabled")
					continue
				}
				disabled = append(disabled, ih.Name+": "+daemon+" is disabled")
			}
		}
		warnings = append(warnings, disabled...)
		o.says("status", o.warnings(), warnings...)
		o.refuses("reboot INVENTORY", o.Current(), disabled...)
		if o.must("apply INVENTORY"); len(disabled) != 12 || len(warnings) != 16 || strings.Contains(o.warnings(), "is disabled") {
			t.Errorf("apply has not enabled all of %q", warnings)
		}
	}}})
}

func TestARenewalByHandIsNoticed(t *testing.T) {
	t.Parallel()
	takeAll(t, []sequence{{"until the controllers have restarted", threeMasters, func(t *testing.T, o *Operator) {
		const unloaded = "has not loaded its new certificate"
		phase.Pause(t.Context(), time.Hour)
		if err := o.World.Host("cp-2").Renew("scheduler.conf"); err != nil {
			t.Fatal(err)
		}
		o.says("status", strings.Join(o.Status(o.Current()).Warnings, "\n"), "cp-2: kube-scheduler "+unloaded)
		if o.must("certs renew INVENTORY"); strings.Contains(strings.Join(o.Status(o.Current()).Warnings, "\n"), unloaded) {
			t.Error("the warning outlasts the command that it names")
		}
	}}})
}

func TestTheOldEndpointStaysForWorkloadsWithoutPods(t *testing.T) {
	t.Parallel()
	takeAll(t, []sequence{{"a CronJob", threeMasters, func(_ *testing.T, o *Operator) {
		runs := func(argument string) {
			job := kubeapi.Object{"containers": []any{kubeapi.Object{"name": "c", "args": []any{argument}}}}
			for _, field := range []string{"spec", "template", "spec", "jobTemplate", "spec"} {
				job = kubeapi.Object{field: job}
			}
			o.World.API.Set("cronjobs", "shop", "nightly", job)
		}
		runs("--server=https://" + o.Current().Spec.Endpoint.Address())
		o.toOtherVIP()
		o.must("migrate endpoint INVENTORY")
		o.refuses("migrate endpoint --finish INVENTORY", o.Current(), "CronJob shop/nightly")
		runs("--server=https://" + o.Current().Spec.Endpoint.Address())
	}}})
}

// Whatever rewrites the balancers meets their files in any state of an interrupted change.
func TestBalancersAreRewrittenDuringAChangeOfTheEndpoint(t *testing.T) {
	t.Parallel()
	var all []sequence
	for name, then := range map[string]func(*Operator){
		"a worker dies":   func(o *Operator) { o.PowerOff("w-1") },
		"a master leaves": func(o *Operator) { o.Make(Move{What: "remove", Which: 3}) },
		"a master moves":  func(o *Operator) { o.Renumber("cp-2") },
		"all hosts move":  (*Operator).relocate,
	} {
		for which, mode := range []string{"local", "masters", "dedicated"} {
			all = append(all, sequence{name + " on the way to " + mode, fourMasters, func(_ *testing.T, o *Operator) {
				o.killAfter(strings.TrimPrefix(moveEndpoint(o, Move{Which: which}), "ha-install "), "cp-4: record")
				then(o)
			}})
		}
	}
	takeAll(t, all)
}
