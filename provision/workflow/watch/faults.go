package watch

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/advice"
	"github.com/ha-install/ha-install/provision/base/alert"
	"github.com/ha-install/ha-install/provision/base/units"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/machine/diagnose"
	"github.com/ha-install/ha-install/provision/report/status/advise"
	"github.com/ha-install/ha-install/provision/report/status/facts"
	"github.com/ha-install/ha-install/provision/report/status/judge"
	"github.com/ha-install/ha-install/provision/run/gatekeeper"
	"github.com/ha-install/ha-install/templates"
)

// kind is a row of the manual's table of alerts. Its name is public.
type kind struct {
	name     string
	severity alert.Severity
	wait     time.Duration
}

var (
	quorumLost   = kind{"quorum-lost", alert.Critical, 20 * time.Second}
	split        = kind{"split", alert.Critical, 20 * time.Second}
	etcdFull     = kind{"etcd-full", alert.Critical, 20 * time.Second}
	masterDown   = kind{"master-down", alert.Critical, time.Minute}
	balancerDown = kind{"balancer-down", alert.Critical, time.Minute}
	endpointDown = kind{"endpoint-down", alert.Critical, time.Minute}
	nodeDown     = kind{"node-down", alert.Warning, time.Minute}
	interrupted  = kind{"interrupted", alert.Warning, time.Minute}
	outOfService = kind{"out-of-service", alert.Warning, time.Minute}
	diskFull     = kind{"disk-full", alert.Critical, 2 * time.Minute}
	diskFilling  = kind{"disk-filling", alert.Warning, 10 * time.Minute}
	etcdFilling  = kind{"etcd-filling", alert.Warning, 10 * time.Minute}
	expiring     = kind{"certificate-expiring", alert.Warning, 10 * time.Minute}
	unprotected  = kind{"unprotected", alert.Warning, 10 * time.Minute}
	backupFails  = kind{"backup-failing", alert.Warning, 15 * time.Minute}
	renewalFails = kind{"renewal-failing", alert.Warning, 15 * time.Minute}
	unwatched    = kind{"unwatched", alert.Warning, 15 * time.Minute}
)

const (
	// unprovenWait is longer than that of lost quorum, because a busy master may fail to prove a quorum that holds.
	unprovenWait = time.Minute
	// longMaintenance is how long a host may be out of service before somebody is reminded.
	longMaintenance = 4 * time.Hour
	// longestNote keeps the ledger small when many hosts fail, and each note names them all.
	longestNote = 1000
)

var runStatus = facts.Cause{Command: facts.Status}

// at returns an alert with the command and the note of a cause.
func (k kind) at(host, text string, c facts.Cause) alert.Alert {
	a := alert.Alert{
		Kind: k.name, Severity: k.severity, Wait: units.Seconds(k.wait), Host: host, Text: text,
		Command: c.Command.String(), RunOn: c.RunOn, Note: c.Note.String(),
	}
	if len(a.Note) > longestNote {
		a.Command, a.RunOn, a.Note = facts.Status.String(), "", ""
	}
	return a
}

// judged is a sight with what the judges of status say of it. It only sorts their findings into alerts.
type judged struct {
	sight
	verdict judge.Verdict
	causes  []facts.Cause
}

func judgeSight(s sight) *judged {
	j := &judged{sight: s}
	j.verdict = judge.Cluster(&j.Cluster)
	j.causes = advise.Causes(&j.Cluster, j.verdict)
	return j
}

// cause returns the likeliest of the causes that match, or else the advice to run status.
func (j *judged) cause(matches func(facts.Cause) bool) facts.Cause {
	if i := slices.IndexFunc(j.causes, matches); i >= 0 {
		return j.causes[i]
	}
	return runStatus
}

func (j *judged) causeOfKind(kinds ...string) facts.Cause {
	return j.cause(func(c facts.Cause) bool { return slices.Contains(kinds, c.Kind) })
}

func (j *judged) isFull() bool {
	return j.Quorum.Proven && slices.ContainsFunc(j.Quorum.Alarms, func(a quorum.Alarm) bool { return a.Kind == quorum.KindNoSpace })
}

// isQuorate reports whether single faults can be told apart. Without quorum, nearly everything fails with it.
func (j *judged) isQuorate() bool {
	return j.Quorum.State.HasQuorum() || j.isFull() && j.Quorum.State != quorum.Split
}

// clusterFaults are those that every master sees.
func (j *judged) clusterFaults() (all []alert.Alert) {
	if !j.isQuorate() {
		return []alert.Alert{j.etcdFault()}
	}
	if j.isFull() {
		cause := j.causeOfKind("etcd-quota")
		all = append(all, etcdFull.at("", cause.Text, cause))
	}
	for _, h := range j.Hosts {
		all = append(all, j.hostFaults(h)...)
	}
	for _, m := range j.Quorum.Members {
		if m.Ghost && !m.Healthy && m.State != quorum.MemberAlarm {
			all = append(all, masterDown.at(m.Name, fmt.Sprintf("%s: its etcd member is %s. %s", m.Name, m.State, j.spareVotes()), runStatus))
		}
	}
	if e := j.Endpoint; e.Err != "" && j.servesAPI() {
		text := fmt.Sprintf("%s does not reach the endpoint %s: %s", j.self, e.Address, e.Err)
		all = append(all, endpointDown.at("", text, j.causeOfKind("endpoint")))
	}
	if cause := j.cause(func(c facts.Cause) bool { return c.Kind == "unprotected" && c.Host == "" }); cause.Kind != "" { // else it is a renewal's
		all = append(all, unprotected.at("", cause.Text, cause))
	}
	return all
}

// etcdFault names this master, because one that is cut off from the others sees the same.
func (j *judged) etcdFault() alert.Alert {
	why, cause := strings.Join(j.Quorum.Reasons, "; "), j.cause(func(c facts.Cause) bool { return !c.Vague })
	switch j.Quorum.State {
	case quorum.Split:
		cause = j.causeOfKind("split", "member-foreign")
		return split.at("", cause.Text, cause)
	case quorum.NoQuorum:
		return quorumLost.at("", fmt.Sprintf("etcd has no quorum, as seen from %s: %s", j.self, why), cause)
	}
	a := quorumLost.at("", fmt.Sprintf("%s cannot prove that etcd has quorum: %s", j.self, why), runStatus)
	a.Wait = units.Seconds(unprovenWait)
	return a
}

func (j *judged) servesAPI() bool {
	return slices.ContainsFunc(j.Hosts, func(h facts.Host) bool { return h.APIServer == facts.OK })
}

func (j *judged) spareVotes() string {
	switch n := j.Quorum.CanLose; {
	case j.isFull():
		return "etcd is full."
	case n > 0:
		return fmt.Sprintf("etcd can lose %d more.", n)
	}
	return "etcd cannot lose another master."
}

// masterSymptom says what keeps a master from serving, or is "". A full etcd has its own alert.
func (j *judged) masterSymptom(h facts.Host) string {
	m, _ := j.Member(h.Name)
	member, server := j.Symptom(h, diagnose.Etcd), j.Symptom(h, diagnose.APIServer)
	switch {
	case h.Role != inventory.RoleControlPlane, m.State == quorum.MemberAlarm, member+server == "":
		return ""
	case h.SSH != facts.OK:
		return h.SSH
	case member != "":
		return "etcd: " + member
	}
	return "its API server does not work: " + server
}

// hostFaults leaves out what follows from a master's being down.
func (j *judged) hostFaults(h facts.Host) (all []alert.Alert) {
	if a, out := j.Found.AbsenceOf(h.Name); out {
		if j.At.Sub(a.At) < longMaintenance {
			return nil
		}
		return []alert.Alert{outOfService.at(h.Name, a.String(), facts.Cause{Command: a.Command()})}
	}
	cause := j.cause(func(c facts.Cause) bool { return c.Host == h.Name && c.Kind != string(diagnose.DiskFull) })
	if symptom := j.masterSymptom(h); symptom != "" {
		return []alert.Alert{masterDown.at(h.Name, fmt.Sprintf("%s: %s. %s", h.Name, symptom, j.spareVotes()), cause)}
	}
	if symptom := j.Symptom(h, diagnose.HAProxy); h.SSH != facts.OK && symptom != "" {
		all = append(all, balancerDown.at(h.Name, h.Name+": "+h.SSH, cause))
	} else if symptom != "" {
		all = append(all, balancerDown.at(h.Name, h.Name+": its HAProxy takes no connections: "+symptom, cause))
	}
	if symptom := j.Symptom(h, diagnose.Kubelet); symptom != "" {
		all = append(all, nodeDown.at(h.Name, h.Name+": its Node is "+symptom, cause))
	}
	return all
}

// ownFaults are those that only this master sees.
func (j *judged) ownFaults(own facts.Host) []alert.Alert {
	all := slices.Concat(j.thresholdFaults(own), j.unfinishedWork())
	if trouble := j.verdict.BackupTrouble[own.Name]; trouble != "" && j.Quorum.State.HasQuorum() {
		journal := advice.New("journalctl -n 20 -u %s -u %s", templates.BackupService, templates.LogService)
		all = append(all, backupFails.at(own.Name, trouble, facts.Cause{Command: journal, RunOn: own.Name}))
	}
	if trouble := j.verdict.RenewalTrouble[own.Name]; trouble != "" && j.Quorum.State.HasQuorum() {
		all = append(all, renewalFails.at(own.Name, own.Name+": automatic renewal of certificates: "+trouble, facts.Cause{Command: facts.Renew}))
	}
	if len(own.Unchecked) > 0 {
		all = append(all, unwatched.at(own.Name, own.Name+": its watcher could not check "+strings.Join(own.Unchecked, "; "), runStatus))
	}
	for i := range all {
		all[i].FoundOn = own.Name
	}
	return all
}

// thresholdFaults passes over the thresholds that only warn of slowness. A full disk is still filling, so that warning does not end.
func (j *judged) thresholdFaults(own facts.Host) (all []alert.Alert) {
	for _, x := range j.verdict.Crossed {
		switch {
		case x.Subject != own.Name || x.Refuse == 0:
		case slices.Contains(j.Quorum.Crossed, x):
			all = append(all, etcdFilling.at(own.Name, x.Text, facts.Cause{Command: advice.New("ha-install etcd defragment INVENTORY")}))
		case x.Unit == "seconds":
			all = append(all, expiring.at(own.Name, x.Text, facts.Cause{Command: advice.New("ha-install certs check INVENTORY")}))
		default:
			all = append(all, diskFilling.at(own.Name, x.Text, runStatus))
		}
	}
	if cause := j.causeOfKind(string(diagnose.DiskFull), "disk-read-only"); cause.Host == own.Name {
		all = append(all, diskFull.at(own.Name, cause.Text, cause))
	}
	return all
}

// unfinishedWork leaves out the operations that wait for their second command.
func (j *judged) unfinishedWork() (all []alert.Alert) {
	for _, f := range j.Found.Findings {
		if f.State.Interrupted() {
			a := interrupted.at("", f.What, facts.Cause{Command: cmp.Or(f.Command, facts.Status)})
			a.Part, a.OfWork = f.State.String(), f.State != gatekeeper.Shutdown
			all = append(all, a)
		}
	}
	return all
}

// view joins what all masters have found. reports has this master's too, and the others' only if shared.
func (j *judged) view(reports map[string]report, shared bool) alert.View {
	v := alert.View{At: j.At, Faults: j.clusterFaults()}
	for _, name := range slices.Sorted(maps.Keys(reports)) {
		v.Faults = append(v.Faults, reports[name].Faults...)
		v.Planned = v.Planned || reports[name].Planned && (name == j.self || !j.isFull()) // a full etcd keeps old reports
	}
	down := map[string]bool{}
	for _, h := range j.Hosts {
		down[h.Name] = j.masterSymptom(h) != ""
	}
	reportsAreKnown := shared && j.Quorum.State.HasQuorum()
	for _, h := range j.Hosts {
		if _, has := reports[h.Name]; !has && reportsAreKnown && j.IsMaster(h.Name) && !down[h.Name] && !j.OutOfService(h.Name) {
			text := h.Name + ": its watcher does not run, so its disks, certificates and backups are not watched"
			v.Faults = append(v.Faults, unwatched.at(h.Name, text, facts.Cause{Command: facts.Apply}))
		}
	}
	v.Unjudged = func(a alert.Alert) bool {
		r, reported := reports[a.FoundOn]
		switch {
		case a.FoundOn != "":
			return (!reported || r.Partial) && (j.IsMaster(a.FoundOn) || !j.listed)
		case !j.isQuorate():
			return true
		}
		return map[string]bool{
			nodeDown.name:     down[a.Host] || !j.nodesSeen,
			balancerDown.name: down[a.Host],
			endpointDown.name: !j.servesAPI(),
			unprotected.name:  !j.Quorum.State.HasQuorum(),
			unwatched.name:    down[a.Host] || !reportsAreKnown,
		}[a.Kind]
	}
	return v
}
