package sim

import (
	"fmt"
	"strconv"
	"strings"
	"time"
)

// wordsDir holds what Says has set. As files, the words are part of a host's saved state.
const wordsDir = "/var/log/last-words/"

// Says makes a component crash with these words whenever it is down. Without them it is silent.
func (h *Host) Says(component, words string) {
	h.w.mu.Lock()
	defer h.w.mu.Unlock()
	h.Put(wordsDir+component, 0o600, words)
}

// LastWords answers diagnose/last_words.sh. A component that crashes has always just done so.
func (h *Host) LastWords(args []string) ([]byte, error) {
	var b strings.Builder
	say := func(format string, v ...any) { fmt.Fprintf(&b, format+"\n", v...) }
	now := time.Now().Add(h.Clock)
	crash := now.Add(-500 * time.Millisecond)
	seconds := func(t time.Time) string { return fmt.Sprintf("%d.%06d", t.Unix(), t.Nanosecond()/1000) }
	for _, arg := range args {
		kind, name, _ := strings.Cut(arg, "=")
		say("component=%s", name)
		words := h.wordsOf(name)
		if kind == "unit" {
			if _, there := h.exists(name + ".service"); !there {
				say("LoadState=not-found\nActiveState=inactive\nSubState=dead")
			} else if h.active(name + ".service") {
				say("LoadState=loaded\nActiveState=active\nSubState=running")
				b.WriteString(h.formerExit(name))
				if name == "containerd" && h.lacksPlugins() {
					say("| %s h containerd[9]: %s", seconds(crash), pluginFailed)
				}
			} else if words == "" {
				say("LoadState=loaded\nActiveState=inactive\nSubState=dead")
			} else {
				say("LoadState=loaded\nActiveState=activating\nSubState=auto-restart")
				say("| %[1]s h systemd[1]: Started %[2]s.\n| %[1]s h %[2]s[9]: %[3]s\n| %[1]s h systemd[1]: %[2]s.service: Failed with result 'exit-code'.", seconds(crash), name, words)
			}
			continue
		}
		if _, there := h.Files["/etc/kubernetes/manifests/"+name+".yaml"]; !there {
			continue
		}
		say("installed=yes")
		if h.podRuns(name) {
			say("run=0.log\nalive=yes\nbegan=%s", now.Add(-time.Hour).Format(time.RFC3339Nano))
			if name == "etcd" && h.hasFormerData() {
				say(`| %s stderr F {"level":"warn","msg":"request sent was ignored by remote peer due to cluster ID mismatch"}`, crash.Format(time.RFC3339Nano))
			}
			b.WriteString(h.formerRun(name))
		} else if h.waitsForImage(name) {
			say("kubelet=%s h kubelet[9]: %s", seconds(crash), words)
		} else if words == Killed {
			say("run=1.log\noom=yes\nbegan=%s\nended=%s", crash.Format(time.RFC3339Nano), seconds(crash))
		} else if words != "" {
			say("run=1.log\nbegan=%[1]s\nended=%[2]s\n| %[1]s stderr F %[3]s", crash.Format(time.RFC3339Nano), seconds(crash), words)
		}
	}
	say("now=%s", seconds(now))
	return []byte(b.String()), nil
}

func (h *Host) wordsOf(component string) string {
	switch f, set := h.Files[wordsDir+component]; {
	case set:
		return string(f.Content)
	case h.lacksProgram(component):
		return component + ".service: Failed at step EXEC spawning " + ProgramFile(component) + ": No such file or directory"
	case component == "kube-apiserver" && h.refusesVersion():
		return "Error: unknown flag: --no-such-flag"
	case component == "kubelet" && h.refusesKubeletFlags():
		return `E0101 00:00:00.000000 9 run.go:72] "command failed" err="failed to parse kubelet flag: unknown flag: --no-such-flag"`
	case component == "kubelet" && h.KubeletDies > 0:
		return `E0101 00:00:00.000000 9 run.go:72] "command failed" err="failed to run Kubelet: it broke"`
	}
	return h.complaint(component + ".service")
}

// hasFormerData reports whether a working cluster lists another member for the host than the one whose data it has.
func (h *Host) hasFormerData() bool {
	m := h.listed()
	return m != nil && !m.learner && h.data() != "" && h.data() != strconv.FormatUint(m.id, 10) && h.w.quorate()
}

func (h *Host) refusesVersion() bool { return h.DoesNotStart != "" && h.DoesNotStart == h.apiRuns }

// podRuns reports whether a static pod that has its manifest has a process.
func (h *Host) podRuns(component string) bool {
	switch {
	case h.hit(component):
		return false
	case component == "etcd":
		return h.etcdProcess()
	case component == "kube-apiserver":
		return !h.apiEnded && !h.refusesVersion() && h.etcdProcess()
	}
	return true
}
