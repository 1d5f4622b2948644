package provision

import (
	"fmt"
	"os"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/kube"
)

// ManifestWarnings lists likely mistakes in the user's manifests. Files reports unreadable
// ones.
func (s *Site) ManifestWarnings() (issues []inventory.Issue) {
	for i, name := range s.Cluster.Spec.Network.CNI.Manifests {
		data, _ := os.ReadFile(s.path(name))
		_, warnings, _ := kube.DecodeFile(data)
		for _, w := range warnings {
			issue := s.Cluster.Issue(fmt.Sprintf("spec.network.cni.manifests[%d]", i), fmt.Sprintf("%s: line %d: %s", name, w.Line, w.Message), w.Hint)
			issue.Warning = true
			issues = append(issues, issue)
		}
	}
	return issues
}
