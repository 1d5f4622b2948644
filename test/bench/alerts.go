package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"sigs.k8s.io/yaml"

	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/test/fake/receiver"
	"github.com/ha-install/ha-install/test/lab/fault"
)

// afterApply outlasts the minute in which the watchers take a fault for a part of planned work.
const afterApply = 90 * time.Second

// alertRows prints how long it takes until a receiver knows of a dead master, and of lost quorum. The last release
// sends nothing. The first master to die is the one that sends.
func (b *bench) alertRows(ctx context.Context, w io.Writer) (err error) {
	server, err := receiver.Start(ctx, b.lab.Gateway, b.dir)
	if err != nil {
		return err
	}
	defer server.Close()
	if err := b.installWithAlerts(ctx, server); err != nil {
		return err
	}
	phase.Pause(ctx, afterApply)
	table := fmt.Sprintf("\n| Until the receiver has the message | %s | now | goal |\n|---|---:|---:|---:|\n", releasedCommit)
	for i, row := range []struct {
		what, id string
		goal     time.Duration
	}{{"a dead master", "master-down/" + b.result.masters[0], 2 * time.Minute}, {"lost quorum", "quorum-lost", time.Minute}} {
		began := time.Now()
		undo, unplugErr := fault.New(b.lab).Unplug(ctx, b.result.masters[i])
		if unplugErr != nil {
			return unplugErr
		}
		defer func() { err = errors.Join(err, undo(context.WithoutCancel(ctx))) }() // a bench that is interrupted leaves no host off
		heard, unheard := server.Await(ctx, began, row.id, "firing", 3*row.goal)
		if unheard != nil {
			return unheard
		}
		table += fmt.Sprintf("| %s | never | %s | %s |\n", row.what, seconds(heard.At.Sub(began)), seconds(row.goal))
	}
	_, err = io.WriteString(w, table)
	return err
}

func (b *bench) installWithAlerts(ctx context.Context, server *receiver.Server) error {
	var document struct {
		APIVersion string         `json:"apiVersion"`
		Kind       string         `json:"kind"`
		Metadata   map[string]any `json:"metadata"`
		Spec       map[string]any `json:"spec"`
	}
	text, err := os.ReadFile(b.inventory())
	if err := errors.Join(err, yaml.Unmarshal(text, &document)); err != nil {
		return err
	}
	document.Spec["alerts"] = server.Alerts()
	path := filepath.Join(b.dir, "alerts.yaml")
	text, err = yaml.Marshal(document)
	if err := errors.Join(err, os.WriteFile(path, text, 0o600)); err != nil {
		return err
	}
	if _, err := b.bare(ctx); err != nil {
		return err
	}
	_, err = b.logged(ctx, "apply", path)
	return err
}
