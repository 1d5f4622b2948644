//go:build e2e

package e2e

import (
	"context"
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/test/fake/slowline"
)

var farLine = slowline.Shape{RoundTrip: 300 * time.Millisecond, Jitter: 30 * time.Millisecond, Seed: 1}

const slowLogin = "session optional pam_exec.so quiet type=open_session /bin/sleep 3"

// farInventory puts the operator 300 ms from a bastion, and makes every login take 3 s longer.
func farInventory(t *testing.T) string {
	t.Helper()
	fromAfar(t, farLine)
	for _, host := range baseHosts {
		shell(t, host, "echo '"+slowLogin+"' >> /etc/pam.d/sshd")
		t.Cleanup(func() { shell(t, host, "sed -i '/pam_exec.*sleep 3$/d' /etc/pam.d/sshd") })
	}
	bastion, err := theLab.Host(bastionHost)
	if err != nil {
		t.Fatal(err)
	}
	return writeInventory(t, nil, func(d document) {
		d.ssh()["bastion"] = map[string]any{"address": bastion.Address, "user": "vagrant"}
	})
}

func farInstall(t *testing.T) {
	recreate(t, baseHosts...)
	r := ha(t, "apply", "-o", "json", farInventory(t))
	r.want(t, 0)
	t.Logf("installed in %s", r.took.Round(time.Second))
}

func farStatus(t *testing.T) {
	path := farInventory(t)
	for range 3 {
		s, r := askStatus(t, path)
		var said struct {
			LinkRoundTripSeconds float64
			Warnings             []string
		}
		if err := json.Unmarshal([]byte(r.stdout), &said); err != nil {
			t.Fatal(err)
		}
		t.Logf("%s in %s, round trip %.3f s, warnings %q", s.State, r.took.Round(100*time.Millisecond), said.LinkRoundTripSeconds, said.Warnings)
		if err := s.faultless(); err != nil || s.State != "PASS" {
			t.Errorf("%s: %v; problems %q", s.State, err, s.Problems)
		}
		if said.LinkRoundTripSeconds < 0.27 || said.LinkRoundTripSeconds > 0.5 {
			t.Errorf("the round trip is %.3f s, want about 0.3", said.LinkRoundTripSeconds)
		}
	}
}

// farReads runs the other verbs that do not wait for every host.
func farReads(t *testing.T) {
	path := farInventory(t)
	for _, args := range [][]string{{"backup", "create", path}, {"history", path}, {"etcd", "members", path}} {
		t.Run(args[0], func(t *testing.T) {
			r := ha(t, args...)
			r.want(t, 0)
			t.Logf("took %s", r.took.Round(100*time.Millisecond))
		})
	}
}

func farDeadMaster(t *testing.T) {
	const dead, limit = "cp-2", 40 * time.Second // the two logins alone take 12 s
	path := farInventory(t)
	undo, err := inject.Unplug(t.Context(), dead)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := undo(context.Background()); err != nil {
			t.Error(err)
		}
	})
	s, r := askStatus(t, path)
	t.Logf("%s in %s: %q", s.State, r.took.Round(100*time.Millisecond), s.Problems)
	if s.State != "DEGRADED" || s.Quorum.Numbers.Healthy != 2 || r.took > limit || !strings.Contains(strings.Join(s.Problems, "\n"), dead) {
		t.Errorf("want DEGRADED with two healthy members, and %s named, within %s", dead, limit)
	}
	for _, h := range s.Hosts {
		if (h.SSH == "ok") == (h.Name == dead) {
			t.Errorf("%s: ssh: %s", h.Name, h.SSH)
		}
	}
}
