package gatekeeper

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var update = flag.Bool("update", false, "write the manual's tables again")

func TestEveryVerbHasEveryCell(t *testing.T) {
	for _, verb := range sortedVerbs() {
		row := Row(verb)
		if len(row) != int(States) || slices.ContainsFunc(row, func(a Action) bool { return words[a] == "" }) {
			t.Errorf("%s has the cells %q, want one action for each of %d states", verb, row, States)
		}
	}
	for s := range States {
		if kinds[s] == "" || table[s].heading == "" {
			t.Errorf("state %d has no name", s)
		}
	}
}

func sortedVerbs() []string { return slices.Sorted(slices.Values(verbs)) }

// A verb without a row could never run.
func TestEveryWorkflowHasARow(t *testing.T) {
	declares := regexp.MustCompile(`(?:session\.Workflow\{Verb: |node\.OnRunningCluster\(|return onMembers\(|:= onMembers\()([^,]+),`)
	computed := map[string][]string{
		"members: o.verb()":      {"remove", "replace"},
		"upgrade: o.Step.verb()": {"upgrade", "upgrade --reversible", "upgrade back", "upgrade finalize"},
		"rotate: k.verb":         {"certs rotate-encryption-key", "certs rotate-service-account-key"},
		"etcdops: verb":          nil,
		"node: verb":             nil, // OnRunningCluster itself
	}
	sources := map[string]string{} // by directory
	err := filepath.WalkDir("../..", func(path string, _ fs.DirEntry, err error) error {
		if err == nil && strings.HasSuffix(path, ".go") && !strings.HasSuffix(path, "_test.go") {
			var text []byte
			text, err = os.ReadFile(path)
			sources[filepath.Dir(path)] += string(text)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	var found []string
	for dir, text := range sources {
		for _, m := range declares.FindAllStringSubmatch(text, -1) {
			verbs, known := computed[filepath.Base(dir)+": "+m[1]]
			if constant := regexp.MustCompile(`const ` + regexp.QuoteMeta(m[1]) + ` = (".*")`).FindStringSubmatch(text); constant != nil {
				m[1] = constant[1]
			}
			if !known {
				verbs = []string{strings.Trim(m[1], `"`)}
			}
			found = append(found, verbs...)
		}
	}
	if slices.Sort(found); !slices.Equal(slices.Compact(found), sortedVerbs()) {
		t.Errorf("the workflows are\n%q, the rows\n%q", slices.Compact(found), sortedVerbs())
	}
}

func in(states ...State) (found Found) {
	for _, s := range states {
		found.Findings = append(found.Findings, Finding{State: s, Text: s.String(), Refusal: errors.New(s.String())})
	}
	return found
}

// Whatever two operations are unfinished, a command that finishes one of them runs, and so do the repairs.
// Only a restore and a change of addresses precede replace. Both can finish without a lost master.
func TestNoTwoOperationsBlockEachOther(t *testing.T) {
	for first := AddressChange; first < States; first++ {
		for second := first; second < States; second++ {
			found := in(slices.Compact([]State{first, second})...)
			if !slices.ContainsFunc(sortedVerbs(), func(verb string) bool {
				a, row := Admit(verb, found), Row(verb)
				return (row[first] == Resumes || row[second] == Resumes) && a.Refusal == nil && a.Limit == nil
			}) {
				t.Errorf("nothing leads on from %s and %s", first, second)
			}
			for _, repair := range []string{"recover", "replace"} {
				if err := Admit(repair, found).Refusal; err != nil && (first > Restore || repair == "recover") {
					t.Errorf("%s is refused in %s and %s", repair, first, second)
				}
			}
		}
	}
}

func TestAdmit(t *testing.T) {
	for _, row := range []struct {
		says, verb string
		found      Found
		want       string
	}{
		{"the first refusal counts", "upgrade", in(OtherEndpoint, CAFinish), "refuses other-endpoint"},
		{"a warning does not stop a verb", "reboot", in(CAFinish), "warns ca-finish"},
		{"apply only joins during an upgrade", "apply", in(Upgrade, Reboot), "warns reboot, limited upgrade"},
		{"what resumes is not held up by a later operation", "certs rotate-ca", in(CAFinish, MoveToCilium), "warns move-to-cilium"},
		{"but an operation that only waits has no such right", "migrate endpoint", in(MoveToCilium, EndpointMoved), "refuses move-to-cilium"},
		{"a timer renews under any release", "certs turn", in(NewerRelease), ""},
	} {
		a := Admit(row.verb, row.found)
		var got []string
		for _, text := range a.Warnings {
			got = append(got, "warns "+text)
		}
		if a.Limit != nil {
			got = append(got, "limited "+a.Limit.Text)
		}
		if a.Refusal != nil {
			got = append(got, "refuses "+a.Refusal.Error())
		}
		if strings.Join(got, ", ") != row.want {
			t.Errorf("%s: got %q, want %q", row.says, got, row.want)
		}
	}
}

func TestEachRefusalHasItsReason(t *testing.T) {
	for s, c := range table {
		var named []string
		for _, r := range append(slices.Clone(c.rules), c.otherwise) {
			if restricts := r.action == Refuses || r.action == Limited; restricts != (r.why != "") {
				t.Errorf("%s: %q %s, with the reason %q", State(s), r.verbs, words[r.action], r.why)
			}
			for _, verb := range r.verbs {
				if slices.Contains(named, verb) || !slices.Contains(verbs, verb) {
					t.Errorf("%s: %q is named twice, or is no verb", State(s), verb)
				}
				named = append(named, verb)
			}
		}
	}
}

// Each exception would lose data or quorum. A difference needs none: the current inventory is always at hand.
func TestNoOperationKeepsTheRepairsOut(t *testing.T) {
	exceptions := map[string][]State{
		"apply":              {AddressChange, Restore},
		"maintenance end":    {Reset},
		"etcd alarms disarm": nil,
		"etcd defragment":    {AddressChange, Restore},
	}
	for verb, except := range exceptions {
		for s := AddressChange; s < States; s++ {
			if refused := Admit(verb, in(s)).Refusal != nil; refused != slices.Contains(except, s) {
				t.Errorf("%s in the state %s: refused is %t", verb, s, refused)
			}
		}
	}
}

var words = map[Action]string{Runs: "Runs", Warns: "Warns", Resumes: "Next command", Limited: "Limited", Refuses: "Refuses"}

// listed names the upgrades as one, and the schedules too.
func listed(verbs []string) string {
	var names []string
	for _, verb := range verbs {
		switch {
		case slices.Contains(upgrades[1:], verb), verb == schedules[1]:
		case verb == "certs turn":
			names = append(names, "the renewal timer")
		default:
			names = append(names, "`"+verb+"`")
		}
	}
	return strings.Join(names, ", ")
}

// markdown shows the states from first up to end. Each has a line, and one more for each rule with a reason.
func markdown(first, end State) (text string) {
	for _, c := range table[first:end] {
		var plain, reasoned []string
		for _, r := range append(slices.Clone(c.rules), c.otherwise) {
			sentence := fmt.Sprintf("%s: %s.", words[r.action], cmp.Or(listed(r.verbs), "any verb that is not named"))
			if r.why == "" {
				plain = append(plain, sentence)
			} else {
				reasoned = append(reasoned, fmt.Sprintf("  - %s %s%s.\n", sentence, strings.ToUpper(r.why[:1]), r.why[1:]))
			}
		}
		text += fmt.Sprintf("- **%s.** %s\n%s", c.heading, strings.Join(plain, " "), strings.Join(reasoned, ""))
	}
	return text
}

func TestTheManualHasTheTable(t *testing.T) {
	const file = "../../../cmd/docs/reference-states.md"
	want := fmt.Sprintf(`# Reference: what each verb does in each state

This page is generated from the table that the verbs obey. [Unfinished work and old inventories](unfinished.md) explains the states and the words.

## A run was interrupted

%s
## An operation waits for its second command

%s
## The inventory or the program does not fit the cluster

%s`, markdown(AddressChange, CARotation), markdown(CARotation, States), markdown(NewerRelease, AddressChange))
	if *update {
		if err := os.WriteFile(file, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if got, err := os.ReadFile(file); err != nil || string(got) != want {
		t.Errorf("%s is out of date; run this test with -update (%v)", file, err)
	}
}
