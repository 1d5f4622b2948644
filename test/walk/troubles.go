package walk

import (
	"bytes"
	"maps"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	certutil "k8s.io/client-go/util/cert"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/machine/certs"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/report/status"
	"github.com/ha-install/ha-install/test/fake/sim"
)

// Damage takes an item from a host, by the Kind and Name that status.Declared gives it. What runs there
// goes on until it is restarted. It fails for an item that the simulated host does not have.
func (o *Operator) Damage(name, kind, item string) error {
	o.pause()
	had := maps.Clone(o.World.Host(name).Files)
	if err := o.World.Damage(name, kind, item); err != nil {
		return err
	}
	ih, _ := o.Current().HostByName(name)
	if file := sim.ProgramFile(item); had[file].Content != nil && (o.Current().IsAdopted() || writtenByKubeadm(ih, file)) {
		o.byHand = append(o.byHand, lostFile{name, ih.InternalAddress, file, had[file]})
	}
	o.note("# %s loses the %s %s", name, kind, item)
	return nil
}

// writtenByKubeadm reports whether apply leaves a file to a command that status prints for the host.
func writtenByKubeadm(ih inventory.Host, file string) bool {
	return strings.HasPrefix(file, "/var/lib/kubelet/") || file == kubehost.KubeletConf && ih.Role == inventory.RoleControlPlane
}

// lostFile is one that no verb brings back: root runs kubeadm for it, or it belongs to the owner of an adopted host.
type lostFile struct {
	host, address, path string
	sim.File
}

// mendByHand stands for that work, which the simulator cannot run. A host that is no node any more only gets its owner's software.
func (o *Operator) mendByHand() {
	o.pause()
	for _, lost := range o.byHand {
		files := o.World.Host(lost.host).Files
		_, adopted := files[layout.AdoptedFile]
		ownersSoftware := adopted && !strings.HasPrefix(lost.path, "/etc/kubernetes/") && !strings.HasPrefix(lost.path, "/var/lib/kubelet/")
		if files[lost.path].Content == nil && (ownersSoftware || files[kubehost.PKIDir+"/ca.crt"].Content != nil) {
			o.note("# %s gets %s back by hand", lost.host, lost.path)
			before := lost.Content
			if ih, listed := o.Current().HostByName(lost.host); listed && o.hasMovedFiles(ih) { // as kubeadm would write it now
				lost.Content = bytes.ReplaceAll(lost.Content, []byte(lost.address), []byte(ih.InternalAddress))
			}
			o.World.PutBack(lost.host, lost.path, lost.File)
			if !bytes.Equal(before, lost.Content) { // kubeadm restarts the kubelet, which then reports that address
				o.World.Crash(lost.host, "kubelet.service")
			}
		}
	}
}

// hasMovedFiles reports whether a host's kubelet has a certificate for the inventory's address.
func (o *Operator) hasMovedFiles(ih inventory.Host) bool {
	chain, err := certutil.ParseCertsPEM(o.World.Host(ih.Name).Files[certs.KubeletServer].Content)
	return err == nil && chain[0].VerifyHostname(ih.InternalAddress) == nil
}

// Crash ends a daemon, such as kubelet. systemd starts it again unless Damage has taken what it needs.
func (o *Operator) Crash(name, daemon string) {
	o.note("# %s of %s crashes", daemon, name)
	o.World.Crash(name, daemon+".service")
}

// BreakKubelet deletes a node's kubelet program and ends the kubelet, so that its Node is not ready.
func (o *Operator) BreakKubelet(name string) {
	o.t.Helper()
	if err := o.Damage(name, "program", "kubelet"); err != nil {
		o.t.Fatal(err)
	}
	o.Crash(name, "kubelet")
}

// FillEtcd raises NOSPACE. It reports false if the cluster took no writes before.
func (o *Operator) FillEtcd() bool {
	o.pause()
	filled := o.World.Fill()
	if filled {
		o.note("# etcd is full")
	}
	return filled
}

// GuardNodes installs the webhook of [sim.World.GuardNodes].
func (o *Operator) GuardNodes() {
	o.pause()
	o.note("# the webhook %s guards updates of Nodes", sim.Guard)
	o.World.GuardNodes()
}

// RevertDisk gives a host the disk that it had some moves ago, and boots it.
func (o *Operator) RevertDisk(name string, to *sim.Disks) {
	o.pause()
	o.note("# %s returns to an older disk", name)
	o.destroy(name)
	o.World.Revert(name, to)
	o.World.PowerOn(name)
	o.books.olderKeys[name], _ = o.World.Host(name).EncryptionKeys()
}

// damage takes the first item from Move.Item on that the host has. Half of the time its daemons notice at once.
func damage(o *Operator, m Move) string {
	name := o.hostOf(m)
	ih, _ := o.Current().HostByName(name)
	items, err := status.Declared(o.Current(), ih)
	if err != nil {
		o.wrong("the declaration of %s: %v", name, err)
	}
	if !o.mayDie(name) {
		return ""
	}
	for i := range items {
		if item := items[(m.Item+i)%len(items)]; o.Damage(name, string(item.Kind), item.Name) == nil {
			break
		}
	}
	if m.Item >= 500 {
		o.PowerOff(name)
		o.PowerOn(name)
	}
	return ""
}

func breakKubelet(o *Operator, m Move) string {
	nodes := append(o.Current().Nodes(), slices.Repeat(o.Current().Workers(), 2)...)
	if name := nodes[m.Which%len(nodes)].Name; o.mayDie(name) && o.Damage(name, "program", "kubelet") == nil {
		o.Crash(name, "kubelet")
	}
	return ""
}

// olderDisk goes back by up to three commands.
func olderDisk(o *Operator, m Move) string {
	if name := o.hostOf(m); len(o.disks) > 0 && o.mayDie(name) {
		o.RevertDisk(name, o.disks[max(0, len(o.disks)-1-m.Item%3)])
	}
	return ""
}

// mayDie spares what a walk could not replace: the last master with data, and the last balancer.
func (o *Operator) mayDie(name string) bool {
	ih, _ := o.Current().HostByName(name)
	balancers := inventory.DedicatedBalancers(o.Current().Spec.Hosts)
	switch {
	case o.World.Host(name).Off():
		return false
	case ih.Role == inventory.RoleControlPlane:
		return o.mayLose(name)
	case ih.Role == inventory.RoleLoadBalancer:
		return len(balancers)-len(o.offAmong(balancers)) > 1
	}
	return true
}

// victimOf returns the host that dies during a move's command, or "". The command may itself take a master away.
func (o *Operator) victimOf(m Move) string {
	hosts := o.Current().Spec.Hosts
	ih := hosts[m.Item%len(hosts)]
	if !o.mayDie(ih.Name) || ih.Role == inventory.RoleControlPlane && len(o.World.MostRecent()) < 3 {
		return ""
	}
	return ih.Name
}

// cordonFaults returns those of our cordons beside which status must not pass: one that it does not mention, and all
// if they leave no worker for the tenants.
func (o *Operator) cordonFaults(file *inventory.Cluster, st status.Status) (faults []string) {
	ours := func(ih inventory.Host) bool {
		node := o.World.API.Get("nodes", "", ih.Name)
		cordoned, _, _ := unstructured.NestedBool(node, "spec", "unschedulable") // false without a Node
		by, _, _ := unstructured.NestedString(node, "metadata", "annotations", kube.CordonedBy)
		return cordoned && by != ""
	}
	open := slices.ContainsFunc(file.Workers(), func(ih inventory.Host) bool { return !ours(ih) })
	for _, ih := range file.Nodes() {
		mentioned := len(st.Unfinished) > 0 || slices.ContainsFunc(st.Warnings, func(text string) bool {
			return strings.Contains(text, ih.Name) && strings.Contains(text, "cordon")
		})
		if ours(ih) && (!mentioned || !open && ih.Role == inventory.RoleWorker) {
			faults = append(faults, ih.Name+" has a cordon of ours")
		}
	}
	return faults
}
