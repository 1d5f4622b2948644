package timers_test

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/software/bundle"
	"github.com/ha-install/ha-install/provision/workflow/timers"
	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

// onAMac leaves this machine without a program for the masters. The test must not be parallel.
func onAMac(t *testing.T) {
	file, before := filepath.Join(t.TempDir(), "ha-install"), timers.ExecutablePath
	if err := os.WriteFile(file, []byte("\xcf\xfa\xed\xfe"), 0o755); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { timers.ExecutablePath = before })
	timers.ExecutablePath = func() (string, error) { return file, nil }
}

func TestANewInstallWithoutTheProgramTouchesNoHost(t *testing.T) {
	c, dir := clusters.WithBackup(clusters.Prod(), ""), scenario.BaseDirs(t)[0]
	onAMac(t)
	fakeclock.Run(t, func(t *testing.T) {
		w := scenario.NewWorld(t, c)
		files := len(w.Host("cp-1").Files)
		_, err := scenario.ApplyAll(t.Context(), w, c, dir, nil, nil)
		if _, refused := errors.AsType[*failure.ConflictError](err); !refused || len(w.Host("cp-1").Files) != files {
			t.Fatalf("%d files became %d, error %v", files, len(w.Host("cp-1").Files), err)
		}
		if !strings.Contains(err.Error(), "GOOS=linux GOARCH=amd64 go build") || !strings.Contains(err.Error(), "spec.backup.schedule: off") {
			t.Error(err)
		}
	})
}

func TestARunningClusterAppliesWithoutTheProgramOfTheDefaultSchedule(t *testing.T) {
	c, dir := clusters.WithBackup(clusters.Prod(), ""), scenario.BaseDirs(t)[0]
	start := scenario.InstalledState(t, c, c)
	onAMac(t)
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		w.Wipe(c, "cp-3")
		if _, err := scenario.ReplaceHost(t.Context(), w, c, dir, "cp-3", "", nil); err != nil {
			t.Fatal(err)
		}
		var said strings.Builder
		if _, err := scenario.ApplyAll(t.Context(), w, c, dir, nil, func(e phase.Event) { said.WriteString(e.Message) }); err != nil {
			t.Fatal(err)
		}
		if !strings.Contains(said.String(), "no timer for scheduled backups") || !strings.Contains(said.String(), "GOARCH=amd64 go build") {
			t.Errorf("apply said: %s", &said)
		}
		kept := w.Host("cp-1").Units[templates.BackupTimer]
		if kept == nil || !kept.Active || !bytes.Equal(w.Host("cp-1").Files[templates.BackupProgram].Content, scenario.ELFHeader()) {
			t.Errorf("cp-1 has lost its timer: %+v", kept)
		}
		if _, err := scenario.ApplyAll(t.Context(), w, scenario.BackedUpEvery(c, "6h"), dir, nil, nil); err == nil {
			t.Error("a schedule that the inventory names was left out")
		}
	})
}

func TestTheMastersGetTheProgramOfABundle(t *testing.T) {
	c, dir := scenario.BackedUpEvery(scenario.WithoutCA(clusters.Prod()), "6h"), t.TempDir()
	start := scenario.InstalledState(t, clusters.Prod(), clusters.Prod())
	program := append(scenario.ELFHeader(), "of the bundle"...)
	old := filepath.Join(scenario.BaseDirs(t)[0], c.Spec.Software.Bundle)
	b, err := bundle.Open(old)
	if err := errors.Join(err, os.WriteFile(dir+"/program", program, 0o755)); err != nil {
		t.Fatal(err)
	}
	defer b.Close()
	err = b.AddProgram(t.Context(), "v1.2.3", "amd64", dir+"/program")
	_, saving := b.Save(t.Context(), dir+"/site.tar")
	whole, reading := os.ReadFile(dir + "/site.tar")
	damaged := bytes.Replace(whole, []byte("of the bundle"), []byte("of another..."), 1)
	if err := errors.Join(err, saving, reading, os.WriteFile(dir+"/damaged.tar", damaged, 0o600)); err != nil {
		t.Fatal(err)
	}
	onAMac(t)
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		for _, row := range []struct{ file, release, refusal string }{
			{old, "v1.2.3", "has no ha-install for amd64"},
			{dir + "/site.tar", "v1.2.4", "has the release v1.2.3, and this program is v1.2.4"},
			{dir + "/damaged.tar", "v1.2.3", "is damaged"},
			{dir + "/site.tar", "v1.2.3", ""},
		} {
			c.Spec.Software.Bundle = row.file
			ctx := w.Begin(t.Context(), nil)
			s := session.Connect(ctx, c, "", w.Dial)
			s.Operation.Version = row.release
			err := timers.Install().Run(ctx, s, nil, &phase.Runner{})
			s.Close()
			arrived := bytes.Equal(w.Host("cp-3").Files[templates.BackupProgram].Content, program)
			if arrived != (row.refusal == "") || arrived != (err == nil) || err != nil && !strings.Contains(err.Error(), row.refusal) {
				t.Errorf("%+v: arrived %t, error %v", row, arrived, err)
			}
		}
	})
}
