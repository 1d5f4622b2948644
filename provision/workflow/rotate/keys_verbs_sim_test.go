package rotate_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/machine/keyring"
	"github.com/ha-install/ha-install/provision/step/snapshot"
	"github.com/ha-install/ha-install/provision/workflow/recovery"
	"github.com/ha-install/ha-install/provision/workflow/restore"
	"github.com/ha-install/ha-install/provision/workflow/rotate"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

func TestOtherVerbsWorkWhileTheMastersKeysDiffer(t *testing.T) {
	t.Parallel()
	dir := scenario.BaseDirs(t)[0]
	seal, _ := scenario.NewSeal(t)
	for _, v := range keyVerbs {
		v.inWorld(t, func(t *testing.T, w *sim.World, old string) {
			for _, stop := range []struct {
				o     rotate.KeyOptions
				after string
			}{{rotate.KeyOptions{}, "readmit"}, {rotate.KeyOptions{}, "readmit-again"}, {finishKey, "readmit"}} {
				if stop.o.Finish {
					v.wantRefused(t, w, finishKey, "the first run was interrupted")
					v.must(t, w, rotate.KeyOptions{})
				}
				v.killedAfter(t, w, stop.o, stop.after)
				if changed, err := scenario.ApplyChanges(t.Context(), w, cluster, dir); err != nil || len(changed) > 0 {
					t.Errorf("%s %+v: apply changed %q, %v", v.name, stop, changed, err)
				}
				if _, err := scenario.BackUp(t.Context(), w, cluster, snapshot.Options{Directory: t.TempDir(), Seal: seal}, nil, nil); err != nil {
					t.Errorf("%s %+v: backup: %v", v.name, stop, err)
				}
				if said := scenario.Warnings(t.Context(), w, cluster); !strings.Contains(said, v.name+" --finish") {
					t.Errorf("%s %+v: status warns: %s", v.name, stop, said)
				}
				w.Wipe(cluster, "cp-3")
				if _, err := scenario.ReplaceHost(t.Context(), w, cluster, dir, "cp-3", "", nil); err != nil || v.unreadable(w) != "" {
					t.Fatalf("%s %+v: replace: %v %s", v.name, stop, err, v.unreadable(w))
				}
			}
			v.must(t, w, finishKey)
			if changed, _ := v.must(t, w, finishKey); changed > 0 || strings.Contains(scenario.Warnings(t.Context(), w, cluster), "--finish") {
				t.Errorf("%s: a second --finish changed %d, or status still warns", v.name, changed)
			}
			if text := v.notReplaced(w, old, true); text != "" {
				t.Errorf("%s: %s", v.name, text)
			}
		})
	}
}

func TestARotationGoesOnAfterARestoreAndARecovery(t *testing.T) {
	t.Parallel()
	dir := scenario.BaseDirs(t)[0]
	for _, v := range keyVerbs {
		v.inWorld(t, func(t *testing.T, w *sim.World, old string) {
			older, err := scenario.BackUp(t.Context(), w, cluster, scenario.BackupsIn(w), nil, nil)
			if err != nil {
				t.Fatal(err)
			}
			v.killedAfter(t, w, rotate.KeyOptions{}, "readmit-again")
			if _, err := scenario.RestoreAll(t.Context(), w, cluster, dir, restore.Options{From: older.Path}, nil, nil); err != nil || v.unreadable(w) != "" {
				t.Fatalf("%s: restore: %v %s", v.name, err, v.unreadable(w))
			}
			w.Wipe(cluster, "cp-2")
			w.Wipe(cluster, "cp-3")
			if _, err := scenario.RecoverAll(t.Context(), w, cluster, dir, w.Dial, recovery.Options{}, nil, nil); err != nil || v.unreadable(w) != "" {
				t.Fatalf("%s: recover: %v %s", v.name, err, v.unreadable(w))
			}
			v.must(t, w, rotate.KeyOptions{})
			v.must(t, w, finishKey)
			if text := v.notReplaced(w, old, true); text != "" {
				t.Errorf("%s: %s", v.name, text)
			}
		})
	}
}

func TestAnUpgradeLeavesEachMasterItsKeys(t *testing.T) {
	t.Parallel()
	before := scenario.AtOlderVersion(clusters.Prod())
	start, dir := scenario.InstalledState(t, before, clusters.Prod()), scenario.BaseDirs(t)[0]
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, cluster)
		secretsKey.killedIn(t, w, scenario.WithoutCA(before), rotate.KeyOptions{}, "readmit-again")
		keys := func() (all []string) {
			for _, ih := range cluster.ControlPlanes() {
				uses, _ := secretsKey.keys(w.Host(ih.Name))
				all = append(all, uses)
			}
			return all
		}
		was := keys()
		if _, err := scenario.UpgradeAll(t.Context(), w, cluster, dir, nil); err != nil || !slices.Equal(keys(), was) || len(slices.Compact(keys())) == 1 {
			t.Fatalf("the masters used %q, and use %q; %v", was, keys(), err)
		}
		secretsKey.must(t, w, rotate.KeyOptions{})
		secretsKey.must(t, w, finishKey)
	})
}

func TestAnOlderBackupGetsItsKeyBack(t *testing.T) {
	t.Parallel()
	seal, identity := scenario.NewSeal(t)
	openers, err := backup.LoadIdentities(identity, "")
	if err != nil {
		t.Fatal(err)
	}
	v := secretsKey
	v.inWorld(t, func(t *testing.T, w *sim.World, old string) {
		older, err := scenario.BackUp(t.Context(), w, cluster, snapshot.Options{Directory: t.TempDir(), Seal: seal}, nil, nil)
		if got := older.Manifest.Snapshot.EncryptedWith; err != nil || !slices.Equal(got, []string{old}) {
			t.Fatalf("the backup needs %q, %v", got, err)
		}
		restored := func(o restore.Options) error {
			o.From, o.Again = older.Path, true
			current, _ := v.keys(w.Host("cp-1"))
			if _, err := scenario.RestoreAll(t.Context(), w, cluster, "", o, nil, nil); err != nil {
				return err
			}
			if uses, _ := v.keys(w.Host("cp-1")); uses != current || v.unreadable(w) != "" || !slices.Contains(v.needed(w), old) {
				t.Errorf("after the restore, cp-1 uses %s; %s", uses, v.unreadable(w))
			}
			v.must(t, w, finishKey)
			if text := v.notReplaced(w, old, true); text != "" {
				t.Error(text)
			}
			return nil
		}
		for range 2 {
			v.must(t, w, rotate.KeyOptions{})
			v.must(t, w, finishKey)
		}
		forget := func(masters ...string) {
			for _, name := range masters {
				delete(w.Host(name).Files, keyring.RetiredPath)
			}
		}
		forget("cp-1", "cp-2")
		if err := restored(restore.Options{}); err != nil {
			t.Errorf("with the key that one master has kept: %v", err)
		}
		forget("cp-1", "cp-2", "cp-3")
		if err := restored(restore.Options{}); err == nil || !strings.Contains(err.Error(), "Secrets ("+old+")") || !strings.Contains(err.Error(), "add --identity") {
			t.Errorf("without the key: %v", err)
		}
		if err := restored(restore.Options{Openers: openers}); err != nil {
			t.Errorf("with the backup's own key: %v", err)
		}
	})
}

func TestTheFormerKeyOutlastsEveryMaster(t *testing.T) {
	t.Parallel()
	v, dir := secretsKey, scenario.BaseDirs(t)[0]
	v.inWorld(t, func(t *testing.T, w *sim.World, _ string) {
		older, err := scenario.BackUp(t.Context(), w, cluster, scenario.BackupsIn(w), nil, nil)
		if err != nil {
			t.Fatal(err)
		}
		v.must(t, w, rotate.KeyOptions{})
		v.must(t, w, finishKey)
		for _, ih := range cluster.ControlPlanes() {
			w.Wipe(cluster, ih.Name)
			if _, err := scenario.ReplaceHost(t.Context(), w, cluster, dir, ih.Name, "", nil); err != nil {
				t.Fatalf("replace %s: %v", ih.Name, err)
			}
		}
		w.Host("cp-1").Put(keyring.RetiredPath, 0o600, "damaged")
		if changed, err := scenario.ApplyChanges(t.Context(), w, cluster, dir); err != nil || !slices.Equal(changed, []string{"cp-1: certificates"}) {
			t.Errorf("with a damaged copy on cp-1, apply changed %q, %v", changed, err)
		}
		if _, err := scenario.RestoreAll(t.Context(), w, cluster, "", restore.Options{From: older.Path}, nil, nil); err != nil || v.unreadable(w) != "" {
			t.Errorf("restore: %v %s", err, v.unreadable(w))
		}
	})
}
