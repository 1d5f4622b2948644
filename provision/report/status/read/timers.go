package read

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/backup/schedule"
	"github.com/ha-install/ha-install/provision/base/shell"
	"github.com/ha-install/ha-install/provision/kube/pki"
	"github.com/ha-install/ha-install/provision/machine/certs"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/remote/look"
	"github.com/ha-install/ha-install/provision/report/status/facts"
	"github.com/ha-install/ha-install/templates"
)

const (
	timerMissing  = "missing"
	timerOutdated = "not set up for that"
)

func (c *hostChecks) noteRenewal(ctx context.Context, q *look.Questions) {
	if c.session.Cluster.Spec.Certificates.AutoRenew {
		q.Files = append(q.Files, certs.KubeletServer)
	}
	if templates.NeedsRenewalTimer(c.session.Cluster) && c.ih.Role == inventory.RoleControlPlane {
		_, _ = readRenewalStatus(ctx, q)
	}
}

func readRenewalStatus(ctx context.Context, h host.Reader) (*facts.Schedule, error) {
	return readTimerStatus(ctx, h, templates.RenewalConfigPath, templates.RenewalStatePath, templates.RenewalTimer, templates.RenewalService)
}

// renewal reads what shows whether a node's certificates will be renewed in time, and its etcd member defragmented.
func (c *hostChecks) renewal(ctx context.Context, h host.Reader) {
	spec := c.session.Cluster.Spec
	if spec.Certificates.AutoRenew && c.ih.Role != inventory.RoleLoadBalancer {
		c.check("its kubelet's serving certificate", func() error {
			content, err := system.ReadOptional(ctx, h, certs.KubeletServer) // the kubelet may be configured with another
			if rows, _ := pki.Expiry(map[string][]byte{certs.KubeletServer: content}); len(rows) > 0 {
				c.st.KubeletServing = &facts.Expiry{File: rows[0].File, Subject: rows[0].Subject, NotAfter: rows[0].NotAfter}
			}
			return err
		})
	}
	if !templates.NeedsRenewalTimer(c.session.Cluster) || c.ih.Role != inventory.RoleControlPlane {
		return
	}
	c.check("its renewal timer", func() error {
		s, err := readRenewalStatus(ctx, h)
		if err != nil {
			return err
		}
		if s == nil {
			s = &facts.Schedule{Timer: timerMissing}
		}
		c.st.Renewal, c.st.Defragmentation = timerJobs(spec, s)
		return nil
	})
}

// timerJobs returns the state of each job that the inventory gives the renewal timer, and nil for the other.
func timerJobs(spec inventory.Spec, s *facts.Schedule) (renewal, defragmentation *facts.Renewal) {
	if spec.Certificates.AutoRenew {
		renewal = &facts.Renewal{Timer: s.Timer, At: s.At, Outcome: s.Outcome, Result: s.Result, Err: s.Err, FailingSince: s.FailingSince}
		if s.RenewalConfig.NoRenewal {
			renewal.Timer = timerOutdated
		}
		if s.Defragmentation.Err != "" { // which has failed the service, and gets its own warning
			renewal.Result = ""
		}
	}
	if hasWindow := spec.Etcd.DefragmentWindow != ""; hasWindow || s.Defragmentation.Err != "" {
		defragmentation = &facts.Renewal{Timer: s.Timer, At: s.At, Outcome: s.Defragmentation.Outcome, Result: s.Result, Err: s.Defragmentation.Err}
		if hasWindow && s.Timer != timerMissing && s.RenewalConfig.DefragmentWindow == "" {
			defragmentation.Timer = timerOutdated
		}
		if s.Err != "" { // likewise
			defragmentation.Result = ""
		}
	}
	return renewal, defragmentation
}

var scheduleStatusScript = shell.Script(scripts, "read/schedule_status.sh", nil)

// readScheduleStatus returns nil if the host has no backup schedule.
func readScheduleStatus(ctx context.Context, h host.Reader) (*facts.Schedule, error) {
	return readTimerStatus(ctx, h, templates.BackupConfigPath, templates.BackupStatePath, templates.BackupTimer, templates.BackupService)
}

// readTimerStatus runs scheduleStatusScript. It returns nil if the host lacks that configuration.
func readTimerStatus(ctx context.Context, h host.Reader, config, state, timer, service string) (*facts.Schedule, error) {
	out, err := h.Query(ctx, "sh", "-c", scheduleStatusScript, "ha-install-schedule", config, state, timer, service)
	if err != nil || len(bytes.TrimSpace(out)) == 0 {
		return nil, err
	}
	var s facts.Schedule
	for line := range strings.Lines(string(out)) {
		key, value, _ := strings.Cut(strings.TrimSpace(line), "=")
		switch key {
		case "config":
			err = errors.Join(json.Unmarshal([]byte(value), &s.Config), json.Unmarshal([]byte(value), &s.RenewalConfig))
		case "state":
			var both schedule.RenewalState
			err = json.Unmarshal([]byte(value), &both)
			s.State, s.FailingSince, s.Defragmentation = both.State, both.FailingSince, both.Defragmentation
		case "timer":
			s.Timer = value
		case "result":
			s.Result = value
		}
		if err != nil {
			return nil, fmt.Errorf("the host's answer %.80q: %w", line, err)
		}
	}
	return &s, nil
}
