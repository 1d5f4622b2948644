package read

import (
	"context"
	"encoding/json"

	"github.com/ha-install/ha-install/provision/host"
	"github.com/ha-install/ha-install/provision/internal/changelog"
	"github.com/ha-install/ha-install/provision/internal/hostio"
	"github.com/ha-install/ha-install/templates"
)

// changeLog reads what a master's recorder reports. The state is empty if it has never run.
func (c *hostChecks) changeLog(ctx context.Context, h host.Reader) {
	if !c.session.Cluster.Spec.Backup.Log {
		return
	}
	c.check("its log of changes", func() error {
		data, err := hostio.ReadOptional(ctx, h, templates.LogStatePath)
		var s changelog.State
		if err == nil && len(data) > 0 {
			err = json.Unmarshal(data, &s)
		}
		if err == nil {
			c.st.ChangeLog = &s
		}
		return err
	})
}
