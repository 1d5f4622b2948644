package status

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/backup/changelog"
	"github.com/ha-install/ha-install/provision/backup/restorable"
	"github.com/ha-install/ha-install/provision/backup/schedule"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/report/status/facts"
	"github.com/ha-install/ha-install/templates"
)

const (
	backupEvery = 6 * time.Hour
	bucket      = "s3://b"
)

// The cluster of these tests makes one revision a second.
func revisionAt(ago time.Duration) int64 { return 1e6 - int64(ago.Seconds()) }

func backupOf(ago time.Duration) backup.Entry {
	m := backup.Manifest{ClusterID: 0xa, CASHA256: "ca", Time: statusTime.Add(-ago), Quorum: true, TakenBy: "cp-2", Keys: &backup.Keys{}, Digest: ago.String()}
	m.Snapshot.Revision = revisionAt(ago)
	return backup.Entry{Path: backup.Name(m.Time), Manifest: m}
}

func logOf(from, to time.Duration) changelog.File {
	return changelog.File{History: changelog.NewHistory(0xa, "ca"), First: revisionAt(from) + 1, Last: revisionAt(to), Time: statusTime.Add(-to)}
}

// holding is a backup, and the log from it to some time ago in three files.
func holding(base, end time.Duration) restorable.Holdings {
	a, b := base-(base-end)/3, end+(base-end)/3
	return restorable.Holdings{Backups: []backup.Entry{backupOf(base)}, Files: []changelog.File{logOf(base, a), logOf(a, b), logOf(b, end)}}
}

// protect gives all masters a timer, a recorder and a backup that is an hour old, with records of success.
func protect(st *Status) {
	config := templates.BackupConfig{Every: backupEvery, Log: true, Copies: []templates.ScheduledCopy{{To: bucket}}}
	st.Quorum.ClusterID = 0xa
	st.Quorum.Members = []quorum.Member{{Inputs: &quorum.View{Last: &quorum.Status{Revision: revisionAt(0)}}}}
	st.details.Destinations = []schedule.Listed{{Name: bucket, Holdings: holding(time.Hour, 40*time.Second)}}
	last := schedule.RecordOf(backupOf(time.Hour), "cp-2")
	for i := range st.Hosts {
		h := &st.Hosts[i]
		h.Files.Marker.CASHA256, h.APIServerAge, h.Holdings = "ca", time.Hour, holding(time.Hour, 3*time.Second)
		h.ChangeLog = &changelog.State{
			Since: statusTime.Add(-24 * time.Hour), Newest: changelog.Position{Time: statusTime},
			Copies: []changelog.Copy{{Place: bucket, Newest: changelog.Position{Revision: 1, Time: statusTime.Add(-50 * time.Second)}}},
		}
		h.Schedule = &facts.Schedule{Timer: "active", Result: "success", Config: config, State: schedule.State{
			For: schedule.Subject(config, 0xa, "ca"), Since: statusTime.Add(-30 * 24 * time.Hour), At: statusTime.Add(-time.Minute), Last: &last,
			Sent: &schedule.Sent{Backup: last.Path, Tried: statusTime.Add(-time.Minute), Copies: []schedule.Copy{{Place: bucket}}},
		}}
	}
}

func onMasters(n int, change func(*facts.Host)) func(*Status) {
	return func(st *Status) {
		for i := range n {
			change(&st.Hosts[i])
		}
	}
}

func both(changes ...func(*Status)) func(*Status) {
	return func(st *Status) {
		for _, change := range changes {
			change(st)
		}
	}
}

func holds(n int, h restorable.Holdings) func(*Status) {
	return onMasters(n, func(master *facts.Host) { master.Holdings = h })
}

func inBucket(h restorable.Holdings, err error) func(*Status) {
	return func(st *Status) { st.details.Destinations[0].Holdings, st.details.Destinations[0].Err = h, err }
}

func changed(h restorable.Holdings, change func(*restorable.Holdings)) restorable.Holdings {
	change(&h)
	return h
}

type protectionCase struct {
	name string
	is   func(*Status)
	// reach is the age of the newest moment on the masters and in the bucket. problem and warning are part of the only one.
	reach, problem, warning string
}

func placeCases() []protectionCase {
	nothing, whole := restorable.Holdings{}, func() restorable.Holdings { return holding(time.Hour, 3*time.Second) }
	hole := changed(whole(), func(h *restorable.Holdings) { h.Files = slices.Delete(h.Files, 0, 1) })
	cutFile := changed(whole(), func(h *restorable.Holdings) { h.Files[1].Cut = true })
	cutBackup := changed(whole(), func(h *restorable.Holdings) { h.Backups[0].Incomplete = errors.New("cut") })
	former := changed(whole(), func(h *restorable.Holdings) { h.Backups[0].Manifest.ClusterID = 0xb })
	keyless := changed(whole(), func(h *restorable.Holdings) { h.Backups[0].Manifest.Keys = nil })
	fresh := restorable.Holdings{Backups: []backup.Entry{backupOf(2 * time.Minute)}, Files: []changelog.File{logOf(time.Minute, 3*time.Second)}}
	isNew := onMasters(3, func(h *facts.Host) {
		h.Schedule.Since, h.Schedule.Last, h.Schedule.Sent = statusTime.Add(-time.Minute), nil, nil
	})
	restored := onMasters(3, func(h *facts.Host) { h.Schedule.For, h.Schedule.Last = "another history", nil })
	timersHang := onMasters(3, func(h *facts.Host) { h.Schedule.At = statusTime.Add(-time.Hour) })
	overdue := both(holds(3, holding(13*time.Hour, 3*time.Second)))
	return []protectionCase{
		{"all is fine", both(), "3s 40s", "", ""},
		{"the masters' backups are deleted", holds(3, nothing), "none 40s", "on the masters: no complete backup", ""},
		{"the destination is reinstalled", inBucket(nothing, nil), "3s none", "at s3://b: no complete backup", ""},
		{"the snapshot there is cut", inBucket(cutBackup, nil), "3s none", "at s3://b: no complete backup", ""},
		{"it has only a former history", inBucket(former, nil), "3s none", "at s3://b: no complete backup", ""},
		{"a file of its log is cut", inBucket(cutFile, nil), "3s 40m1s", "at s3://b: its log of changes has a gap", ""},
		{"its log has stopped", inBucket(holding(time.Hour, 30*time.Minute), nil), "3s 30m0s", "at s3://b: its log of changes ends", ""},
		{"every master's log is cut after the backup", holds(3, hole), "1h0m0s 40s", "on the masters: its log of changes has a gap", ""},
		{"the others fill one master's gap", holds(1, hole), "3s 40s", "", ""},
		{"a new gap may heal", holds(3, fresh), "2m0s 40s", "", "on the masters: its log of changes has a gap"},
		{"all recorders are dead", both(holds(3, holding(time.Hour, 10*time.Minute)), inBucket(whole(), nil)), "10m0s 3s", "masters: its log of changes ends", ""},
		{"one master has lost its backup", holds(1, nothing), "3s 40s", "", ""},
		{"two have", holds(2, nothing), "3s 40s", "only cp-3 has a current backup", ""},
		{"a backup of twice the period is fine", holds(3, holding(12*time.Hour, 3*time.Second)), "3s 40s", "", ""},
		{"an older one is not", overdue, "3s 40s", "its newest backup is 13h0m0s old, and one is due every 6h0m0s", ""},
		{"but for a cluster that has just started", both(overdue, onMasters(3, func(h *facts.Host) { h.APIServerAge = time.Minute })), "3s 40s", "", "13h0m0s old"},
		{"the first backup is under way", both(holds(3, nothing), inBucket(nothing, nil), isNew), "none none", "", ""},
		{"so is the first after a restore", both(holds(3, former), inBucket(former, nil), restored), "none none", "", ""},
		{"timers that hang get no time for it", both(holds(3, former), restored, timersHang), "none 40s", "on the masters: no complete backup", ""},
		{"only the masters reach the destination", inBucket(nothing, errors.New("no route")), "3s none", "", "this machine cannot list it: no route"},
		{"nobody has reached it lately", both(inBucket(nothing, errors.New("no route")), onMasters(3, func(h *facts.Host) { h.Schedule.Sent.Tried = time.Time{} })),
			"3s none", "this machine cannot list it: no route", ""},
		{"the backup has no keys", holds(3, keyless), "3s 40s", "", "has no keys"},
	}
}

func timerCases() []protectionCase {
	one := func(change func(*facts.Host)) func(*Status) { return onMasters(1, change) }
	noTimer := both(onMasters(3, func(h *facts.Host) { h.Schedule = nil }), func(st *Status) { st.details.BackupInterval = backupEvery })
	return []protectionCase{
		{"no backups are scheduled", onMasters(3, func(h *facts.Host) { h.Schedule = nil }), "", "", ""},
		{"the default is not applied yet", noTimer, "", "", "no master takes a backup every 6h0m0s yet"},
		{"the inventory's schedule is not", both(noTimer, func(st *Status) { st.details.BackupsAsked = true }), "", "no master has the timer", ""},
		{"a timer is missing", one(func(h *facts.Host) { h.Schedule = nil }), "3s 40s", "", "cp-1: no timer for scheduled backups, which cp-2, cp-3 have"},
		{"a master that is off is told once, elsewhere", one(func(h *facts.Host) { h.Schedule, h.SSH = nil, "off" }), "3s 40s", "cp-1: off", ""},
		{"a timer is stopped", one(func(h *facts.Host) { h.Schedule.Timer = "inactive" }), "3s 40s", "", "cp-1: the timer of scheduled backups is inactive"},
		{"the last run failed", one(func(h *facts.Host) { h.Schedule.Err = "no space" }), "3s 40s", "", "cp-1: scheduled backups: no space"},
		{"a copy has failed", one(func(h *facts.Host) {
			h.Schedule.Sent.Copies = []schedule.Copy{{Place: "masters:///c on cp-3", Err: "no route"}}
		}),
			"3s 40s", "", "is not at masters:///c on cp-3: no route"},
		{"the program was killed", one(func(h *facts.Host) { h.Schedule.Result = "signal" }), "3s 40s", "", "cp-1: the service of scheduled backups ended with signal"},
		{"a master is silent", one(func(h *facts.Host) { h.Schedule.At = statusTime.Add(-7 * time.Hour) }), "3s 40s", "", "cp-1: the backup timer has not run since"},
		{"one recorder hangs", one(func(h *facts.Host) { h.ChangeLog.Newest.Time = statusTime.Add(-time.Hour) }), "3s 40s", "", "cp-1: its log of changes ends at"},
		{"one has failed", one(func(h *facts.Host) { h.ChangeLog.Err = "no space" }), "3s 40s", "", "cp-1: its log of changes has stopped: no space"},
		{"one has never run", one(func(h *facts.Host) { h.ChangeLog = &changelog.State{} }), "3s 40s", "", "cp-1: it has not begun"},
		{"all are just starting", onMasters(3, func(h *facts.Host) { h.ChangeLog = &changelog.State{} }), "3s 40s", "", ""},
		{"one cannot send", one(func(h *facts.Host) { h.ChangeLog.Copies[0].Err = "denied" }), "3s 40s", "", "cp-1: it cannot send its log of changes: denied"},
		{"one has trimmed", one(func(h *facts.Host) { h.ChangeLog.Trimmed = statusTime.Add(-time.Hour) }), "3s 40s", "", "cp-1: its disk is short"},
	}
}

func TestStatusOfTheBackups(t *testing.T) {
	only := func(all []string, part string) bool {
		return part == "" && len(all) == 0 || part != "" && len(all) == 1 && strings.Contains(all[0], part)
	}
	for _, row := range slices.Concat(placeCases(), timerCases()) {
		st := healthyStatus(both(protect, row.is))
		var reach []string
		for i := 0; st.Backups != nil && i < len(st.Backups.Places); i++ {
			p, age := st.Backups.Places[i], "none"
			if !p.Time.IsZero() {
				age = fmt.Sprint(statusTime.Sub(p.Time))
			}
			reach = append(reach, age)
			if safe := st.ChangeLog[i]; p.Time.Before(safe.Time) && !strings.Contains(p.Fault, "cannot list") {
				t.Errorf("%s: the log is called safe up to %+v, beyond %+v", row.name, safe, p)
			}
		}
		if strings.Join(reach, " ") != row.reach || !only(st.Problems, row.problem) || !only(st.Warnings, row.warning) {
			t.Errorf("%s: %q, problems %q, warnings %q", row.name, reach, st.Problems, st.Warnings)
		}
	}
}

func TestACopyIsReportedOnlyWhileItLiesThere(t *testing.T) {
	st := healthyStatus(protect)
	if b := st.Backups; b.Newest.Host != "cp-2" || b.Age.Duration() != time.Hour || !slices.Equal(b.Newest.Copies, []schedule.Copy{{Place: bucket}}) {
		t.Errorf("%+v", b.Newest)
	}
	st = healthyStatus(both(protect, inBucket(holding(2*time.Hour, time.Second), nil)))
	if copies := st.Backups.Newest.Copies; len(copies) != 1 || copies[0].Err == "" {
		t.Errorf("%+v", copies)
	}
}

// A repair must come first, whatever else is wrong with the backups.
func TestALostBackupIsTheLastCause(t *testing.T) {
	st := healthyStatus(both(protect, holds(3, restorable.Holdings{}), func(st *Status) { st.Hosts[0].SSH = "off" }))
	if n := len(st.Causes); n < 2 || st.Causes[n-1].Kind != "unprotected" {
		t.Errorf("%+v", st.Causes)
	}
}
