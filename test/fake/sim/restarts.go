package sim

import (
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/test/fake/kubeapi"
)

// uptime is that of every host's kernel, also just after a simulated boot.
const uptime = 4252170 * time.Millisecond

// Killed, as a component's words, means that the kernel kills it for lack of memory.
const Killed = "(killed)"

// endsDir has a file for each component that has restarted by itself, with the time and its last words.
const endsDir = "/run/ends/"

// Restarted makes a component that runs one that has ended with these words, that long ago.
func (h *Host) Restarted(component, words string, ago time.Duration) {
	at := time.Now().Add(h.Clock - ago)
	h.Put(endsDir+component, 0o600, at.Format(time.RFC3339Nano)+" "+words)
	pod := h.w.API.Get("pods", "kube-system", component+"-"+h.name)
	if pod == nil {
		return
	}
	end := kubeapi.Object{"exitCode": 1, "reason": "Error", "finishedAt": at.UTC().Format(time.RFC3339)}
	if words == Killed {
		end["exitCode"], end["reason"] = 137, "OOMKilled"
	}
	pod["status"].(kubeapi.Object)["containerStatuses"] = []kubeapi.Object{
		{"name": component, "ready": true, "restartCount": 1, "lastState": kubeapi.Object{"terminated": end}},
	}
	h.w.API.Set("pods", "kube-system", component+"-"+h.name, pod)
}

// Stalled has etcd report a write that took that long, and has ended that long ago.
func (h *Host) Stalled(took, ago time.Duration) {
	at := time.Now().Add(h.Clock - ago).Format(time.RFC3339Nano)
	h.Put(endsDir+"stalls/etcd", 0o600, fmt.Sprintf(`stall=%s stderr F {"level":"warn","msg":"slow fdatasync","took":"%s"}`+"\n", at, took))
}

func (h *Host) lastEnd(component string) (at time.Time, words string, ended bool) {
	stamp, words, _ := strings.Cut(string(h.Files[endsDir+component].Content), " ")
	at, err := time.Parse(time.RFC3339Nano, stamp)
	return at, words, err == nil
}

// formerRun is what the script for last words prints of a static pod after its present run.
func (h *Host) formerRun(component string) string {
	text := string(h.Files[endsDir+"stalls/"+component].Content)
	if at, words, ended := h.lastEnd(component); ended {
		text += fmt.Sprintf("run=1.log\nended=%d\n| %s stderr F %s\n", at.Unix(), at.Format(time.RFC3339Nano), words)
	}
	return text
}

// formerExit is formerRun for a unit.
func (h *Host) formerExit(component string) string {
	at, words, ended := h.lastEnd(component)
	switch {
	case !ended:
		return ""
	case words == Killed:
		return fmt.Sprintf("exit=%d h systemd[1]: %s.service: Failed with result 'oom-kill'.\n", at.Unix(), component)
	}
	return fmt.Sprintf("exit=%d h systemd[1]: %s.service: Main process exited, %s\n", at.Unix(), component, words)
}

func (h *Host) restartProperties(unit string) string {
	at, _, ended := h.lastEnd(strings.TrimSuffix(unit, ".service"))
	if !ended {
		return "NRestarts=0\nStateChangeTimestampMonotonic=0\n"
	}
	return fmt.Sprintf("NRestarts=1\nStateChangeTimestampMonotonic=%d\n", (uptime - time.Now().Add(h.Clock).Sub(at)).Microseconds())
}

// journalTimes takes a journal's last entry for the time at which it was written.
func (h *Host) journalTimes() (text string) {
	for id, lines := range h.Journals {
		var last phase.Event
		if len(lines) > 0 && json.Unmarshal([]byte(lines[len(lines)-1]), &last) == nil {
			text += fmt.Sprintf("journal=%d %s/%s.jsonl\n", last.Time.Add(h.Clock).Unix(), host.JournalDir, id)
		}
	}
	return text
}

const containerdConfig, dockersConfig = "/etc/containerd/config.toml", "disabled_plugins = [\"cri\"]\n"

// DisableCRI gives containerd the configuration of Docker's package. It runs on, and the Node is not ready.
func (h *Host) DisableCRI() {
	h.Put(containerdConfig, 0o644, dockersConfig)
	h.damaged = true
	h.followKubelet()
}
