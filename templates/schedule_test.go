package templates

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/test/helper/clusters"
)

func TestBackupFiles(t *testing.T) {
	c := clusters.Prod()
	c.Spec.Backup = inventory.Backup{Schedule: "6h", Keep: 7, Recipients: []string{"age1one", "age1two"}}
	files, err := BackupFiles(c, c.Spec.Hosts[0], nil)
	if err != nil {
		t.Fatal(err)
	}
	goldenFiles(t, "files-backup.txt", files)
}

// This covers every kind of location. Credentials go into separate files.
func TestBackupFilesForCopies(t *testing.T) {
	c := clusters.Prod()
	c.Spec.Backup = inventory.Backup{Schedule: "6h", Keep: 7, Copies: []inventory.BackupCopy{
		{To: "sftp://backup@nas/srv/backups"}, {To: "s3://bucket/prefix", Endpoint: "https://s3.example.com", Region: "eu-1"}, {To: "masters:///var/backups/ha-install"},
	}}
	keys := []CopyKeys{
		{Address: "192.0.2.9", Port: 2222, User: "backup", Identities: [][]byte{[]byte("a private key\n"), []byte("another\n")}, KnownHosts: []byte("[192.0.2.9]:2222 ssh-ed25519 AAAA\n")},
		{Credentials: []byte("[default]\n"), CA: []byte("a certificate\n")},
	}
	files, err := BackupFiles(c, c.Spec.Hosts[0], keys)
	if err != nil {
		t.Fatal(err)
	}
	goldenFiles(t, "files-backup-copies.txt", files)
	var config BackupConfig
	for _, f := range files {
		if f.Path == BackupConfigPath {
			if err := json.Unmarshal(f.Content, &config); err != nil {
				t.Fatal(err)
			}
		}
	}
	for _, f := range files {
		if f.Mode.Perm() != 0o600 && strings.HasPrefix(f.Path, BackupCopyDir) || strings.HasPrefix(f.Path, BackupCopyDir) != slices.Contains(config.KeyFiles(), f.Path) {
			t.Errorf("%s: mode %o, and the configuration names %q", f.Path, f.Mode, config.KeyFiles())
		}
	}
	if dirs := config.ReceivesIn(); !slices.Equal(dirs, []string{BackupDir, "/var/backups/ha-install"}) {
		t.Errorf("%q", dirs)
	}
	if _, err := BackupFiles(c, c.Spec.Hosts[0], nil); err == nil {
		t.Error("rendered without keys")
	}
}

// The shortest period must fit several timer ticks and every master's turn.
func TestTicks(t *testing.T) {
	for every, want := range map[time.Duration]time.Duration{
		time.Minute: 5 * time.Second, 2 * time.Minute: 10 * time.Second, 10 * time.Minute: 30 * time.Second,
		time.Hour: time.Minute, 15 * time.Minute: time.Minute, 24 * time.Hour: time.Minute,
	} {
		c := BackupConfig{Every: every}
		if got := c.Tick(); got != want || 2*c.Grace() >= every {
			t.Errorf("%s: a tick every %s, want %s; grace %s", every, got, want, c.Grace())
		}
		files, err := BackupFiles(&inventory.Cluster{Spec: inventory.Spec{Backup: inventory.Backup{Schedule: every.String(), Keep: 1}}}, inventory.Host{}, nil)
		if err != nil || !strings.Contains(string(files[2].Content), "OnCalendar=*:") {
			t.Errorf("%s: %v\n%s", every, err, files[2].Content)
		}
	}
}

func TestACronScheduleReachesTheMasters(t *testing.T) {
	c := clusters.Prod()
	c.Spec.Backup = inventory.Backup{Schedule: "3 2 * * 1-5", Keep: 7}
	files, err := BackupFiles(c, c.Spec.Hosts[0], nil)
	if err != nil {
		t.Fatal(err)
	}
	var config BackupConfig
	if err := json.Unmarshal(files[0].Content, &config); err != nil {
		t.Fatal(err)
	}
	if config.When() != `at "3 2 * * 1-5" (UTC)` || config.Every != 72*time.Hour {
		t.Errorf("%s, at most %s apart", config.When(), config.Every)
	}
	if timer := string(files[2].Content); !strings.Contains(timer, "OnCalendar=*:0/1:00\n") {
		t.Errorf("the timer would miss 02:03:\n%s", timer)
	}
}

func TestOverdue(t *testing.T) {
	monday := time.Date(2026, 11, 23, 2, 0, 9, 0, time.UTC)
	friday := monday.AddDate(0, 0, 4)
	interval, weekdays := BackupConfig{Every: 6 * time.Hour}, BackupConfig{Every: 72 * time.Hour, Cron: "0 2 * * 1-5"}
	for _, row := range []struct {
		name   string
		config BackupConfig
		newest time.Time
		age    time.Duration
		want   bool
	}{
		{"two intervals are not over", interval, monday, 12 * time.Hour, false},
		{"two intervals are over", interval, monday, 12*time.Hour + time.Second, true},
		{"Tuesday's backup may still come", weekdays, monday, 47 * time.Hour, false},
		{"Tuesday's backup was missed", weekdays, monday, 48 * time.Hour, true},
		{"none is due at the weekend", weekdays, friday, 95 * time.Hour, false},
		{"Monday's backup was missed", weekdays, friday, 96 * time.Hour, true},
	} {
		if got := row.config.Overdue(row.newest, row.newest.Add(row.age)); got != row.want {
			t.Errorf("%s: overdue is %t", row.name, got)
		}
	}
}
