package tables

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/cmd/cli/format"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/report/status"
)

// shownCauses keeps a rack without power from pushing the first cause off the screen.
const shownCauses = 5

// headline is the verdict of a cluster that does not pass, and what that means.
func headline(st status.Status) string {
	q := st.Quorum
	var meaning string
	switch {
	case st.State == quorum.Split:
		meaning = "etcd's members disagree about the cluster or its data"
	case st.State == quorum.NoQuorum && q.Voters > 0:
		meaning = fmt.Sprintf("the API accepts no changes; etcd needs %d of its %d voters", q.Quorum, q.Voters)
	case st.State == quorum.NoQuorum:
		meaning = "the API accepts no changes"
	case !st.State.HasQuorum():
		meaning = "too little answers to tell whether etcd has quorum"
	case q.CanLose > 0:
		meaning = fmt.Sprintf("something is broken, but etcd can still lose %d of its %d voters", q.CanLose, q.Voters)
	default:
		meaning = "etcd has quorum, but cannot lose another voter"
	}
	return fmt.Sprintf("%s  %s: %s", st.State, st.Cluster, meaning)
}

// renderProblems prints the causes, or the problems if no cause is known.
func renderProblems(out io.Writer, st status.Status) {
	if len(st.Causes) == 0 {
		renderList(out, "problems", st.Problems)
		return
	}
	text := "\nproblems:\n"
	for _, c := range st.Causes[:min(len(st.Causes), shownCauses)] {
		text += "  cause: " + format.Indent(c.Text) + "\n"
		if c.LastWords != "" {
			text += "    its log: " + c.LastWords + "\n"
		}
		if c.Note != "" {
			text += "    " + c.Note + "\n"
		}
		text += "    " + commandLine(c) + "\n"
	}
	if more := len(st.Causes) - shownCauses; more > 0 {
		text += fmt.Sprintf("  and %d more causes, which -o json lists\n", more)
	}
	_, _ = io.WriteString(out, text) // the caller's last write reports a failure
}

// commandLine says whether a cause's command fixes it, and where it runs.
func commandLine(c status.Cause) string {
	label := "see"
	if c.Fixes {
		label = "run"
	}
	if c.RunOn != "" {
		label += " on " + c.RunOn + ", as root"
	}
	return label + ": " + c.Command
}

// answerLines is how much a tired person reads. The verdict, the first cause and its command stand within it.
const answerLines = 10

// renderAnswer sums up a cluster that does not pass, for a terminal. The symptoms are only counted.
func renderAnswer(out io.Writer, st status.Status) error {
	lines := []string{headline(st), ""}
	if len(st.Causes) == 0 {
		lines = append(lines, unexplained(st)...)
	} else {
		first, others := foldCauses(st)
		lines = append(lines, causeLines(first, answerLines-len(lines))...)
		lines = append(lines, section("after that", others, shownCauses, 2)...)
	}
	footer := "-o wide shows every table"
	if len(st.Causes) > 0 && len(st.Problems) > 0 {
		footer = fmt.Sprintf("-o wide shows the symptoms (%d) and every table", len(st.Problems))
	}
	lines = append(lines, briefWarnings(st, len(lines)+2)...)
	lines = append(lines, "", fmt.Sprintf("%s  (%s)  %s", st.State, st.Took, footer))
	_, err := io.WriteString(out, strings.Join(lines, "\n")+"\n")
	return err
}

// unexplained lists the problems for which no cause is known.
func unexplained(st status.Status) []string {
	problems := st.Problems
	if len(problems) == 0 {
		problems = st.Quorum.Reasons
	}
	const title, most = "problems", answerLines
	lines := section(title, shareLines(problems, st.Hosts), most, most)
	return lines[min(1, len(lines)):] // without the empty line above
}

// foldCauses returns the first cause, for all hosts that have it, and a sentence for each kind of the others.
func foldCauses(st status.Status) (first status.Cause, others []string) {
	first = st.Causes[0]
	same := []string{first.Text}
	for _, c := range st.Causes[1:] {
		switch {
		case first.Kind == "no-quorum" && c.Kind == "host-unreachable" && votes(st, c.Host): // the first cause names it
		case c.Kind == first.Kind && commandLine(c) == commandLine(first):
			same = append(same, c.Text)
		default:
			others = append(others, c.Text)
		}
	}
	same = shareLines(same, st.Hosts)
	first.Text = same[0]
	return first, append(same[1:], shareLines(others, st.Hosts)...)
}

func votes(st status.Status, host string) bool {
	return slices.ContainsFunc(st.Quorum.Members, func(m quorum.Member) bool { return m.Host == host && m.Role == quorum.Voter })
}

// causeLines has the command within the first most lines. To that end the log moves below it, and then the text is cut.
func causeLines(c status.Cause, most int) []string {
	const leastText, mostLog = 2, 3
	text := wrap("cause: ", "  ", piecesOf(c.Text, lastClause, 0))
	action := append(wrapNote(c), "  "+commandLine(c))
	var log []string
	if c.LastWords != "" {
		log = clip(wrap("  its log: ", "    ", strings.Fields(c.LastWords)), mostLog)
	}
	if len(text)+len(log)+len(action) <= most {
		return slices.Concat(text, log, action)
	}
	return slices.Concat(clip(text, max(leastText, most-len(action))), action, log)
}

// section lists the first most items under a title, each in at most linesEach lines. An empty line comes first.
func section(title string, items []string, most, linesEach int) []string {
	if len(items) == 0 {
		return nil
	}
	if len(items) > most {
		title, items = fmt.Sprintf("%s (%d of %d)", title, most, len(items)), items[:most]
	}
	lines := []string{"", title + ":"}
	for _, item := range items {
		lines = append(lines, clip(wrapItem(item), linesEach)...)
	}
	return lines
}
