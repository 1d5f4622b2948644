// Package gatekeeper decides whether a verb may run now. It reads what is unfinished and whether the
// inventory describes the cluster, and looks the verb up in one table.
package gatekeeper

import (
	"errors"
	"slices"

	"github.com/ha-install/ha-install/provision/base/advice"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/run/applied"
)

// State is an unfinished operation, or a difference between the inventory and the cluster.
type State int

// The states, in the order in which they must be dealt with. Each is a column of the table.
const (
	NewerRelease State = iota

	OtherAddresses
	FormerEndpoint
	OtherEndpoint
	OtherBalancers
	OtherNetworks
	OtherPodNetwork
	UnlistedMaster

	AddressChange
	Restore
	Reset
	Shutdown
	Upgrade
	CAFinish
	EndpointChange
	AddIPv6
	MoveToCilium
	Reboot

	CARotation
	EndpointMoved
	SecretsKey
	TokenKey
	ReversibleUpgrade
	MasterOut
	HostOut

	States // how many there are
)

// kinds name the states in JSON.
var kinds = [States]string{
	"newer-release", "other-addresses", "former-endpoint", "other-endpoint", "other-balancers", "other-networks", "other-pod-network", "unlisted-master",
	"address-change", "restore", "reset", "shutdown", "upgrade", "ca-finish", "endpoint-change", "add-ipv6", "move-to-cilium", "reboot",
	"ca-rotation", "endpoint-moved", "secrets-key", "service-account-key", "reversible-upgrade", "master-out-of-service", "out-of-service",
}

func (s State) String() string { return kinds[s] }

// Unfinished reports whether the state is an operation, and not a difference.
func (s State) Unfinished() bool { return s >= AddressChange }

// Interrupted reports whether a run has stopped half way. The other operations wait for their second command.
func (s State) Interrupted() bool { return s >= AddressChange && s < CARotation }

// Action is what a verb does in a state.
type Action string

// The actions.
const (
	Runs    Action = "."
	Warns   Action = "w" // and runs
	Resumes Action = "R" // it is the command that leads on
	// Limited means that the verb refuses, unless it finds that its work is safe or cannot wait.
	Limited Action = "L"
	Refuses Action = "X"
)

// rule gives some verbs their action in one state.
type rule struct {
	action Action
	why    string // for a verb that is refused or limited: the harm, or what it still may do
	verbs  []string
}

// column is what all verbs do in one state.
type column struct {
	heading   string
	rules     []rule
	otherwise rule // for the verbs that no rule names
}

func (c column) ruleFor(verb string) rule {
	if i := slices.IndexFunc(c.rules, func(r rule) bool { return slices.Contains(r.verbs, verb) }); i >= 0 {
		return c.rules[i]
	}
	return c.otherwise
}

func runs(verbs ...string) rule { return rule{Runs, "", verbs} }

func warns(verbs ...string) rule { return rule{Warns, "", verbs} }

func leadsOn(verbs ...string) rule { return rule{Resumes, "", verbs} }

func limited(verbs ...string) rule { return rule{Limited, "", verbs} }

func refuses(verbs ...string) rule { return rule{Refuses, "", verbs} }

// and adds verbs to a rule.
func (r rule) and(verbs ...string) rule {
	r.verbs = slices.Concat(r.verbs, verbs)
	return r
}

func (r rule) because(why string) rule {
	r.why = why
	return r
}

// Row returns a verb's actions by State, or nil.
func Row(verb string) (row []Action) {
	if !slices.Contains(verbs, verb) {
		return nil
	}
	for _, c := range table {
		row = append(row, c.ruleFor(verb).action)
	}
	return row
}

// Finding is a state that the cluster is in.
type Finding struct {
	State State
	What  string // the state in words, without advice
	// Text is a sentence for status and for warnings. It ends with what to run.
	Text    string
	Command advice.Command // leads on
	// Ways says how to go on with an inventory that differs from the cluster.
	Ways    advice.Text
	Refusal error
}

// Admission is the table's answer for one verb.
type Admission struct {
	Found
	Warnings []string
	// Refusal ends the verb at once.
	Refusal error
	// Limit is the first state in which the verb is Limited, or nil.
	Limit *Finding
	// ShortOfMaster is the refusal for work that needs the master that is out of service, or takes another one down.
	ShortOfMaster error
}

// Admit looks a verb up. One that resumes an interrupted run is not held up by the operations after
// that: otherwise two of them could each refuse the other's command.
func Admit(verb string, found Found) Admission {
	a, row, resumes := Admission{Found: found}, Row(verb), false
	for _, f := range found.Findings {
		switch action := row[f.State]; {
		case action == Runs:
		case action == Resumes:
			resumes = resumes || f.State.Interrupted()
		case f.State == MasterOut && action == Limited: // the session decides, since the verb may be about that master
			a.Warnings, a.ShortOfMaster = append(a.Warnings, f.Text), f.Refusal
		case action == Warns, resumes && action == Refuses:
			a.Warnings = append(a.Warnings, f.Text)
		case action == Limited:
			if a.Limit == nil && !resumes {
				f.Refusal = found.limit(verb, f)
				a.Limit = &f
			}
		default:
			a.Refusal = found.refusal(verb, f)
			return a
		}
	}
	return a
}

// refusal does not send a repair to a migration, which needs the master that is to be repaired.
func (found Found) refusal(verb string, f Finding) error {
	if first := found.Findings[0]; first.State == OtherAddresses && f.State == OtherEndpoint { // the endpoint may move with the hosts
		return first.Refusal
	}
	var conflict *failure.ConflictError
	if verb == "migrate addresses" && f.State >= OtherNetworks && f.State <= OtherPodNetwork {
		return found.OnlyAddresses(f.Refusal)
	}
	ahead := f.State >= OtherEndpoint && f.State <= OtherPodNetwork && found.Applied != nil && found.Superseded == nil && !found.Has(AddIPv6)
	if !ahead || !errors.As(f.Refusal, &conflict) {
		return f.Refusal
	}
	withCurrent := applied.PrintCommand + " > current.yaml, and " + verb + " with that file"
	run := conflict.Run + nextLine + "if the hosts need this command first: " + withCurrent
	if slices.Contains([]string{"replace", "recover", "remove", "start", "maintenance end"}, verb) {
		run = withCurrent + nextLine + "with all masters at work: " + conflict.Run
	}
	return &failure.ConflictError{What: conflict.What, Why: conflict.Why, Run: run}
}

// limit is the refusal of a verb that is limited. A migration may refuse for a host that only apply can repair.
func (found Found) limit(verb string, f Finding) error {
	if verb == "apply" {
		return found.refusal(verb, f)
	}
	return f.Refusal
}

// NeedsAPI reports whether the verb cares for the states that only the API shows.
func NeedsAPI(verb string) bool {
	row := Row(verb)
	return row[AddIPv6] != Runs || row[MoveToCilium] != Runs || row[OtherPodNetwork] != Runs
}
