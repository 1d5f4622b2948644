package quorum

import (
	"fmt"
	"strings"
)

const (
	seeStatus = "ha-install status INVENTORY"
	disarm    = "ha-install etcd alarms disarm INVENTORY, which compacts, defragments each member and clears the alarm"
)

// stateRefusal refuses everything where quorum is not proven.
func stateRefusal(v Verdict) *refusal {
	switch v.State {
	case Pass, Degraded:
		return nil
	case Split:
		return &refusal{reason: "the cluster is SPLIT: " + strings.Join(v.Reasons, "; "), run: "stop etcd on the member that differs, then ha-install status INVENTORY; --force does not overrule this"}
	case NoQuorum:
		if len(v.Alarms) > 0 {
			return &refusal{reason: "too few voters are healthy and free of alarms: " + strings.Join(v.Reasons, "; "), run: disarm}
		}
		return &refusal{reason: "there is no quorum: " + strings.Join(v.Reasons, "; "), run: "bring the missing members back, then ha-install status INVENTORY; when they are lost for good: ha-install recover INVENTORY"}
	default:
		return &refusal{reason: "quorum could not be proven: " + strings.Join(v.Reasons, "; "), run: seeStatus}
	}
}

// addRefusals judges adding a learner. etcd before 3.7 refuses adds while a voter is down.
// We refuse them on every version, so a replacement must remove the dead member first.
// We check health ourselves, because etcd still accepts an add 1 s after a member freezes.
// kubeadm skips the add for a listed peer URL, and the empty member then crashes with
// "tocommit out of range".
func addRefusals(v Verdict, op Operation, m Member, listed bool) []refusal {
	var rs []refusal
	if listed {
		rs = append(rs, refusal{reason: fmt.Sprintf("its peer URL is already listed, as member %s (%s)", m.ID, m.State), run: removeCommand(v, m)})
	}
	for _, o := range v.Members {
		if o.Role != NoRole && o.Name == op.Host && op.Host != "" && !sameURL(o.PeerURL, op.PeerURL) {
			rs = append(rs, refusal{reason: fmt.Sprintf("the name %s is already used by member %s at %s", op.Host, o.ID, o.PeerURL), run: removeCommand(v, o)})
		}
	}
	rs = append(rs, strayRefusals(v, 0)...)
	if !op.HostEmpty {
		rs = append(rs, refusal{reason: "its etcd data directory is not known to be empty", run: "move /var/lib/etcd aside on " + op.Host})
	}
	if v.Healthy < v.Voters {
		rs = append(rs, refusal{reason: "adding a member is unsafe while a voter is unhealthy: " + v.unhealthyVoters(), run: recoveryAdvice(v, "bring it back, or replace it first")})
	}
	return append(rs, quotaRefusals(v)...)
}

// memberRefusals judge an operation on a listed member.
func memberRefusals(v Verdict, op Operation, m Member, after Numbers) []refusal {
	var rs []refusal
	switch op.Kind {
	case OpPromote:
		rs = promoteRefusals(v, m)
	case OpRemoveLearner:
		if m.Role != Learner {
			rs = append(rs, refusal{reason: "it is a voter, not a learner", run: seeStatus})
		}
	case OpRemoveDead:
		rs = removeDeadRefusals(op, m)
	case OpRemoveLive:
		if m.Role != Voter {
			rs = append(rs, refusal{reason: "it is a learner, not a voter", run: seeStatus})
		}
		rs = append(rs, quotaRefusals(v)...)
	case OpRestart:
		rs = append(append(rs, restartRefusals(v, m)...), quotaRefusals(v)...)
	case OpDefragment: // allowed on a full database, but it clears no alarm
		rs = append(alarmRefusals(v), restartRefusals(v, m)...)
	}
	if !after.Holds() {
		// One or two voters cannot keep quorum through a restart. The owner of such a test cluster
		// may accept the outage.
		tiny := op.Kind == OpRestart && v.Voters <= 2 && v.Healthy == v.Voters
		rs = append(rs, refusal{
			reason:  fmt.Sprintf("%d of %d voters would be healthy, %d are needed", after.Healthy, after.Voters, after.Quorum),
			run:     arithmeticRemedy(v),
			caution: tiny,
		})
	}
	return rs
}

func arithmeticRemedy(v Verdict) string {
	if v.Healthy < v.Voters {
		return recoveryAdvice(v, "bring back the voters that are not healthy first: "+v.unhealthyVoters())
	}
	return "add members first: three voters can lose one"
}

// recoveryAdvice returns the disarm command if a voter has an alarm, else otherwise.
func recoveryAdvice(v Verdict, otherwise string) string {
	for _, m := range v.Members {
		if m.Role == Voter && m.State == MemberAlarm {
			return disarm
		}
	}
	return otherwise
}

func promoteRefusals(v Verdict, m Member) []refusal {
	var rs []refusal
	if m.Role != Learner {
		return append(rs, refusal{reason: "it is already a voter", run: seeStatus})
	}
	if m.State != MemberLearner {
		rs = append(rs, refusal{reason: fmt.Sprintf("the learner is %s: %s", m.State, m.Why), run: "wait for it, or see its etcd log"})
	}
	rs = append(rs, strayRefusals(v, m.ID)...)
	if v.Healthy < v.Voters {
		rs = append(rs, refusal{reason: "a voter is unhealthy: " + v.unhealthyVoters(), run: "bring it back first", caution: true})
	}
	return append(rs, quotaRefusals(v)...)
}

func removeDeadRefusals(op Operation, m Member) []refusal {
	var rs []refusal
	fence := "power " + m.Name + " off" // its etcd outlives a stopped kubelet
	switch {
	case m.Role != Voter:
		rs = append(rs, refusal{reason: "it is a learner, not a voter", run: seeStatus})
	case m.Healthy:
		rs = append(rs, refusal{reason: "it is healthy, not dead", run: seeStatus})
	case m.State != MemberDead && m.State != MemberUnnamed:
		rs = append(rs, refusal{reason: fmt.Sprintf("it is %s, which does not prove it dead: %s", m.State, m.Why), run: fence})
	case m.DeadFor.Duration() < MinDead:
		rs = append(rs, refusal{reason: fmt.Sprintf("it has been dead for only %s; the minimum is %s", ShortDuration(m.DeadFor), ShortDuration(MinDead)), run: "the same command again, when it has been dead for longer"})
	case !op.Fenced:
		rs = append(rs, refusal{reason: "it is not fenced and could come back", run: fence})
	}
	return rs
}

func restartRefusals(v Verdict, m Member) []refusal {
	rs := strayRefusals(v, m.ID)
	for _, o := range v.Members {
		if o.Role == Voter && o.ID != m.ID && !o.Healthy {
			return append(rs, refusal{reason: fmt.Sprintf("%s is %s: one member at a time", o.Name, o.State), run: "bring " + o.Name + " back first", caution: true})
		}
	}
	return rs
}

// strayRefusals refuses a change while there are ghosts, other learners or members that never started.
func strayRefusals(v Verdict, except MemberID) []refusal {
	var rs []refusal
	for _, m := range v.Members {
		switch {
		case m.Role == NoRole || m.ID == except:
		case m.Ghost:
			rs = append(rs, refusal{reason: fmt.Sprintf("ghost %s: %s", m.Role, m.GhostText()), run: removeCommand(v, m)})
		case m.Role == Learner:
			rs = append(rs, refusal{reason: fmt.Sprintf("%s is a learner (member %s): finish or undo that first", m.Name, m.ID), run: removeCommand(v, m)})
		case m.Unnamed:
			rs = append(rs, refusal{reason: fmt.Sprintf("member %s at %s was added and never started", m.ID, m.PeerURL), run: removeCommand(v, m)})
		}
	}
	return rs
}

// quotaRefusals refuses changes while an alarm is raised or a database is nearly full.
func quotaRefusals(v Verdict) []refusal {
	rs := alarmRefusals(v)
	for _, m := range v.Members {
		if m.Role != NoRole && m.Fullness() >= QuotaRefuse {
			rs = append(rs, refusal{reason: fmt.Sprintf("the database of %s fills %.0f %% of its quota", m.Name, m.Fullness()*100), run: "ha-install etcd defragment INVENTORY; if that frees too little, delete what is not needed first", caution: true})
		}
	}
	return rs
}

// alarmRefusals refuses while an alarm is raised.
func alarmRefusals(v Verdict) []refusal {
	var rs []refusal
	for _, a := range v.Alarms {
		name := a.Member.String()
		if m, ok := v.Find(a.Member, ""); ok {
			name = fmt.Sprintf("%s (%s)", m.Name, a.Member)
		}
		rs = append(rs, refusal{reason: fmt.Sprintf("%s alarm of %s", a.Kind, name), run: disarm, caution: true})
	}
	return rs
}

// etcdctl reaches the member on the master where it is run, at that loopback address.
const etcdctl = "etcdctl --endpoints https://%s:2379 --cacert /etc/kubernetes/pki/etcd/ca.crt" +
	" --cert /etc/kubernetes/pki/etcd/healthcheck-client.crt --key /etc/kubernetes/pki/etcd/healthcheck-client.key"

// MovedRemedy says what to do about a member with MovedTo.
func (m Member) MovedRemedy() string {
	if m.Healthy {
		return "correct the address of " + m.Name + " in the inventory: its member is healthy at the old one"
	}
	return "give the host its old address again, with a DHCP reservation, or run ha-install migrate addresses INVENTORY"
}

// removeCommand says how to get rid of a member that is in the way. A healthy
// voter is never removed by hand: that skips the quorum check and the backup.
func removeCommand(v Verdict, m Member) string {
	if m.MovedTo != "" {
		return m.MovedRemedy()
	}
	if m.Healthy && m.Role == Voter {
		if m.Ghost { // most likely its host was deleted from the inventory
			return "put its host back into the inventory. To remove it after that: ha-install remove INVENTORY " + m.Name
		}
		return "check the names and addresses in the inventory: this member is healthy"
	}
	from, loopback := "a healthy master", "127.0.0.1"
	for _, o := range v.Members {
		if o.Healthy && o.Role == Voter && o.Host != "" {
			if from = o.Host; strings.Contains(o.PeerURL, "[") {
				loopback = "[::1]"
			}
			break
		}
	}
	return fmt.Sprintf("once you know that it is not needed, as root on %s: "+etcdctl+" member remove %s", from, loopback, m.ID)
}
