package members

import (
	"errors"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/session"
)

// requireSurvivors is RequireAll for a running cluster without the hosts declared lost. If
// more nodes are down, not counting newcomers, the error says what to run.
func requireSurvivors(s *session.Session, lost []inventory.Host, newcomers []string) error {
	err := s.RequireAll()
	var away *session.UnreachableError
	if !errors.As(err, &away) {
		return err
	}
	dead, workers := slices.Clone(lost), false
	for _, ih := range s.Cluster.Nodes() {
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
// because a command needs all other hosts reachable. Only masters can be replaced.
func deadHostsAdvice(dead []string, workers bool) string {
	names := strings.Join(dead, " ")
	if workers {
		return "remove all dead hosts at once: ha-install remove --dead INVENTORY " + names + ", then add new ones with ha-install apply INVENTORY"
	}
	return "name all dead hosts at once, " + names + ": ha-install replace --with NEWHOSTS INVENTORY " + names + " to replace masters, or ha-install remove --dead INVENTORY " + names
}
