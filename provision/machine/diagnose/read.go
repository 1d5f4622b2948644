package diagnose

import (
	"context"
	"embed"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ha-install/ha-install/provision/base/shell"
	"github.com/ha-install/ha-install/provision/remote/host"
)

//go:embed *.sh
var scripts embed.FS

// lastWordsScript prints the end of the components' logs.
var lastWordsScript = shell.Script(scripts, "diagnose/last_words.sh", nil)

const (
	// lasted is how long a run must live to end a crash loop. An API server without etcd
	// gives up after 20 s.
	lasted = 30 * time.Second
	// recent is how long a complaint counts. The kubelet repeats its own within that time.
	recent = 90 * time.Second
)

// Read returns a finding for each component, in their order. It changes nothing and takes one
// round trip.
func Read(ctx context.Context, h host.Reader, components ...Component) ([]Finding, error) {
	argv := []string{"sh", "-c", lastWordsScript, "ha-install-last-words"}
	for _, c := range components {
		if c.IsPod() {
			argv = append(argv, "pod="+string(c))
		} else {
			argv = append(argv, "unit="+string(c))
		}
	}
	out, err := h.Query(ctx, argv...)
	if err != nil {
		return nil, err
	}
	r := parse(string(out))
	if r.now.IsZero() || len(r.logs) != len(components) {
		return nil, fmt.Errorf("%s: reading the logs of its components: the output is incomplete", h.Name())
	}
	findings := make([]Finding, len(components))
	for i, l := range r.logs {
		findings[i] = r.judge(l)
		findings[i].Host = h.Name()
	}
	return findings, nil
}

// report is the script's output. All its times are by the host's clock.
type report struct {
	now       time.Time
	logs      []*componentLog
	listeners []Process
}

type componentLog struct {
	component Component
	installed bool
	active    bool   // systemd has a process of it
	failed    bool   // systemd has given it up, or is about to restart it
	runs      []*run // newest first
	kubelet   line   // why the kubelet did not start the pod
	exits     []line // systemd's last lines about the end of a unit's process
	killed    bool   // the kernel has killed a process of that name for lack of memory
	stalls    []Stall
}

// run is the life of one process.
type run struct {
	alive    bool
	stopped  bool // on request
	oom      bool // the kernel killed it for lack of memory
	outdated bool // the manifest or etcd's data has changed since
	began    time.Time
	ended    time.Time
	lines    []line
}

type line struct {
	at   time.Time
	text string
}

func parse(out string) report {
	var r report
	l, last := &componentLog{}, &run{}
	for text := range strings.Lines(out) {
		text = strings.TrimRight(text, "\r\n")
		if quoted, ok := strings.CutPrefix(text, "| "); ok {
			if l.component.IsPod() {
				last.lines = append(last.lines, containerLine(quoted))
			} else {
				l.addJournalLine(quoted)
			}
			continue
		}
		switch key, value, _ := strings.Cut(text, "="); key {
		case "component":
			l = &componentLog{component: Component(value)}
			r.logs = append(r.logs, l)
		case "run":
			last = &run{}
			l.runs = append(l.runs, last)
		case "alive":
			last.alive = true
		case "outdated":
			last.outdated = true
		case "oom":
			// A killed etcd has nearly always written its data after its last line.
			last.oom, last.outdated = true, last.outdated && l.component != Etcd
		case "began":
			last.began = containerLine(value).at
		case "ended":
			last.ended = unixTime(value)
		case "listens":
			if m := listener.FindStringSubmatch(value); m != nil {
				pid, _ := strconv.Atoi(m[3])
				r.listeners = append(r.listeners, Process{Port: m[1], Name: Printable(m[2]), PID: pid})
			}
		case "now":
			r.now = unixTime(value)
		default:
			l.set(key, value)
		}
	}
	return r
}

// set takes a line about the component as a whole.
func (l *componentLog) set(key, value string) {
	switch key {
	case "installed", "LoadState":
		l.installed = value != "not-found"
	case "ActiveState":
		l.active, l.failed = value == "active" || value == "reloading", l.failed || value == "failed"
	case "SubState":
		l.failed = l.failed || strings.HasPrefix(value, "auto-restart")
	case "kubelet":
		l.kubelet, _ = journalLine(value)
	case "killed":
		l.killed = true
	case "exit":
		if exit, _ := journalLine(value); !exit.at.IsZero() {
			l.exits = append(l.exits, exit)
		}
	case "stall":
		if stall, valid := parseStall(value); valid {
			l.stalls = append(l.stalls, stall)
		}
	}
}

// listener matches a line of ss: `LISTEN 0 4096 *:6443 *:* users:(("nginx",pid=7,fd=3))`.
var listener = regexp.MustCompile(`^\S+\s+\d+\s+\d+\s+\S*:(\d+)\s.*users:\(\("([^"]*)",pid=(\d+)`)

// containerLine parses the CRI's format: "TIME STREAM F TEXT".
func containerLine(s string) line {
	f := strings.SplitN(s, " ", 4)
	at, _ := time.Parse(time.RFC3339Nano, f[0]) // a line that was cut has no time
	if len(f) < 4 {
		return line{at: at}
	}
	return line{at, f[3]}
}

// journalLine parses "SECONDS HOST PROGRAM[PID]: TEXT", and tells whether systemd wrote it.
func journalLine(s string) (l line, bySystemd bool) {
	f := strings.SplitN(s, " ", 4)
	if len(f) < 4 {
		return line{}, false
	}
	return line{unixTime(f[0]), f[3]}, strings.HasPrefix(f[2], "systemd[")
}

func unixTime(s string) time.Time {
	seconds, err := strconv.ParseFloat(strings.TrimSuffix(s, ".%N"), 64) // some date programs print %N literally
	if err != nil {
		return time.Time{}
	}
	return time.UnixMicro(int64(seconds * 1e6))
}

// addJournalLine divides a unit's journal into runs, at systemd's own messages.
func (l *componentLog) addJournalLine(s string) {
	next, bySystemd := journalLine(s)
	if next.at.IsZero() {
		return
	}
	says := func(parts ...string) bool {
		return bySystemd && slices.ContainsFunc(parts, func(p string) bool { return strings.Contains(next.text, p) })
	}
	starts := says("Starting ", "Started ")
	if len(l.runs) == 0 || !l.runs[0].alive && (starts || !bySystemd) {
		l.runs = slices.Insert(l.runs, 0, &run{alive: true})
	}
	r := l.runs[0]
	switch {
	case starts && r.began.IsZero():
		r.began = next.at
	case !r.alive:
	case says("Stopping "):
		r.stopped = true
	case says("Failed with result", "Deactivated successfully", "Succeeded."):
		r.alive, r.ended = false, next.at
		r.stopped = r.stopped || !says("Failed with result")
	case !bySystemd, says("process exited") && len(r.lines) == 0: // systemd speaks for a silent program
		r.lines = append(r.lines, next)
	}
}

// judge turns a component's log into a finding.
func (r report) judge(l *componentLog) Finding {
	f := Finding{Component: l.component, Installed: l.installed, Running: l.active, LastEnd: l.lastEnd(), Stalls: l.stalls}
	if l.component.IsPod() {
		f.Running = len(l.runs) > 0 && l.runs[0].alive
	}
	for _, run := range slices.Backward(l.runs) {
		if !run.alive && !run.stopped {
			kind, _ := l.classify(run)
			age := time.Duration(-1)
			if !run.began.IsZero() {
				age = r.now.Sub(run.began)
			}
			f.failures = append(f.failures, failure{age, kind})
		}
	}
	var words string
	switch crash := r.lastCrash(l, f.Running); {
	case !f.Running && r.now.Sub(l.kubelet.at) < recent && (crash == nil || l.kubelet.at.After(crash.ended)):
		f.Kind, words = classifyRefusal(l.kubelet.text), l.kubelet.text
		if mount := failedMount.FindStringSubmatch(words); mount != nil {
			f.mountFailed, words = l.kubelet.at, mount[1]+mount[2]
		}
	case crash != nil:
		f.Crashing = true
		f.Kind, words = l.classify(crash)
	case l.failed:
		f.Crashing, f.Kind = true, Unknown
	case f.Running && len(l.runs) > 0:
		// A plugin that has failed to load stays away for the whole run.
		over := func(x line) bool {
			return r.now.Sub(x.at) > recent && !strings.Contains(x.text, "failed to load plugin")
		}
		f.Kind, words = classifyComplaint(l.component, slices.DeleteFunc(l.runs[0].lines, over))
	}
	f.Words = quotation(words)
	if f.Kind == PortInUse {
		f.Holder = r.holder(words)
	}
	return f
}

// lastCrash returns the run that failed last, or nil if the component has since been stopped,
// removed or changed, or has run for long enough.
func (r report) lastCrash(l *componentLog, running bool) *run {
	runs := l.runs
	young := len(runs) > 0 && runs[0].alive
	if young {
		if began := runs[0].began; r.now.Sub(began) > lasted && (!began.IsZero() || len(runs[0].lines) > 0) {
			return nil
		}
		runs = runs[1:]
	}
	if len(runs) == 0 || !l.installed || runs[0].stopped || runs[0].outdated && !young {
		return nil
	}
	if !l.component.IsPod() && !running && !young && !l.failed {
		return nil // systemctl stop between two crashes
	}
	if _, fatal := fatalLines(runs[0].lines); l.component.IsPod() && young && !fatal && !runs[0].oom {
		return nil // an ordinary restart
	}
	return runs[0]
}

var portInWords = regexp.MustCompile(`[\d\]*\s:]:(\d{2,5})\b[\]:]`)

// holder finds the process that listens on a port that the words name.
func (r report) holder(words string) *Process {
	for _, m := range slices.Backward(portInWords.FindAllStringSubmatch(words, -1)) {
		if i := slices.IndexFunc(r.listeners, func(p Process) bool { return p.Port == m[1] }); i >= 0 {
			return &r.listeners[i]
		}
	}
	return nil
}
