package inputs

import (
	"slices"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/inventory/strictyaml"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/templates/settings"
)

// validateSettings returns the settings that a component cannot work with.
func validateSettings(s *session.Session) error {
	refused, _ := settings.Check(s.Cluster)
	return inventory.Join(refused...)
}

// StrictIssues returns the settings that a program ignores, or that stop it on most nodes. They are
// errors for commands that roll settings out. Commands that read or repair a cluster only warn.
func StrictIssues(s *session.Session) []inventory.Issue {
	return strictyaml.Sorted(settings.CheckStrictly(s.Cluster))
}

// upstreamRepositories has an image, without its tag, for each imageRepository field.
var upstreamRepositories = []string{"registry.k8s.io/kube-apiserver:", "registry.k8s.io/etcd:", "registry.k8s.io/coredns/coredns:"}

// Warnings returns the settings that work, but probably not as meant. No host is touched.
func Warnings(s *session.Session) []inventory.Issue {
	_, warnings := settings.Check(s.Cluster)
	if b, err := OpenBundle(s); err == nil && b != nil { // CheckFiles reports the error
		defer b.Close()
		warnings = append(warnings, settings.Images(s.Cluster, b.Images(inventory.RoleControlPlane))...)
	}
	if s.Cluster.Spec.Software.Source == inventory.SourceUpstream {
		warnings = append(warnings, settings.Images(s.Cluster, upstreamRepositories)...)
	}
	return strictyaml.Sorted(slices.Concat(warnings, sampleRecipients(s.Cluster), noRoomForPods(s.Cluster)))
}

// noRoomForPods leaves an adopted cluster to status, since it often has Nodes that are not listed.
func noRoomForPods(c *inventory.Cluster) []inventory.Issue {
	takesPods := func(h inventory.Host) bool {
		return (h.Role == inventory.RoleWorker || h.Taints != nil) && !slices.ContainsFunc(h.Taints, func(t inventory.Taint) bool { return t.Effect != "PreferNoSchedule" })
	}
	if c.IsAdopted() || slices.ContainsFunc(c.Nodes(), takesPods) {
		return nil
	}
	issue := c.Issue("spec.hosts", "no host accepts ordinary pods, so they would stay Pending", `add a worker, or give the masters the line "taints: []"`)
	issue.Warning = true
	return []inventory.Issue{issue}
}
