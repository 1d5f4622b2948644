package diagnose

import (
	"encoding/json"
	"regexp"
	"slices"
	"strings"
	"time"
)

// End is how a process ended. All times in this file are by the host's clock.
type End struct {
	At          time.Time // for a pod, that of its last line
	OutOfMemory bool
	LostLease   bool
	Words       string // as in Finding; "" if it did not announce its end
}

// Stall is a write that etcd had to wait for.
type Stall struct {
	Ended time.Time
	Took  time.Duration
}

// parseStall reads etcd's warning "slow fdatasync", in the CRI's format.
func parseStall(text string) (Stall, bool) {
	l := containerLine(text)
	var zap struct{ Took string }
	if json.Unmarshal([]byte(l.text), &zap) != nil {
		return Stall{}, false
	}
	took, err := time.ParseDuration(zap.Took)
	return Stall{l.at, took}, err == nil && !l.at.IsZero()
}

var lostLease = regexp.MustCompile(`(?i)leader ?election lost`)

func (l *componentLog) lastEnd() *End {
	if !l.component.IsPod() {
		return l.lastExit()
	}
	i := slices.IndexFunc(l.runs, func(r *run) bool { return !r.alive })
	if i < 0 {
		return nil
	}
	end := &End{At: l.runs[i].ended, OutOfMemory: l.runs[i].oom}
	if lines, announced := fatalLines(l.runs[i].lines); announced {
		end.Words = quotation(lines[0].text)
		end.LostLease = slices.ContainsFunc(lines, func(x line) bool { return lostLease.MatchString(x.text) })
	}
	return end
}

// restartDelay is more than systemd waits before it restarts one of our units.
const restartDelay = 30 * time.Second

// lastExit takes what systemd has said of a unit's last end. Without cgroup v2, only the kernel knows why it sent a SIGKILL.
func (l *componentLog) lastExit() *End {
	if len(l.exits) == 0 {
		return nil
	}
	end := &End{At: l.exits[len(l.exits)-1].at}
	for _, x := range l.exits {
		if end.At.Sub(x.at) > restartDelay {
			continue
		}
		end.OutOfMemory = end.OutOfMemory || strings.Contains(x.text, "'oom-kill'") || l.killed && strings.Contains(x.text, "status=9/KILL")
		if _, how, said := strings.Cut(x.text, "Main process exited, "); said {
			end.Words = quotation(how)
		}
	}
	return end
}

// classify explains the end of a run. The words of a process that was killed are about something else.
func (l *componentLog) classify(r *run) (Kind, string) {
	if exit := l.lastExit(); r.oom || exit != nil && exit.OutOfMemory && exit.At.Sub(r.ended).Abs() <= restartDelay {
		return OutOfMemory, ""
	}
	return classifyEnd(l.component, r.lines)
}
