package status

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/host"
	"github.com/ha-install/ha-install/provision/internal/advice"
	"github.com/ha-install/ha-install/provision/internal/diagnose"
	"github.com/ha-install/ha-install/provision/internal/gatekeeper"
	"github.com/ha-install/ha-install/provision/kubehost"
	"github.com/ha-install/ha-install/provision/layout"
	"github.com/ha-install/ha-install/provision/quorum"
	"github.com/ha-install/ha-install/provision/status/internal/certfiles"
)

func (c *evaluation) hostCauses(role inventory.Role) (all []Cause) {
	for _, h := range c.st.Hosts {
		if h.Role == role && !c.outOfService(h.Name) {
			all = append(all, hostDiagnosis{c, h}.causes()...)
		}
	}
	return all
}

// hostDiagnosis finds the causes on one host.
type hostDiagnosis struct {
	*evaluation
	h HostStatus
}

func (d hostDiagnosis) cause(kind, text string) Cause {
	return Cause{Kind: kind, Host: d.h.Name, Text: d.h.Name + ": " + text}
}

// causes returns what is certain. Only if nothing is, it returns the first thing that fails.
func (d hostDiagnosis) causes() []Cause {
	if d.h.SSH != OK {
		return []Cause{d.unreachable()}
	}
	if d.h.isBare() {
		return []Cause{d.bare()}
	}
	if d.h.APIServer != OK && d.missedRollback() {
		return []Cause{d.cause("rollback-missed", "it was away when an interrupted "+d.h.files.Note.Verb+" was rolled back").fixedBy(recoverCommand)}
	}
	if slices.Contains(d.st.found.StrayHolds, d.h.Name) && len(d.st.Running) == 0 {
		return []Cause{d.cause("not-installed", "a repair has stopped it, and then finished without it").fixedBy(applyCommand)}
	}
	if was := d.h.nodeFacts.otherAddress; was != "" {
		if d.h.files.NoNode && d.h.Role == inventory.RoleWorker { // it has no files that could move
			return []Cause{d.cause("not-installed", "it has lost its files, and its Node still has the address "+was).fixedBy(applyCommand)}
		}
		// Only a kubelet that runs can report a new address.
		if d.h.Kubelet == OK || d.h.Role != inventory.RoleWorker || d.st.found.Has(gatekeeper.AddressChange) {
			return []Cause{d.cause(string(diagnose.AddressGone), "its Node has the address "+was+", and the inventory says "+d.h.address).fixedBy(addressesCommand)}
		}
	}
	if d.h.forbidsTunnels() {
		return []Cause{d.tunnelsForbidden()}
	}
	var sure, vague []Cause
	for _, cause := range slices.Concat(d.damageCauses(), d.certificateCauses(), d.strayCauses(), d.componentCauses(), d.diskCauses(), d.clockCauses()) {
		if cause.vague {
			vague = append(vague, cause)
		} else if !slices.ContainsFunc(sure, func(known Cause) bool { return known.command == cause.command }) {
			sure = append(sure, cause)
		}
	}
	if len(sure) > 0 {
		return sure
	}
	return vague[:min(len(vague), 1)]
}

// missedRollback reports whether the host still takes part in a restore that the others have abandoned.
func (d hostDiagnosis) missedRollback() bool {
	own := d.h.files.Note
	return own != nil && !own.Abandoned && slices.ContainsFunc(d.st.Hosts, func(h HostStatus) bool {
		return h.files.Note != nil && h.files.Note.Abandoned && h.files.Note.Token == own.Token
	})
}

// isBare reports whether a control plane node was found without any certificate.
func (h HostStatus) isBare() bool {
	return h.Role == inventory.RoleControlPlane && h.pem != nil && len(h.pem) == 0
}

func (d hostDiagnosis) bare() Cause {
	if m, _ := d.st.member(d.h.Name); m.Role == quorum.Voter && m.ID != 0 {
		return d.rebuildMember(d.cause("data-missing", "it has lost its files, as after a reinstall, but etcd still counts it as a member"))
	}
	if !d.st.Quorum.State.HasQuorum() && slices.ContainsFunc(d.st.Hosts, func(h HostStatus) bool { return h.files.Marker.Established && !h.isBare() }) {
		return d.cause("not-installed", "it has no files of the cluster, and cannot join without quorum").fixedBy(recoverCommand)
	}
	return d.cause("not-installed", "it has not joined the cluster").fixedBy(applyCommand)
}

func (h HostStatus) forbidsTunnels() bool {
	return strings.Contains(h.Kubelet+h.APIServer, host.TunnelsForbidden)
}

func (d hostDiagnosis) tunnelsForbidden() Cause {
	return d.cause("tunnels-forbidden", host.TunnelsForbidden+", so its components could not be checked").
		shownBy(advice.New("sshd -T | grep -E 'forwarding|permitopen'"), "They may all work. To check them, "+host.TunnelRemedy+".").onHost()
}

func (d hostDiagnosis) certificateCauses() (all []Cause) {
	if slices.ContainsFunc(d.expiring, func(h HostStatus) bool { return h.Name == d.h.Name }) {
		cause := Cause{Kind: string(diagnose.CertificateExpired), Host: d.h.Name, Text: expiryText(d.h, d.st.At)}
		if renewable(d.h.Expires.File) {
			all = append(all, cause.fixedBy(renewCommand))
		} else {
			all = append(all, cause.shownBy(advice.New("ha-install certs check INVENTORY"), "A CA cannot be renewed. Replace the CA set."))
		}
	}
	if d.st.hasSymptoms(d.h) { // without them the cluster may be using CAs that we do not know of
		if file, ca := certfiles.Foreign(d.h.pem); file != "" {
			all = append(all, d.cause(string(diagnose.CertificateForeign), fmt.Sprintf("%s was not issued by %s", file, ca)).fixedBy(renewAllCommand))
		}
	}
	return all
}

func (d hostDiagnosis) strayCauses() (all []Cause) {
	for _, file := range d.h.StrayManifests {
		all = append(all, d.cause("stray-manifest", file+" defines a static pod a second time, and the kubelet may run it instead").
			fixedBy(advice.New("mv --backup=numbered %s %s", file, path.Dir(kubehost.ManifestDir)+"/")).onHost())
	}
	return all
}

func (d hostDiagnosis) diskCauses() (all []Cause) {
	for _, disk := range d.h.Disks {
		switch {
		case disk.ReadOnly:
			all = append(all, d.cause("disk-read-only", "the file system of "+disk.Path+" is read-only").
				shownBy(advice.New("journalctl -k -p warning"), "The kernel does that after an error of the disk. Check the disk, and reboot the host.").onHost())
		case disk.Used >= diskRefuse:
			all = append(all, d.cause(string(diagnose.DiskFull), diskText(disk)).
				shownBy(advice.New("du -xah %s | sort -h | tail", disk.Path), "Free space there, or enlarge the file system.").onHost())
		case disk.InodesUsed >= diskRefuse:
			all = append(all, d.cause(string(diagnose.DiskFull), inodesText(disk)).
				shownBy(advice.New("du -x --inodes %s | sort -n | tail", disk.Path), "Delete files there.").onHost())
		}
	}
	return all
}

func (d hostDiagnosis) clockCauses() []Cause {
	if !slices.ContainsFunc(d.crossed, func(x quorum.Crossing) bool { return x.Subject == d.h.Name && x.What == clockOffset && x.Refuses }) {
		return nil
	}
	return []Cause{d.cause(string(diagnose.Clock), fmt.Sprintf("its clock is %s from this machine's", d.h.Clock)).
		fixedBy(advice.New("timedatectl set-ntp true")).onHost().noting("The host needs a time service, such as systemd-timesyncd or chrony.")}
}

// componentCauses explains each component that has a symptom.
func (d hostDiagnosis) componentCauses() (all []Cause) {
	for _, component := range allComponents {
		symptom := d.st.symptom(d.h, component)
		if symptom == "" {
			continue
		}
		if cause, here := d.explain(component, symptom); here {
			cause.Component = string(component)
			all = append(all, cause)
		}
	}
	return all
}

// explain returns false if the cause is elsewhere.
func (d hostDiagnosis) explain(component diagnose.Component, symptom string) (Cause, bool) {
	i := slices.IndexFunc(d.h.logs.findings, func(f diagnose.Finding) bool { return f.Component == component })
	m, _ := d.st.member(d.h.Name)
	switch {
	case component == diagnose.Etcd && d.h.EtcdDataGone && m.Role != quorum.NoRole:
		return d.rebuildMember(d.cause("data-missing", "etcd's data is missing from "+kubehost.EtcdDir)).noting("If you have moved the data, put it back instead."), true
	case i < 0:
		return d.silent(diagnose.Finding{Component: component}, symptom)
	}
	f := d.h.logs.findings[i]
	cause := d.cause(string(f.Kind), f.What())
	cause.LastWords = f.Words
	switch {
	case !f.Installed:
		return d.notInstalled(f), true
	case f.Kind == diagnose.Dependency && component == diagnose.Kubelet && d.h.Containerd == "" && !d.st.adopted: // containerd has no unit
		return d.notInstalled(f), true
	case f.Kind == diagnose.Dependency:
		return Cause{}, false
	case f.Kind != "":
		return d.remedy(cause, f), true
	case !f.Running && !component.IsPod():
		return d.stopped(component), true
	case !f.Running:
		return d.cause("stopped", f.What()).shownBy(diagnose.Kubelet.LogCommand(), "The kubelet should start it within a minute. Its log says why it does not.").onHost().uncertain(), true
	}
	return d.silent(f, symptom)
}

// stopped leaves two units to apply: keepalived, whose settings may be about to change, and the
// kubelet of a host that may have to join first.
func (d hostDiagnosis) stopped(unit diagnose.Component) Cause {
	cause := d.cause("stopped", string(unit)+" is stopped")
	if m, _ := d.st.member(d.h.Name); unit == diagnose.Kubelet && m.State == quorum.MemberAbsent && d.h.files.Marker.Established && d.st.Quorum.State.HasQuorum() {
		return d.rejoin(d.cause(string(diagnose.Removed), "it is stopped, and not a member of etcd"))
	}
	if unit == diagnose.Keepalived || unit == diagnose.Kubelet && (d.h.Node == nodeMissing || d.h.files.NoNode) {
		return cause.fixedBy(applyCommand)
	}
	return cause.fixedBy(advice.New("systemctl enable --now %s", string(unit))).onHost()
}

func (d hostDiagnosis) notInstalled(f diagnose.Finding) Cause {
	m, listed := d.st.member(d.h.Name)
	if !f.Component.IsPod() || listed && m.Role != quorum.Voter {
		return d.cause("not-installed", "it has not been set up completely").fixedBy(applyCommand)
	}
	return d.rewriteManifests(d.cause("manifest-missing", "the manifest of "+string(f.Component)+" is missing from "+kubehost.ManifestDir))
}

// silent explains a component that runs and complains of nothing, by its symptom.
func (d hostDiagnosis) silent(f diagnose.Finding, symptom string) (Cause, bool) {
	m, _ := d.st.member(d.h.Name)
	quorate := d.st.Quorum.State.HasQuorum()
	switch {
	case f.Component == diagnose.Kubelet && symptom == nodeMissing:
		return d.cause("node-missing", "its Node was deleted, or the host has not joined yet").fixedBy(applyCommand), true
	case f.Component == diagnose.Kubelet && d.h.nodeFacts.lacksNetwork:
		return d.cause("pod-network", "its Node has no pod network").fixedBy(applyCommand).uncertain(), true
	case f.Component == diagnose.Kubelet && symptom == d.h.Node:
		return d.cause("node-not-ready", "its Node is "+symptom).shownBy(advice.New("kubectl describe node %s", d.h.Name), "Its conditions and events say more.").uncertain(), true
	case f.Component == diagnose.Etcd && m.State == quorum.MemberAlarm, f.Component.IsPod() && d.hasAlarm(quorum.KindNoSpace):
		return Cause{}, false
	case f.Component == diagnose.Etcd && m.State == quorum.MemberAbsent:
		return d.rejoin(d.cause(string(diagnose.Removed), "it is not a member of etcd")), true
	case f.Component == diagnose.Etcd && m.State == quorum.MemberIsolated && quorate:
		return d.cause("network", "its etcd runs, but is cut off from the other members").shownBy(preflightCommand, "Let port 2380 pass between the control plane nodes."), true
	case f.Component.IsPod() && !quorate:
		return Cause{}, false
	}
	return d.cause("not-answering", fmt.Sprintf("%s does not work: %s", f.Component, symptom)).
		shownBy(f.Component.LogCommand(), "If it has just started, wait a minute. Otherwise read its log.").onHost().uncertain(), true
}

// remedy gives a cause the command for what the component has said.
func (d hostDiagnosis) remedy(cause Cause, f diagnose.Finding) Cause {
	master := d.h.Role == inventory.RoleControlPlane
	switch f.Kind {
	case diagnose.LogOutOfRange, diagnose.DamagedData:
		return d.rebuildMember(cause)
	case diagnose.Removed:
		return d.rejoin(cause)
	case diagnose.DiskFull:
		full := cmp.Or(append(d.diskCauses(), Cause{}.shownBy(advice.New("df -h; df -i"), "Free space there."))...)
		return cause.running(full.command).advising(full.note).onHost()
	case diagnose.CertificateExpired:
		return cause.fixedBy(renewCommand)
	case diagnose.CertificateForeign, diagnose.BadCertificateFile:
		switch {
		case f.Component == diagnose.Kubelet && !master:
			return cause.fixedBy(applyCommand).
				advising(advice.Say("That helps a worker that missed a rotation of the CAs. For any other, run: ").Run(renewAllCommand))
		case f.Component == diagnose.HAProxy:
			return cause.fixedBy(applyCommand)
		case f.Kind == diagnose.BadCertificateFile:
			return cause.fixedBy(renewCommand)
		}
		return cause.fixedBy(renewAllCommand)
	case diagnose.Clock:
		return cause.shownBy(advice.New("timedatectl"), "Set the clock of this host, or of the host that issued the certificate.").onHost()
	case diagnose.PortInUse:
		if p := f.Holder; p != nil && p.PID > 1 {
			return cause.fixedBy(advice.New("kill %s && systemctl restart %s", fmt.Sprint(p.PID), unitOf(f.Component))).onHost().
				noting("First make sure that you can do without " + p.Name + ", and that it does not start again.")
		}
		return cause.shownBy(advice.New("ss -ltnp"), "Stop the program that has the port.").onHost()
	case diagnose.AddressGone:
		return cause.fixedBy(addressesCommand).noting("First write its new address into the inventory.")
	case diagnose.Swap:
		return cause.fixedBy(advice.New("swapoff -a && systemctl mask swap.target")).onHost().
			noting("Preflight names anything else that turns swap on at the next boot.")
	case diagnose.MissingImage, diagnose.MissingProgram:
		return cause.fixedBy(applyCommand).noting("If a manifest names a wrong image, correct the manifest instead.")
	case diagnose.BadConfig:
		return d.reconfigure(cause, f)
	}
	// A pod that was killed, or lost what it needs, also ends with words that explain nothing.
	cause.vague = f.Component.IsPod()
	return cause.shownBy(f.Component.LogCommand(), "ha-install does not know this error. The log may say more.").onHost()
}

// unitOf returns the unit whose restart starts a component at once. The kubelet waits up to five minutes before it
// restarts a pod, and systemd gives a unit up.
func unitOf(c diagnose.Component) string {
	if c.IsPod() {
		c = diagnose.Kubelet
	}
	return string(c)
}

func (d hostDiagnosis) reconfigure(cause Cause, f diagnose.Finding) Cause {
	switch {
	case f.Component.IsPod():
		return d.rewriteManifests(cause)
	case f.Component == diagnose.Kubelet && strings.Contains(f.Words, "flag"):
		return cause.shownBy(advice.New("systemctl cat kubelet"), "Correct the flag in one of the files that the unit reads.").onHost()
	case f.Component == diagnose.Kubelet:
		return cause.fixedBy(advice.New("kubeadm upgrade node phase kubelet-config && systemctl restart kubelet")).onHost().
			noting("This writes the cluster's kubelet configuration to the host again. If the error is in the inventory, correct it there.")
	case d.st.adopted && f.Component == diagnose.Containerd:
		return cause.shownBy(advice.New("containerd config dump"), "Correct /etc/containerd/config.toml.").onHost()
	}
	return cause.fixedBy(applyCommand)
}

// rewriteManifests has upgrade write the manifests again, which it does only while all other
// control plane nodes work.
func (d hostDiagnosis) rewriteManifests(cause Cause) Cause {
	others := 0
	for _, h := range d.st.Hosts {
		if h.Role != inventory.RoleControlPlane || h.Name == d.h.Name {
			continue
		}
		if others++; h.SSH != OK || d.st.hasSymptoms(h) {
			others = 0
			break
		}
	}
	if others < 2 {
		return cause.shownBy(advice.New("ls -l %s", kubehost.ManifestDir, layout.PreUpgradeRoot), "Correct the manifest by hand. The kubelet then starts the pod.").onHost()
	}
	return cause.fixedBy(advice.New("ha-install upgrade INVENTORY")).noting("This writes the manifests again from the inventory. If the error is in the inventory, correct it first.")
}

// rebuildMember is the remedy for a member whose data is of no more use. replace needs quorum, and
// must be given all such members at once.
func (d hostDiagnosis) rebuildMember(cause Cause) Cause {
	if !d.st.Quorum.State.HasQuorum() {
		return cause.fixedBy(recoverCommand)
	}
	return cause.fixedBy(advice.Replace(d.withoutData()...))
}

func (d hostDiagnosis) withoutData() (lost []string) {
	for _, h := range d.st.Hosts {
		unusable := slices.ContainsFunc(h.logs.findings, func(f diagnose.Finding) bool { return f.Kind.LosesData() })
		if d.st.symptom(h, diagnose.Etcd) != "" && (h.EtcdDataGone || h.isBare() || unusable) {
			lost = append(lost, h.Name)
		}
	}
	return lost
}

// rejoin is the remedy for a control plane node whose etcd is not a member of the cluster.
func (d hostDiagnosis) rejoin(cause Cause) Cause {
	switch m, _ := d.st.member(d.h.Name); {
	case !d.st.Quorum.State.HasQuorum():
		return cause.shownBy(planRecoverCommand, "The plan shows which data each control plane node has.")
	case m.Role != quorum.NoRole:
		return cause.fixedBy(advice.Replace(d.h.Name))
	}
	return cause.fixedBy(advice.New("ha-install remove INVENTORY %s && ha-install apply INVENTORY", d.h.Name))
}
