package advise

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/advice"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/machine/certs"
	"github.com/ha-install/ha-install/provision/machine/diagnose"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/report/status/facts"
	"github.com/ha-install/ha-install/provision/report/status/judge"
	"github.com/ha-install/ha-install/provision/run/gatekeeper"
	"github.com/ha-install/ha-install/provision/run/state"
)

func (c *diagnosis) hostCauses(role inventory.Role) (all []facts.Cause) {
	for _, h := range c.st.Hosts {
		if h.Role == role && !c.st.OutOfService(h.Name) {
			all = append(all, hostDiagnosis{c, h}.causes()...)
		}
	}
	return all
}

// hostDiagnosis finds the causes on one host.
type hostDiagnosis struct {
	*diagnosis
	h facts.Host
}

func (d hostDiagnosis) cause(kind, text string) facts.Cause {
	return facts.Cause{Kind: kind, Host: d.h.Name, Text: d.h.Name + ": " + text}
}

// causes returns what is certain. Only if nothing is, it returns the first thing that fails.
func (d hostDiagnosis) causes() []facts.Cause {
	if d.h.BadSSHSettings != "" || slices.Contains(d.foreignMasters(), d.h.Name) { // the cause is not the host's alone
		return nil
	}
	if d.h.SSH != facts.OK {
		return []facts.Cause{d.unreachable()}
	}
	if d.h.IsBare() {
		return []facts.Cause{d.bare()}
	}
	if d.h.APIServer != facts.OK && d.missedRollback() {
		return []facts.Cause{d.cause("rollback-missed", "it was away when an interrupted "+d.h.Files.Note.Verb+" was rolled back").FixedBy(facts.Recover)}
	}
	if slices.Contains(d.st.Found.StrayHolds, d.h.Name) && len(d.st.Running) == 0 {
		cause := d.cause("not-installed", "it was stopped by an operation that has ended without it").FixedBy(facts.Apply)
		if d.h.Role == inventory.RoleWorker {
			cause.Component = string(diagnose.Kubelet)
		}
		return []facts.Cause{cause}
	}
	movedMaster := slices.Contains(d.st.Found.Moved, d.h.Name) || d.h.Role == inventory.RoleControlPlane && d.h.NodeFacts.OtherAddress != ""
	if movedMaster && d.givenUp(d.h.Name) {
		return []facts.Cause{d.rejoin(d.cause(string(diagnose.Removed), "it has a new address, and is not a member of etcd"))}
	}
	if was := d.h.NodeFacts.OtherAddress; was != "" {
		if d.h.Files.NoNode && d.h.Role == inventory.RoleWorker { // it has no files that could move
			return []facts.Cause{d.cause("not-installed", "it has lost its files, and its Node still has the address "+was).FixedBy(facts.Apply)}
		}
		// Only a kubelet that runs can report a new address.
		if d.h.Kubelet == facts.OK || d.st.Found.Has(gatekeeper.AddressChange) {
			return []facts.Cause{d.cause(string(diagnose.AddressGone), "its Node has the address "+was+", and the inventory says "+d.h.Address).FixedBy(facts.Addresses)}
		}
	}
	if d.h.ForbidsTunnels() {
		return []facts.Cause{d.tunnelsForbidden()}
	}
	if m, _ := d.st.Member(d.h.Name); slices.Contains(d.st.Found.MissedRotation, d.h.Name) && m.State == quorum.MemberDead && d.st.Quorum.State.HasQuorum() {
		lost := slices.Compact(slices.Sorted(slices.Values(append(d.withoutData(), d.h.Name))))
		return []facts.Cause{d.cause(string(diagnose.CertificateForeign), "it has CAs that the cluster has replaced").FixedBy(advice.Replace(lost...))}
	}
	var sure, vague []facts.Cause
	for _, cause := range slices.Concat(d.damageCauses(), d.certificateCauses(), d.strayCauses(), d.componentCauses(), d.diskCauses(), d.clockCauses(), d.decayCauses()) {
		if cause.Vague {
			vague = append(vague, cause)
		} else if !slices.ContainsFunc(sure, func(known facts.Cause) bool { return known.Command == cause.Command }) {
			sure = append(sure, cause)
		}
	}
	if len(sure) == 0 {
		sure = d.changedFileCauses()
	}
	if len(sure) > 0 {
		return sure
	}
	return vague[:min(len(vague), 1)]
}

// missedRollback reports whether the host still takes part in a restore that the others have abandoned.
func (d hostDiagnosis) missedRollback() bool {
	own := d.h.Files.Note
	return own != nil && !own.Abandoned && slices.ContainsFunc(d.st.Hosts, func(h facts.Host) bool {
		return h.Files.Note != nil && h.Files.Note.Abandoned && h.Files.Note.Token == own.Token
	})
}

func (d hostDiagnosis) bare() facts.Cause {
	if m, _ := d.st.Member(d.h.Name); m.Role == quorum.Voter && m.ID != 0 {
		return d.rebuildMember(d.cause("data-missing", "it has lost its files, as after a reinstall, but etcd still counts it as a member"))
	}
	if !d.st.Quorum.State.HasQuorum() && slices.ContainsFunc(d.st.Hosts, func(h facts.Host) bool { return h.Files.Marker.Established && !h.IsBare() }) {
		return d.cause("not-installed", "it has no files of the cluster, and cannot join without quorum").FixedBy(facts.Recover)
	}
	return d.cause("not-installed", "it has not joined the cluster").FixedBy(facts.Apply)
}

func (d hostDiagnosis) tunnelsForbidden() facts.Cause {
	return d.cause("tunnels-forbidden", host.TunnelsForbidden+", so its components could not be checked").
		ShownBy(advice.New("sshd -T | grep -E 'forwarding|permitopen'"), "They may all work. To check them, "+host.TunnelRemedy+".").OnHost()
}

func (d hostDiagnosis) certificateCauses() (all []facts.Cause) {
	if slices.ContainsFunc(d.verdict.Expiring, func(h facts.Host) bool { return h.Name == d.h.Name }) {
		cause := facts.Cause{Kind: string(diagnose.CertificateExpired), Host: d.h.Name, Text: judge.ExpiryText(d.h, d.st.At)}
		if facts.Renewable(d.h.Expires.File) {
			all = append(all, cause.FixedBy(facts.Renew))
		} else {
			all = append(all, cause.ShownBy(advice.New("ha-install certs check INVENTORY"), "A CA cannot be renewed. Replace the CA set."))
		}
	}
	if d.st.HasSymptoms(d.h) { // without them the cluster may be using CAs that we do not know of
		if file, ca := certs.Foreign(d.h.PEM); file != "" {
			all = append(all, d.cause(string(diagnose.CertificateForeign), fmt.Sprintf("%s was not issued by %s", file, ca)).FixedBy(facts.RenewAll))
		}
	}
	return all
}

func (d hostDiagnosis) strayCauses() (all []facts.Cause) {
	for _, file := range d.h.StrayManifests {
		all = append(all, d.cause("stray-manifest", file+" defines a static pod a second time, and the kubelet may run it instead").
			FixedBy(advice.New("mv --backup=numbered %s %s", file, path.Dir(kubehost.ManifestDir)+"/")).OnHost())
	}
	return all
}

func (d hostDiagnosis) diskCauses() (all []facts.Cause) {
	for _, disk := range d.h.Disks {
		switch {
		case disk.ReadOnly:
			all = append(all, d.cause("disk-read-only", "the file system of "+disk.Path+" is read-only").
				ShownBy(advice.New("journalctl -k -p warning"), "The kernel does that after an error of the disk. Check the disk, and reboot the host.").OnHost())
		case disk.Used >= judge.DiskRefuse:
			all = append(all, d.cause(string(diagnose.DiskFull), judge.DiskText(disk)).
				ShownBy(advice.New("du -xah %s | sort -h | tail", disk.Path), "Free space there, or enlarge the file system.").OnHost())
		case disk.InodesUsed >= judge.DiskRefuse:
			all = append(all, d.cause(string(diagnose.DiskFull), judge.InodesText(disk)).
				ShownBy(advice.New("du -x --inodes %s | sort -n | tail", disk.Path), "Delete files there.").OnHost())
		}
	}
	return all
}

func (d hostDiagnosis) clockCauses() []facts.Cause {
	if !slices.ContainsFunc(d.verdict.Crossed, func(x quorum.Crossing) bool { return x.Subject == d.h.Name && x.What == judge.ClockOffset && x.Refuses }) {
		return nil
	}
	return []facts.Cause{d.cause(string(diagnose.Clock), fmt.Sprintf("its clock is %s from this machine's", d.h.Clock)).
		FixedBy(advice.New("timedatectl set-ntp true")).OnHost().Noting("The host needs a time service, such as systemd-timesyncd or chrony.")}
}

// componentCauses explains each component that has a symptom.
func (d hostDiagnosis) componentCauses() (all []facts.Cause) {
	for _, component := range facts.AllComponents {
		symptom := d.st.Symptom(d.h, component)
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
func (d hostDiagnosis) explain(component diagnose.Component, symptom string) (facts.Cause, bool) {
	i := slices.IndexFunc(d.h.Logs.Findings, func(f diagnose.Finding) bool { return f.Component == component })
	m, _ := d.st.Member(d.h.Name)
	switch {
	case component == diagnose.Etcd && d.h.EtcdDataGone && m.Role != quorum.NoRole:
		return d.rebuildMember(d.cause("data-missing", "etcd's data is missing from "+kubehost.EtcdDir)).Noting("If you have moved the data, put it back instead."), true
	case i < 0:
		return d.silent(diagnose.Finding{Component: component}, symptom)
	}
	f := d.h.Logs.Findings[i]
	cause := d.cause(string(f.Kind), f.What())
	cause.LastWords = f.Words
	switch {
	case !f.Installed:
		return d.notInstalled(f), true
	case f.Kind == diagnose.Dependency && component == diagnose.Kubelet && d.h.Containerd == "" && !d.st.Adopted: // containerd has no unit
		return d.notInstalled(f), true
	case f.Kind == diagnose.Dependency:
		return facts.Cause{}, false
	case f.Kind != "":
		return d.remedy(cause, f), true
	case !f.Running && !component.IsPod():
		return d.stopped(component), true
	case !f.Running:
		return d.cause("stopped", f.What()).ShownBy(diagnose.Kubelet.LogCommand(), "The kubelet should start it within a minute. Its log says why it does not.").OnHost().Uncertain(), true
	}
	return d.silent(f, symptom)
}

// stopped leaves three units to apply: keepalived, whose settings may be about to change, the kubelet
// of a host that may have to join first, and an HAProxy that may lack a file.
func (d hostDiagnosis) stopped(unit diagnose.Component) facts.Cause {
	cause := d.cause("stopped", string(unit)+" is stopped")
	if m, _ := d.st.Member(d.h.Name); unit == diagnose.Kubelet && m.State == quorum.MemberAbsent && d.h.Files.Marker.Established && d.st.Quorum.State.HasQuorum() {
		cause = d.cause(string(diagnose.Removed), "it is stopped, and not a member of etcd")
		if d.backFromBeforeRecovery() {
			return cause.FixedBy(facts.Recover)
		}
		return d.rejoin(cause)
	}
	if slices.Contains(d.st.Found.StrayMaintenance, d.h.Name) { // its units would ignore a start
		return cause.FixedBy(state.Absence{Host: d.h.Name}.Command())
	}
	mustJoin := d.h.Node == facts.NodeMissing || d.h.Files.NoNode
	if unit == diagnose.Keepalived || unit == diagnose.Kubelet && mustJoin || unit == diagnose.HAProxy && len(d.h.Gaps) > 0 {
		return cause.FixedBy(facts.Apply)
	}
	return cause.FixedBy(advice.New("systemctl enable --now %s", string(unit))).OnHost()
}

func (d hostDiagnosis) notInstalled(f diagnose.Finding) facts.Cause {
	m, listed := d.st.Member(d.h.Name)
	if !f.Component.IsPod() || listed && m.Role != quorum.Voter {
		return d.cause("not-installed", "it has not been set up completely").FixedBy(facts.Apply)
	}
	return d.rewriteManifests(d.cause("manifest-missing", "the manifest of "+string(f.Component)+" is missing from "+kubehost.ManifestDir))
}

// silent explains a component that runs and complains of nothing, by its symptom.
func (d hostDiagnosis) silent(f diagnose.Finding, symptom string) (facts.Cause, bool) {
	m, _ := d.st.Member(d.h.Name)
	quorate := d.st.Quorum.State.HasQuorum()
	switch {
	case f.Component == diagnose.Containerd && f.Running:
		return d.uselessRuntime(symptom), true
	case f.Component == diagnose.Kubelet && symptom == facts.NodeMissing:
		return d.cause("node-missing", "its Node was deleted, or the host has not joined yet").FixedBy(facts.Apply), true
	case f.Component == diagnose.Kubelet && d.h.NodeFacts.LacksNetwork:
		return d.cause("pod-network", "its Node has no pod network").FixedBy(facts.Apply).Uncertain(), true
	case f.Component == diagnose.Kubelet && symptom == d.h.Node:
		return d.cause("node-not-ready", "its Node is "+symptom).ShownBy(advice.New("kubectl describe node %s", d.h.Name), "Its conditions and events say more.").Uncertain(), true
	case f.Component == diagnose.Etcd && m.State == quorum.MemberAlarm, f.Component.IsPod() && d.hasAlarm(quorum.KindNoSpace):
		return facts.Cause{}, false
	case f.Component == diagnose.Etcd && m.State == quorum.MemberAbsent:
		return d.rejoin(d.cause(string(diagnose.Removed), "it is not a member of etcd")), true
	case f.Component == diagnose.Etcd && m.State == quorum.MemberIsolated && quorate:
		return d.cause("network", "its etcd runs, but is cut off from the other members").ShownBy(facts.Preflight, "Let port 2380 pass between the control plane nodes."), true
	case f.Component == diagnose.Etcd && m.State == quorum.MemberForeign && quorate:
		return d.rejoin(d.cause(string(diagnose.Removed), "its etcd has the data of another cluster, as from before a restore")), true
	case f.Component.IsPod() && !quorate:
		return facts.Cause{}, false
	}
	cause := d.cause("not-answering", fmt.Sprintf("%s does not work: %s", f.Component, symptom)).
		ShownBy(f.Component.LogCommand(), "If it has just started, wait a minute. Otherwise read its log.").OnHost().Uncertain()
	if f.Component == diagnose.Etcd && m.Role == quorum.Voter { // a member with data from before a restore waits in silence
		cause = cause.Advising(cause.Note.Say(" If nothing helps, rebuild the member: ").Run(advice.Replace(d.h.Name)))
	}
	return cause, true
}

// remedy gives a cause the command for what the component has said.
func (d hostDiagnosis) remedy(cause facts.Cause, f diagnose.Finding) facts.Cause {
	master := d.h.Role == inventory.RoleControlPlane
	switch f.Kind {
	case diagnose.LogOutOfRange, diagnose.DamagedData:
		return d.rebuildMember(cause)
	case diagnose.Removed:
		return d.rejoin(cause)
	case diagnose.DiskFull:
		full := cmp.Or(append(d.diskCauses(), facts.Cause{}.ShownBy(advice.New("df -h; df -i"), "Free space there."))...)
		return cause.Running(full.Command).Advising(full.Note).OnHost()
	case diagnose.CertificateExpired:
		return cause.FixedBy(facts.Renew)
	case diagnose.CertificateForeign, diagnose.BadCertificateFile:
		switch {
		case f.Component == diagnose.Kubelet && !master:
			return cause.FixedBy(facts.Apply).
				Advising(advice.Say("That helps a worker that missed a rotation of the CAs. For any other, run: ").Run(facts.RenewAll))
		case f.Component == diagnose.HAProxy:
			return cause.FixedBy(facts.Apply)
		case f.Kind == diagnose.BadCertificateFile:
			return cause.FixedBy(facts.Renew)
		}
		return cause.FixedBy(facts.RenewAll)
	case diagnose.Clock:
		return cause.ShownBy(advice.New("timedatectl"), "Set the clock of this host, or of the host that issued the certificate.").OnHost()
	case diagnose.PortInUse:
		if p := f.Holder; p != nil && p.PID > 1 {
			return cause.FixedBy(advice.New("kill %s && systemctl restart %s", fmt.Sprint(p.PID), unitOf(f.Component))).OnHost().
				Noting("First make sure that you can do without " + p.Name + ", and that it does not start again.")
		}
		return cause.ShownBy(advice.New("ss -ltnp"), "Stop the program that has the port.").OnHost()
	case diagnose.AddressGone:
		return cause.FixedBy(facts.Addresses).Noting("First write its new address into the inventory.")
	case diagnose.Swap:
		return cause.FixedBy(advice.New("swapoff -a && systemctl mask swap.target")).OnHost().
			Noting("Preflight names anything else that turns swap on at the next boot.")
	case diagnose.MissingImage, diagnose.MissingProgram:
		return cause.FixedBy(facts.Apply).Noting("If a manifest names a wrong image, correct the manifest instead.")
	case diagnose.OutOfMemory:
		return d.outOfMemory(cause, f.Component)
	case diagnose.BadConfig:
		return d.reconfigure(cause, f)
	}
	return d.lastResort(cause, f)
}

// unitOf returns the unit whose restart starts a component at once. The kubelet waits up to five minutes before it
// restarts a pod, and systemd gives a unit up.
func unitOf(c diagnose.Component) string {
	if c.IsPod() {
		c = diagnose.Kubelet
	}
	return string(c)
}

func (d hostDiagnosis) reconfigure(cause facts.Cause, f diagnose.Finding) facts.Cause {
	switch {
	case f.Component.IsPod():
		return d.rewriteManifests(cause)
	case f.Component == diagnose.Kubelet && strings.Contains(f.Words, "flag"):
		return cause.ShownBy(advice.New("systemctl cat kubelet"), "Correct the flag in one of the files that the unit reads.").OnHost()
	case f.Component == diagnose.Kubelet:
		return cause.FixedBy(advice.New("kubeadm upgrade node phase kubelet-config && systemctl restart kubelet")).OnHost().
			Noting("This writes the cluster's kubelet configuration to the host again. If the error is in the inventory, correct it there.")
	case d.st.Adopted && f.Component == diagnose.Containerd:
		return cause.ShownBy(advice.New("containerd config dump"), "Correct /etc/containerd/config.toml.").OnHost()
	}
	return cause.FixedBy(facts.Apply)
}

// rewriteManifests has upgrade write the manifests again, which it does only while all other
// control plane nodes work.
func (d hostDiagnosis) rewriteManifests(cause facts.Cause) facts.Cause {
	others := 0
	for _, h := range d.st.Hosts {
		if h.Role != inventory.RoleControlPlane || h.Name == d.h.Name {
			continue
		}
		if others++; h.SSH != facts.OK || d.st.HasSymptoms(h) {
			others = 0
			break
		}
	}
	if others < 2 {
		return cause.ShownBy(advice.New("ls -l %s", kubehost.ManifestDir, layout.PreUpgradeRoot), "Correct the manifest by hand. The kubelet then starts the pod.").OnHost()
	}
	return cause.FixedBy(advice.New("ha-install upgrade INVENTORY")).Noting("This writes the manifests again from the inventory. If the error is in the inventory, correct it first.")
}

// rebuildMember is the remedy for a member whose data is of no more use. replace needs quorum, and
// must be given all such members at once.
func (d hostDiagnosis) rebuildMember(cause facts.Cause) facts.Cause {
	if !d.st.Quorum.State.HasQuorum() {
		return cause.FixedBy(facts.Recover)
	}
	return cause.FixedBy(advice.Replace(d.withoutData()...))
}

func (d hostDiagnosis) withoutData() (lost []string) {
	for _, h := range d.st.Hosts {
		unusable := slices.ContainsFunc(h.Logs.Findings, func(f diagnose.Finding) bool { return f.Kind.LosesData() })
		if d.st.Symptom(h, diagnose.Etcd) != "" && (h.EtcdDataGone || h.IsBare() || unusable) {
			lost = append(lost, h.Name)
		}
	}
	return lost
}

// rejoin is the remedy for a control plane node whose etcd is not a member of the cluster. Its data
// is kept, because it may have writes that a recovery has lost.
func (d hostDiagnosis) rejoin(cause facts.Cause) facts.Cause {
	switch m, _ := d.st.Member(d.h.Name); {
	case !d.st.Quorum.State.HasQuorum():
		return cause.ShownBy(facts.PlanRecover, "The plan shows which data each control plane node has.")
	case m.Role != quorum.NoRole:
		return cause.FixedBy(advice.Replace(d.h.Name))
	}
	return cause.FixedBy(advice.New("ha-install remove INVENTORY %s --keep-secrets && ha-install apply INVENTORY", d.h.Name))
}
