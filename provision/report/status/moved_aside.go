package status

import (
	"slices"

	"github.com/ha-install/ha-install/provision/base/advice"
	"github.com/ha-install/ha-install/provision/report/status/facts"
	"github.com/ha-install/ha-install/provision/run/gatekeeper"
)

// MovedAside is a file or directory that a verb has left on a host.
type MovedAside struct {
	Host  string `json:"host"`
	Path  string `json:"path"`
	Bytes int64  `json:"bytes"`
	// Command deletes it, as root on its host. It is empty while a repair may still need it.
	Command string `json:"command,omitempty"`
}

func movedAside(seen *facts.Cluster) (all []MovedAside) {
	interrupted := slices.ContainsFunc(seen.Found.Findings, func(f gatekeeper.Finding) bool { return f.State.Interrupted() })
	settled := seen.Quorum.State.HasQuorum() && len(seen.Running) == 0 && !interrupted
	for _, h := range seen.Hosts {
		for _, m := range h.MovedAside {
			moved := MovedAside{Host: h.Name, Path: m.Path, Bytes: m.Bytes}
			if settled {
				moved.Command = advice.New("rm -rf -- %s", m.Path).String()
			}
			all = append(all, moved)
		}
	}
	return all
}
