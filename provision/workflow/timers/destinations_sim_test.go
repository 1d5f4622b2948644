package timers_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/workflow/members"
	"github.com/ha-install/ha-install/provision/workflow/timers"
	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

const refusal = "s3://bucket/prefix: the storage refuses the credentials"

func TestApplyStartsNoTimerWhoseDestinationFails(t *testing.T) {
	t.Parallel()
	c, dir := scenario.CopiedEvery(t, clusters.Prod(), "6h"), scenario.BaseDirs(t)[0]
	fakeclock.Run(t, func(t *testing.T) {
		w := scenario.NewWorld(t, c)
		h := w.Host("cp-2")
		h.DestinationsSay = refusal
		for range 2 {
			_, err := scenario.ApplyAll(t.Context(), w, c, dir, nil, nil)
			if err == nil || !strings.Contains(err.Error(), "cp-2") || !strings.Contains(err.Error(), refusal) || h.Units[templates.BackupTimer] != nil {
				t.Fatalf("timer %+v, error %v", h.Units[templates.BackupTimer], err)
			}
		}
		h.DestinationsSay = ""
		if _, err := scenario.ApplyAll(t.Context(), w, c, dir, nil, nil); err != nil || unscheduled(w, c) != "" {
			t.Errorf("error %v; %s", err, unscheduled(w, c))
		}
	})
}

func TestARepairOnlyWarnsOfADestinationThatFails(t *testing.T) {
	t.Parallel()
	c := fewerCopies(scenario.CopiedEvery(t, scenario.WithoutCA(clusters.Prod()), "6h"))
	start, dir := scenario.WithSchedule(t, c), scenario.BaseDirs(t)[0]
	target, o, err := members.ReplaceTarget(c, []string{"cp-3"}, nil)
	if err != nil {
		t.Fatal(err)
	}
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		w.Wipe(c, "cp-3")
		w.MayLeave, o.Backup = []string{"cp-3"}, scenario.BackupsIn(w)
		w.Host("cp-3").DestinationsSay = refusal
		ctx, warned := w.Begin(t.Context(), nil), false
		s := session.Connect(ctx, target, dir, w.Dial)
		defer s.Close()
		run := phase.Runner{Events: func(e phase.Event) { warned = warned || strings.Contains(e.Message, refusal) }}
		if err := members.Replace(o).Run(ctx, s, nil, &run); err != nil || !warned || unscheduled(w, c) != "" {
			t.Errorf("error %v, warned %t; %s", err, warned, unscheduled(w, c))
		}
	})
}

func TestOnlyRootOnAMasterSeesTheProxysLogin(t *testing.T) {
	t.Parallel()
	c := scenario.CopiedEvery(t, scenario.WithoutCA(clusters.Prod()), "6h")
	start, login := scenario.InstalledState(t, clusters.Prod(), clusters.Prod()), filepath.Join(t.TempDir(), "login")
	if err := os.WriteFile(login, []byte("nodes:proxy-password\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	keys := c.Spec.Backup.Copies[1].CredentialsFile
	c.Spec.Proxy = inventory.Proxy{HTTP: "proxy.invalid:3128", NoProxy: []string{".inside.invalid"}, CredentialsFile: login}
	c.Spec.Backup.Copies = []inventory.BackupCopy{ // only the simulated masters would connect
		{To: "s3://near", Endpoint: "https://s3.inside.invalid", CredentialsFile: keys},
		{To: "s3://far", Endpoint: "https://s3.outside.invalid", CredentialsFile: keys},
	}
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		if _, _, err := scenario.RunWorkflow(t.Context(), w, c, timers.Install(), nil); err != nil {
			t.Fatal(err)
		}
		var have []string
		for path, f := range w.Host("cp-2").Files {
			if text := string(f.Content); strings.Contains(text, "proxy-password") {
				have = append(have, path)
				if f.Mode.Perm() != 0o600 || !strings.Contains(text, "= http://nodes:proxy-password@proxy.invalid:3128\n") {
					t.Errorf("%s, %s: %s", path, f.Mode, text)
				}
			}
		}
		if len(have) != 1 || have[0] != templates.BackupCopyDir+"/2-credentials" {
			t.Errorf("the login is in %q", have)
		}
	})
}
