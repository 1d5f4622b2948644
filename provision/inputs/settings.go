package inputs

import (
	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/session"
	"github.com/ha-install/ha-install/templates/settings"
)

// validateSettings returns the settings that a component cannot work with.
func validateSettings(s *session.Session) error {
	refused, _ := settings.Check(s.Cluster)
	return inventory.Join(refused...)
}

// Warnings returns the settings that work, but probably not as meant. No host is touched.
func Warnings(s *session.Session) []inventory.Issue {
	_, warnings := settings.Check(s.Cluster)
	if b, err := OpenBundle(s); err == nil && b != nil { // CheckFiles reports the error
		defer b.Close()
		warnings = append(warnings, settings.Images(s.Cluster, b.Images(inventory.RoleControlPlane))...)
	}
	return inventory.Sorted(warnings)
}
