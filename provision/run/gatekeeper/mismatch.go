package gatekeeper

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/provision/base/advice"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/run/applied"
)

// nextLine continues a part of a refusal.
const nextLine = "\n     "

// mismatch says how the inventory differs from the cluster. A refusal gives each reason a line, and status
// puts them all into one sentence.
type mismatch struct {
	what string
	why  []string
	run  advice.Text
	// byEdit means that run begins with an edit of the inventory, and not with a command.
	byEdit bool
}

func mismatchOf(e *failure.ConflictError) *mismatch {
	if e == nil {
		return nil
	}
	return &mismatch{what: e.What, why: []string{e.Why}, run: advice.Say(e.Run)}
}

func (m *mismatch) refusal() *failure.ConflictError {
	if m == nil {
		return nil
	}
	return &failure.ConflictError{What: m.what, Why: strings.Join(m.why, nextLine), Run: m.run.String()}
}

// differs notes a difference, if there is one. It never advises taking the cluster back to a superseded
// inventory without saying that this is what it would do.
func (f *finder) differs(s State, m *mismatch) *Finding {
	if m == nil {
		return nil
	}
	printCurrent, refusal, ways := advice.New(applied.PrintCommand), m.refusal(), m.run
	if f.Superseded != nil {
		const back = "only to go back on purpose: "
		current := advice.Run(printCurrent).Say(fmt.Sprintf(" > current.yaml, and use that file: this one was superseded %s", f.Superseded.Run))
		refusal.Run = current.String() + nextLine + back + refusal.Run
		ways = current.Say("; " + back).Then(ways)
	}
	found := f.add(s, printCurrent, *refusal)
	found.What, found.Ways = m.what+" ("+strings.Join(m.why, "; ")+")", ways
	found.Text = found.What + "; run " + ways.String()
	if m.byEdit && f.Superseded == nil {
		found.Text = found.What + "; " + ways.String()
	}
	return found
}

const endpointField = "spec.endpoint"

// Difference is a field of the inventory that the cluster has otherwise.
type Difference struct{ Field, Is, Want string }

// ipv6 returns the difference of the second networks, if the first ones are the same.
func (d Difference) ipv6() (_ Difference, only bool) {
	first, second, _ := strings.Cut(d.Is, ",")
	wantFirst, wantSecond, _ := strings.Cut(d.Want, ",")
	name, network := strings.CutPrefix(d.Field, "spec.network.")
	return Difference{"spec.network.ipv6." + name, second, wantSecond}, network && first == wantFirst
}

func (d Difference) addsIPv6() bool {
	second, only := d.ipv6()
	return only && second.Is == ""
}

func (d Difference) String() string {
	const format = "%s: the cluster has %s, the inventory wants %s"
	second, only := d.ipv6()
	if !only {
		return fmt.Sprintf(format, d.Field, d.Is, d.Want)
	}
	text := fmt.Sprintf(format, second.Field, cmp.Or(second.Is, "none"), cmp.Or(second.Want, "none"))
	if second.Is != "" {
		text += "; Nodes and Services keep their addresses in it"
	}
	return text
}

// Describe returns a sentence for each difference.
func Describe(differ []Difference) (texts []string) {
	for _, d := range differ {
		texts = append(texts, d.String())
	}
	return texts
}

// Immutable refuses differences in the settings that every certificate, kubeconfig and Service depends
// on. It returns nil if there are none.
func Immutable(differ []Difference) *failure.ConflictError { return immutable(differ).refusal() }

func immutable(differ []Difference) *mismatch {
	m := &mismatch{why: Describe(differ)}
	switch {
	case len(differ) == 0:
		return nil
	case len(differ) == 1 && differ[0].Field == endpointField:
		m.what = "the inventory has another endpoint than the cluster"
		m.run = advice.Run(advice.MigrateEndpoint(false)).Say(", which moves the cluster there; or set spec.endpoint back")
	case !slices.ContainsFunc(differ, func(d Difference) bool { return !d.addsIPv6() }):
		m.what = "the inventory adds IPv6 to a running cluster"
		m.run = advice.Run(advice.New("ha-install migrate network INVENTORY")).Say(", which adds it node by node; or remove spec.network.ipv6")
	default:
		m.what = "the inventory changes what a running cluster cannot change"
		m.run, m.byEdit = advice.Say("set these fields back to what the cluster has"), true
	}
	return m
}
