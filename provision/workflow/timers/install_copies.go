package timers

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/backup/copies"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/machine/declared"
	"github.com/ha-install/ha-install/provision/machine/hostfiles"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/remote/sshconn"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/templates"
)

// copyCredentials reads, on this machine, the credentials that masters need for the inventory's
// copy locations. It rejects those that cannot work on a master. The default schedule leaves them out
// instead, unless the masters send there already: an operator who lacks a key must not end those copies.
func copyCredentials(ctx context.Context, s *session.Session) ([]templates.CopyKeys, error) {
	b := s.Cluster.Spec.Backup
	keys := make([]templates.CopyKeys, len(b.Copies))
	for i, c := range b.Copies {
		if keys[i].LeftOut = b.WhyNotFromMasters(c); keys[i].LeftOut != "" {
			continue
		}
		var err error
		if keys[i], err = credentialsOf(ctx, s, i); err == nil {
			continue
		}
		if !b.ByDefault() || mastersSendTo(ctx, s, c) {
			return nil, err
		}
		keys[i] = templates.CopyKeys{LeftOut: err.Error()}
		if refusal, is := errors.AsType[*failure.ConflictError](err); is {
			keys[i].LeftOut = refusal.Why
		}
	}
	return keys, ctx.Err()
}

// credentialsOf reads the credentials of the inventory's destination with index i.
func credentialsOf(ctx context.Context, s *session.Session, i int) (k templates.CopyKeys, _ error) {
	c := s.Cluster.Spec.Backup.Copies[i]
	at, err := c.Destination()
	if err != nil {
		return k, fmt.Errorf("%s: %w", c.To, err)
	}
	refused := func(err error, run string) error {
		return &failure.ConflictError{What: c.To + ": masters cannot send scheduled backups there", Why: err.Error(), Run: run}
	}
	switch at.Scheme {
	case inventory.CopySFTP:
		config, err := copies.ServerConfig(ctx, c, s.BaseDir)
		if err != nil {
			return k, err
		}
		p, err := sshconn.ExportCredentials(config)
		if err != nil {
			return k, refused(err, fmt.Sprintf("name a key without a passphrase in spec.backup.copies[%d].ssh.identityFiles, and log in there once with ssh, so that its host key is known; then the same command again", i))
		}
		k.Address, k.Port, k.User, k.Identities, k.KnownHosts = config.Address, config.Port, config.User, p.Identities, p.KnownHosts
	case inventory.CopyS3:
		if k.Credentials, k.From, k.CA, err = bucketKeys(s, c); err != nil {
			return k, refused(err, fmt.Sprintf("name a file with long-lived keys in spec.backup.copies[%d].credentialsFile, then the same command again", i))
		}
	}
	return k, nil
}

// mastersSendTo reports whether a master's configuration has that destination.
func mastersSendTo(ctx context.Context, s *session.Session, c inventory.BackupCopy) bool {
	// The masters that answer stand in for the others.
	sends, _ := session.Gather(ctx, s, s.Cluster.ControlPlanes(), func(ctx context.Context, _ inventory.Host, h host.Host) (bool, error) {
		var config templates.BackupConfig
		data, err := h.ReadFile(ctx, templates.BackupConfigPath)
		if err == nil {
			err = json.Unmarshal(data, &config)
		}
		return slices.ContainsFunc(config.Copies, func(to templates.ScheduledCopy) bool { return to.To == c.To }), err
	})
	return slices.Contains(slices.Collect(maps.Values(sends)), true)
}

// CheckCredentials fails early if this machine lacks credentials that the masters will need.
func CheckCredentials(ctx context.Context, s *session.Session) error {
	if s.Cluster.Spec.Backup.Schedule == "" {
		return nil
	}
	_, err := copyCredentials(ctx, s)
	return err
}

// explainCopyCredentials adds the origin of each credentials file to a plan's changes.
func explainCopyCredentials(s *session.Session, changes []phase.Change, keys []templates.CopyKeys) {
	for i, c := range s.Cluster.Spec.Backup.Copies {
		from := "identity file of the inventory"
		if keys[i].From != "" {
			from = "from " + keys[i].From
		}
		for n := range changes {
			if change := &changes[n]; change.Withheld == phase.WithheldSecret && templates.IsCopyFile(change.Name, i) {
				change.Text = fmt.Sprintf("the keys of %s, %s", c.To, from)
			}
		}
	}
}

// staleCopyFiles returns the files of the previous configuration that the new one lacks,
// chiefly unused credentials. After an interrupted run, only its record names them.
func staleCopyFiles(ctx context.Context, h host.Reader, wanted declared.Set) ([]string, error) {
	had, err := hostfiles.Pending(ctx, h, wanted.Name, nil)
	if err != nil {
		return nil, err
	}
	data, err := h.ReadFile(ctx, templates.BackupConfigPath)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	var before templates.BackupConfig
	if err == nil && json.Unmarshal(data, &before) == nil {
		had = append(had, slices.DeleteFunc(before.KeyFiles(), func(path string) bool { return !templates.IsCopyFile(path, -1) })...)
	}
	if before.Log && !wanted.Has(templates.LogUnit) { // only then, because the host's look has not asked for them
		seen, err := h.Stat(ctx, templates.LogUnit, templates.LogLabelFile().Path)
		if err != nil {
			return nil, err
		}
		had = append(had, slices.Sorted(maps.Keys(seen))...)
	}
	var stale []string
	for _, path := range had {
		if !wanted.Has(path) && path != templates.BackupProgram && !slices.Contains(stale, path) {
			stale = append(stale, path)
		}
	}
	return stale, nil
}
