package walk

import (
	"regexp"
	"strings"

	"github.com/ha-install/ha-install/provision/report/status"
)

// A refusal and the JSON of status reach an operator only as text. These read it as an operator would.
var (
	printed        = regexp.MustCompile(`ha-install [a-z][-a-z ]*?(?: --(?:with|lost|way) \S+| --[a-z]+)* INVENTORY(?: --from [^\s,]+)?(?: (?:cp|w|lb)-\d+)*`)
	placeholder    = regexp.MustCompile(`NEWHOST\w*`)
	runningVersion = regexp.MustCompile(`set spec.kubernetes.version to (v[\d.]+\d)`)
	toVersion      = regexp.MustCompile(`^ha-install upgrade finalize --to (v\S+)`)
	toUnlist       = regexp.MustCompile(`delete (.*?) from the inventory`)
	toDelete       = regexp.MustCompile(`kubectl delete node((?: (?:cp|w)-\d+)+)`)
	needsAllNodes  = regexp.MustCompile(` (--finish|rotate-ca|migrate network|migrate endpoint)`)
	toJoinLater    = regexp.MustCompile(`no running cluster yet: ((?:cp|w)-\d+)\nwhy: .*\nrun: remove them from the inventory for now`)
	moreFlags      = regexp.MustCompile(`the same command with (--lost \S+|--accept-data-loss|--way backup)`)
	ifLost         = regexp.MustCompile(`(?s)(?:permanently lost|lost for good): (ha-install .*)`)
	toPowerOff     = regexp.MustCompile(`power off (\S+) instead`)
)

// Advice is what status tells an operator to do first.
type Advice struct {
	AddMaster bool     // to the inventory
	Unlist    []string // hosts to delete from it
	Command   string   // to run then; "" if status names none
}

// AdviceOf follows the first cause that has a command, or else the first unfinished operation.
func AdviceOf(causes []status.Cause, unfinished []status.Unfinished) Advice {
	for _, cause := range causes {
		switch noted := inNote(cause); {
		case cause.Kind == "inventory-superseded", cause.Kind == "inventory-differs": // the operator knows the current file
		case cause.Kind == "too-few-masters":
			return Advice{AddMaster: true, Command: cause.Command}
		case cause.Fixes && cause.RunOn == "":
			return Advice{Command: cause.Command}
		case noted.Command != "":
			return noted
		}
	}
	if len(unfinished) > 0 {
		return Advice{Command: unfinished[0].Command}
	}
	return Advice{}
}

// inNote returns the first command of a cause's note. Only a cause that was decoded from JSON lacks the values.
func inNote(cause status.Cause) Advice {
	if command, note := cause.Advice(); !command.IsZero() {
		next, unlist := note.First()
		return Advice{Unlist: unlist, Command: next.String()}
	}
	noted := Advice{Command: printed.FindString(cause.Note)}
	if names := toUnlist.FindStringSubmatch(cause.Note); names != nil {
		noted.Unlist = strings.Split(names[1], ", ")
	}
	return noted
}

// NextAfter returns the command that a refusal names, or "".
func NextAfter(refusal string) string {
	_, run, _ := strings.Cut(refusal, "\nrun: ")
	if next := printed.FindString(run); next != askAgain && !strings.HasSuffix(strings.TrimSpace(run), "HOST") {
		return next
	}
	return ""
}
