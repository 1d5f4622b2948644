package members

import (
	"errors"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/session"
)

// requireSurvivors is RequireAll for a running cluster without the hosts declared lost. If
// more nodes are down, not counting newcomers, the error says what to run.
func requireSurvivors(s *session.Session, lost []inventory.Host, newcomers []string) error {
	err := s.RequireAll()
	away, ok := errors.AsType[*session.UnreachableError](err)
	if !ok {
		return err
	}
	dead, workers := slices.Clone(lost), false
	for _, ih := range s.Remaining(s.Cluster.Nodes()) {
		if s.Down()[ih.Name] != nil && !slices.Contains(newcomers, ih.Name) {
			dead = append(dead, ih)
			workers = workers || ih.Role == inventory.RoleWorker
		}
	}
	if len(dead) > len(lost) {
		away.Run = "power on hosts that are only switched off; " + deadHostsAdvice(inventory.HostNames(dead), workers) + "; delete a dead balancer from the inventory"
	}
	return away
}

// deadHostsAdvice returns the commands for several dead hosts. They must be named together,
// because a command needs all other hosts reachable. Only masters are replaced.
func deadHostsAdvice(dead []string, workers bool) string {
	names := strings.Join(dead, " ")
	if workers {
		return "remove all dead hosts at once: ha-install remove --dead INVENTORY " + names + ", then add new ones with ha-install apply INVENTORY"
	}
	return "name all dead hosts at once, " + names + ": ha-install replace --with NEWHOSTS INVENTORY " + names + " to replace masters, or ha-install remove --dead INVENTORY " + names
}

// requireHosts requires a connection to every host of the desired cluster.
func (o ReplaceOptions) requireHosts(s *session.Session) error {
	for _, name := range o.With {
		var key *host.HostKeyError
		switch down := s.Down()[name]; {
		case down == nil:
		case errors.As(down, &key) && key.Changed():
			return &failure.ConflictError{What: "the host at the address of " + name + " presents another SSH host key than the known one", Why: key.Error(),
				Run: "if you reinstalled it: verify the fingerprint on its console, put the new key into hostKeys of " + name + " in the inventory (or replace the old key in known_hosts), then the same command again"}
		case slices.Contains(inventory.HostNames(o.Lost), name):
			return &failure.ConflictError{What: name + " cannot be reached, and no replacement is named", Why: down.Error(),
				Run: "reinstall it with the same name and addresses, then the same command again; or ha-install replace --with NEWHOST INVENTORY " + name + ", with NEWHOST added to the inventory as a master; or, if there is no other host, ha-install remove --dead INVENTORY " + name}
		}
	}
	return requireSurvivors(s, o.Lost, o.With)
}
