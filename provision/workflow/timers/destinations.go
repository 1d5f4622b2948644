package timers

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"os"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/backup/copies"
	"github.com/ha-install/ha-install/provision/base/parallel"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/run/inputs"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/snapshot"
	"github.com/ha-install/ha-install/templates"
)

// bucketKeys returns what a master needs to reach a bucket, through spec.proxy if that applies.
func bucketKeys(s *session.Session, c inventory.BackupCopy) (keys []byte, source string, ca []byte, err error) {
	if keys, source, ca, err = copies.BucketKeys(c, s.BaseDir); err == nil {
		keys, err = copies.WithProxy(keys, c, s.BaseDir, func(storage *url.URL) (*url.URL, error) { return inputs.ProxyFor(s, storage) })
	}
	return keys, source, ca, err
}

// checkCopies checks that this master can receive copies, and proves that it can keep them at each destination.
func (t ScheduledRun) checkCopies(ctx context.Context) error {
	for _, file := range t.Config.KeyFiles() {
		if _, err := os.Stat(file); err != nil {
			return err
		}
	}
	if len(t.Config.ReceivesIn()) > 0 {
		if _, err := t.receiverTLS(ctx); err != nil {
			return err
		}
	}
	outside := t.Config.LogDestinations()
	if len(outside) == 0 {
		return nil
	}
	if trial, err := t.isTrial(ctx); trial || err != nil { // the destinations are production's
		return err
	}
	err := errors.Join(parallel.Map(outside, func(to templates.ScheduledCopy) error { return t.probe(ctx, to) })...)
	if err != nil {
		return fmt.Errorf("this master cannot keep backups at a destination of spec.backup.copies:\n%w", err)
	}
	return nil
}

func (t ScheduledRun) probe(ctx context.Context, to templates.ScheduledCopy) error {
	at := snapshot.CopyLocation{Name: to.To, Open: func(ctx context.Context) (*copies.Place, error) { return openFromMaster(ctx, to) }}
	return at.Use(ctx, func(p *copies.Place) error { return p.Probe(ctx, t.Config.Cluster) })
}

// isTrial reports whether the cluster has the mark of a trial restore.
func (t ScheduledRun) isTrial(ctx context.Context) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*etcd.DialTimeout)
	defer cancel()
	client, err := t.connectToWatch(ctx)
	if err != nil {
		return false, err
	}
	defer client.Close()
	mark, err := client.Get(ctx, t.master().storagePrefix(ctx)+backup.TrialKey, clientv3.WithCountOnly())
	if err != nil {
		return false, fmt.Errorf("ask etcd whether this is a trial restore: %w", err)
	}
	return mark.Count > 0, nil
}
