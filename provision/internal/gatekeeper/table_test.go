package gatekeeper

import (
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
	for _, verb := range Verbs() {
		row := Row(verb)
		if len(row) != int(States) || slices.ContainsFunc(row, func(a Action) bool { return words[a] == "" }) {
			t.Errorf("%s has the cells %q, want one action for each of %d states", verb, row, States)
		}
	}
	for s := range States {
		if kinds[s] == "" || headings[s] == "" {
			t.Errorf("state %d has no name", s)
		}
	}
}

// A verb without a row would get the lenient one of other programs' workflows.
func TestEveryWorkflowHasARow(t *testing.T) {
	declares := regexp.MustCompile(`(?:session\.Workflow\{Verb: |node\.OnRunningCluster\()([^,]+),`)
	computed := map[string][]string{
		"members: o.verb()":      {"remove", "replace"},
		"upgrade: o.Step.verb()": {"upgrade", "upgrade --reversible", "upgrade back", "upgrade finalize"},
		"rotate: k.verb":         {"certs rotate-encryption-key", "certs rotate-service-account-key"},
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
	found := []string{OtherVerb, OtherRepair}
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
	if slices.Sort(found); !slices.Equal(slices.Compact(found), Verbs()) {
		t.Errorf("the workflows are\n%q, the rows\n%q", slices.Compact(found), Verbs())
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
			if !slices.ContainsFunc(Verbs(), func(verb string) bool {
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

var (
	words    = map[Action]string{Runs: "runs", Warns: "warns", Resumes: "**leads on**", Limited: "limited", Refuses: "refuses"}
	headings = [States]string{
		"Newer release", "Addresses", "Former endpoint", "Endpoint", "Balancers", "Networks", "Pod network", "Unlisted master",
		"Addresses", "Restore", "Reset", "Shutdown", "Upgrade", "CA finish", "Endpoint", "IPv6", "Cilium", "Reboot",
		"CAs", "Endpoint", "Key for Secrets", "Key for tokens", "Reversible upgrade", "Master out of service", "Other host out of service",
	}
)

// markdown shows the columns from first up to end. Verbs with the same cells share a line.
func markdown(first, end State) string {
	var order []string
	verbs := map[string][]string{}
	for _, verb := range Verbs() {
		if verb == OtherVerb || verb == OtherRepair {
			continue
		}
		cells := ""
		for _, a := range Row(verb)[first:end] {
			cells += " " + words[a] + " |"
		}
		if verbs[cells] == nil {
			order = append(order, cells)
		}
		verbs[cells] = append(verbs[cells], strings.Replace("`"+verb+"`", "`certs turn`", "the timer that renews certificates", 1))
	}
	text := "| Verb | " + strings.Join(headings[first:end], " | ") + " |\n|" + strings.Repeat("---|", int(end-first)+1) + "\n"
	for _, cells := range order {
		text += "| " + strings.Join(verbs[cells], ", ") + " |" + cells + "\n"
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
