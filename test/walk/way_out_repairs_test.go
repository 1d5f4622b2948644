package walk

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/workflow/apply"
	"github.com/ha-install/ha-install/provision/workflow/reboot"
)

const disarm = "etcd alarms disarm INVENTORY"

func (o *Operator) mustFill() {
	if !o.FillEtcd() {
		o.t.Fatal("the cluster takes no writes")
	}
}

// mends demands that apply repairs a kubelet, and then says that it has left the rest to another command.
func (o *Operator) mends(name, next string) {
	err := o.Run("ha-install apply INVENTORY", o.Current(), Kill{})
	if err == nil || !o.runs(name, "kubelet") {
		o.t.Fatalf("want a kubelet on %s, and an error; got %v", name, err)
	}
	o.says("apply", err.Error(), "repaired the hosts, but applied nothing else", "run: ha-install "+next)
}

func TestRepairsRunDuringOtherWork(t *testing.T) {
	t.Parallel()
	takeAll(t, []sequence{
		{"a worker gets its kubelet back before the start", threeMasters, func(_ *testing.T, o *Operator) {
			o.must("shutdown INVENTORY")
			o.powerReturns(nil)
			o.BreakKubelet("w-1")
			o.mends("w-1", "start")
		}},
		{"and during an upgrade", threeMasters, func(_ *testing.T, o *Operator) {
			o.toWantedVersion()
			o.killAfter("upgrade INVENTORY", "cp-2: readmit")
			o.BreakKubelet("w-1")
			o.mends("w-1", "upgrade")
		}},
		{"a master gets it back although its member is down", threeMasters, func(_ *testing.T, o *Operator) {
			o.BreakKubelet("cp-2")
			o.PowerOff("cp-2")
			o.PowerOn("cp-2")
			o.must("apply INVENTORY")
		}},
		{"the last balancer returns during an upgrade", threeMasters, func(_ *testing.T, o *Operator) {
			o.must("maintenance begin INVENTORY lb-1")
			o.toWantedVersion()
			o.killAfter("upgrade INVENTORY", "cp-2: readmit")
			o.PowerOff("lb-2")
			o.must("maintenance end INVENTORY lb-1")
		}},
		{"and before an upgrade that only the inventory has", threeMasters, func(_ *testing.T, o *Operator) {
			o.must("maintenance begin INVENTORY lb-1")
			o.toWantedVersion()
			o.PowerOff("lb-2")
			o.must("maintenance end INVENTORY lb-1")
		}},
		{"a worker returns during an upgrade", threeMasters, func(_ *testing.T, o *Operator) {
			o.must("maintenance begin INVENTORY w-1")
			o.toWantedVersion()
			o.killAfter("upgrade INVENTORY", "cp-2: readmit")
			o.must("maintenance end INVENTORY w-1")
		}},
		{"etcd fills while a master is out of service", threeMasters, func(_ *testing.T, o *Operator) {
			o.must("maintenance begin INVENTORY cp-3")
			o.mustFill()
			o.must(disarm)
		}},
		{"and is freed as soon as that master runs", threeMasters, func(_ *testing.T, o *Operator) {
			o.must("maintenance begin INVENTORY cp-3")
			o.killAfter("maintenance end INVENTORY cp-3", "cp-3: start-kubelet")
			o.mustFill()
			o.must(disarm)
		}},
		{"etcd is freed without a worker and a balancer, and with any version", threeMasters, func(_ *testing.T, o *Operator) {
			o.mustFill()
			o.PowerOff("w-1")
			o.runOnHost("lb-2", "systemctl stop haproxy")
			o.toWantedVersion()
			o.must(disarm, "etcd defragment --all INVENTORY", "etcd move-leader INVENTORY")
			o.use(o.Files[0])
			o.PowerOn("w-1")
		}},
		{"etcd is defragmented during an upgrade", threeMasters, func(_ *testing.T, o *Operator) {
			o.toWantedVersion()
			o.killAfter("upgrade INVENTORY", "cp-2: readmit")
			o.must("etcd defragment --all INVENTORY")
		}},
		{"a master that had begun to join has missed new keys", threeMasters, func(t *testing.T, o *Operator) {
			old := o.Current()
			o.killAfter("apply INVENTORY", o.AddMaster()+": certificates")
			for _, verb := range []string{"service-account-key", "service-account-key --finish", "encryption-key", "encryption-key --finish"} {
				if err := o.Run("ha-install certs rotate-"+verb+" INVENTORY", old, Kill{}); err != nil {
					t.Fatal(err)
				}
			}
		}},
	})
}

// overtaken runs apply, and lets a colleague's run come between its first reading and its lock.
func (o *Operator) overtaken(colleague session.Workflow) error {
	ctx := o.World.Begin(o.t.Context(), nil)
	run := func(w session.Workflow) error {
		s := session.Connect(ctx, o.Current(), o.sites.dirs[0], o.World.Dial)
		defer func() { _ = s.Close() }()
		return w.Run(ctx, s, nil, &phase.Runner{})
	}
	own := apply.Workflow(apply.Options{})
	open := own.Open
	own.Open = func(ctx context.Context, s *session.Session) (session.Job, error) {
		if err := run(colleague); err != nil {
			o.t.Fatal(err)
		}
		return open(ctx, s)
	}
	return run(own)
}

func TestWhatWasReadBeforeTheLockIsCheckedUnderIt(t *testing.T) {
	t.Parallel()
	var rows []sequence
	for _, name := range []string{"w-1", "cp-2"} {
		rows = append(rows, sequence{name, threeMasters, func(t *testing.T, o *Operator) {
			ih, _ := o.Current().HostByName(name)
			options := reboot.MaintenanceOptions{Host: ih}
			for _, colleague := range []session.Workflow{reboot.BeginMaintenance(options), reboot.EndMaintenance(options)} {
				err := o.overtaken(colleague)
				if refusal, is := errors.AsType[*failure.ConflictError](err); !is || !strings.Contains(refusal.What, "another run has changed") {
					t.Fatalf("apply after %s: %v", colleague.Verb, err)
				}
			}
		}})
	}
	takeAll(t, rows)
}
