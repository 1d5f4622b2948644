package changelog

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/provision/backup"
)

func TestOneMasterSendsEachChangeOnceAndSealed(t *testing.T) {
	withMasters(t, "three masters", func(t *testing.T, m *masters) {
		began := time.Now()
		m.start(0, 1, 2)
		m.record(10 * time.Minute)
		m.wantSteadyUploads(began)
		next := int64(101)
		for _, u := range m.there.uploaded() {
			data, err := m.there.ReadFile(t.Context(), u.Path)
			must(t, err)
			if !u.Sealed() || u.Cut || u.First != next || bytes.Contains(data, []byte(magic)) {
				t.Errorf("revision %d is due, and it got %+v", next, u)
			}
			next = u.Last + 1
		}
		if m.there.with(func() { next = int64(m.there.requests) }); next > 130 {
			t.Errorf("%d requests in ten minutes", next)
		}
	})
	for name, seal := range map[string]func(context.Context) (backup.Seal, error){
		"no seal":      nil,
		"no recipient": func(context.Context) (backup.Seal, error) { return backup.Seal{}, nil },
	} {
		withMasters(t, name, func(t *testing.T, m *masters) {
			m.all[0].Seal = seal
			m.start(0)
			m.record(time.Minute)
			if sent := m.there.listed(); sent != nil || !strings.Contains(m.copyOf(0).Err, "no age recipient") {
				t.Errorf("sent %+v; %+v", sent, m.copyOf(0))
			}
		})
	}
}

func TestWhatADestinationLosesIsSentAgain(t *testing.T) {
	for loss, lose := range map[string]func(files map[string][]byte, one string){
		"a cut file":     func(files map[string][]byte, one string) { files[one] = files[one][:len(files[one])-1] },
		"a deleted file": func(files map[string][]byte, one string) { delete(files, one) },
		"all files":      func(files map[string][]byte, _ string) { clear(files) },
	} {
		for rank, within := range map[int]time.Duration{0: 3 * time.Minute, 2: 5 * time.Minute} {
			withMasters(t, fmt.Sprint(loss, ", by master ", rank), func(t *testing.T, m *masters) {
				m.start(rank)
				m.save(burstBytes)
				m.record(map[int]time.Duration{0: healIntervals * defaultInterval, 2: healIntervalsOthers * defaultInterval}[rank] + 10*time.Second) // just after a look
				had, one := m.there.reach(m.base), m.there.listed()[0].Path
				m.there.with(func() { lose(m.there.files, one) })
				if m.there.reach(m.base) >= had {
					t.Fatal("nothing was lost")
				}
				m.record(within)
				if got := m.there.reach(m.base); got < m.last-12 || slices.ContainsFunc(m.there.listed(), isCut) || m.copyOf(rank).Err != "" {
					t.Errorf("it leads to revision %d of %d: %+v; %+v", got, m.last, m.there.listed(), m.copyOf(rank))
				}
			})
		}
	}
}

func TestAListingCostsNoRequestForEachGroup(t *testing.T) {
	there := &bucket{files: map[string][]byte{}}
	for i := range int64(50) {
		there.files[newFile("prod", ours, i*groupSize+1, i*groupSize+9, t0, 1).Path] = []byte{0}
	}
	files, err := listAfter(t.Context(), there, "prod", ours, 10*groupSize+9)
	if err != nil || !slices.Equal(files, there.listed()[11:]) || there.requests != 2 {
		t.Errorf("%d files, %v, after %d requests", len(files), err, there.requests)
	}
}

func TestACutFileStaysUntilItIsReplaced(t *testing.T) {
	withMasters(t, "no master has it", func(t *testing.T, m *masters) {
		m.record(2 * time.Minute)
		own, err := List(t.Context(), m.all[0].Directory, "prod")
		must(t, err)
		must(t, writeUnsynced(m.all[0].Directory.path(own[3].Path), []byte("cut")))
		m.there.files[own[3].Path] = []byte("cut")
		m.start(0)
		m.record(4 * time.Minute)
		if got := m.there.reach(m.base); got != own[2].Last || !slices.ContainsFunc(m.there.listed(), isCut) {
			t.Errorf("it leads to revision %d: %+v", got, m.there.listed())
		}
		m.start(1)
		m.record(5 * time.Minute)
		if got := m.there.reach(m.base); got < m.last-12 || slices.ContainsFunc(m.there.listed(), isCut) {
			t.Errorf("with a master that has it, it leads to revision %d: %+v", got, m.there.listed())
		}
	})
}

func TestTheLogFollowsTheBackupsAtItsDestination(t *testing.T) {
	for name, before := range map[string]func(backup.Entry) []backup.Entry{
		"an older backup arrives late": func(backup.Entry) []backup.Entry { return nil },
		"an incomplete backup is repaired": func(e backup.Entry) []backup.Entry {
			e.Incomplete = errors.New("it is cut")
			return []backup.Entry{e}
		},
	} {
		withMasters(t, name, func(t *testing.T, m *masters) {
			m.record(time.Minute)
			newer := scheduledAt(m.last, time.Now())
			m.there.backups = append(before(m.base), newer)
			m.start(0)
			m.record(3 * time.Minute)
			if first := m.there.listed()[0].First; first != newer.Manifest.Snapshot.Revision+1 {
				t.Errorf("it has got revision %d, which no backup there needs", first)
			}
			m.there.with(func() { m.there.backups = []backup.Entry{m.base, newer} })
			m.record(3 * time.Minute)
			if got := m.there.reach(m.base); got < m.last-12 {
				t.Errorf("the older backup leads to revision %d of %d", got, m.last)
			}
		})
	}
}

// withOldDay gives the destination a day's files that no scheduled backup needs, and an operator's backup before them.
func (m *masters) withOldDay() {
	const day = 2160
	byHand := scheduledAt(1, time.Now().Add(-48*time.Hour))
	byHand.Manifest.Scheduled = false
	m.last, m.base = day+1, scheduledAt(day+1, time.Now())
	m.there.backups = []backup.Entry{m.base, byHand}
	for i := range int64(day) {
		m.there.files[newFile("prod", ours, i+2, i+2, time.Now().Add(time.Duration(i-day)*40*time.Second), 1).Path] = []byte{0}
	}
}

func TestSendingGoesOnWhileADayIsPruned(t *testing.T) {
	withMasters(t, "at 100 ms a file", func(t *testing.T, m *masters) {
		m.withOldDay()
		began := time.Now()
		m.start(0)
		m.record(5 * time.Minute)
		m.wantSteadyUploads(began)
		if files := m.there.listed(); files[0].First != m.base.Manifest.Snapshot.Revision+1 {
			t.Errorf("%d files are left, from revision %d on", len(files), files[0].First)
		}
	})
}

func TestAPruningRemovesWhatStoppedUploadsLeft(t *testing.T) {
	for name, revisions := range map[string][]int64{"in the only group": {101}, "in several groups": {101, groupSize, 3 * groupSize}} {
		withMasters(t, name, func(t *testing.T, m *masters) {
			for _, revision := range revisions {
				m.there.files[path.Join(historyDir("prod", ours), groupOf(revision), ".56AQACJFFKC3.part")] = []byte{0}
			}
			m.start(0)
			m.record(time.Minute)
			m.there.with(func() {
				for name := range m.there.files {
					if strings.HasSuffix(name, partSuffix) {
						t.Errorf("%s is left", name)
					}
				}
			})
		})
	}
}

func TestAFullDestinationIsStillPruned(t *testing.T) {
	withMasters(t, "no upload succeeds", func(t *testing.T, m *masters) {
		m.withOldDay()
		m.there.denied, m.there.latency = errors.New("no space"), time.Millisecond
		m.start(0)
		m.record(time.Minute)
		if left := len(m.there.listed()); left != 0 || m.copyOf(0).Err != "no space" {
			t.Errorf("%d files are left; %+v", left, m.copyOf(0))
		}
	})
}

func TestOneMasterUploadsABurst(t *testing.T) {
	const files, size = 12, 2 << 20
	for name, row := range map[string]struct {
		running []int
		late    bool // the masters start when all of it is due
		perMB   time.Duration
		most    int64 // bytes
	}{
		"as it is recorded":        {[]int{0, 1, 2}, false, 3 * time.Second, files * size * 101 / 100},
		"after an outage":          {[]int{0, 1, 2}, true, 3 * time.Second, files * size * 101 / 100},
		"without the first master": {[]int{1, 2}, true, 2 * time.Second, files * size * 101 / 100},
		"on a very slow link":      {[]int{0, 1, 2}, true, 20 * time.Second, files * size * 5 / 4},
	} {
		withMasters(t, name, func(t *testing.T, m *masters) {
			m.there.perMB = row.perMB
			if !row.late {
				m.start(row.running...)
			}
			for range files {
				m.save(size)
				time.Sleep(time.Second)
			}
			if row.late {
				time.Sleep(time.Minute)
				m.start(row.running...)
			}
			time.Sleep(2*time.Minute + 30*row.perMB)
			var total int64
			for _, u := range m.there.uploaded() {
				if total += u.Size; u.Size > joinedBytes+64<<10 {
					t.Errorf("an upload holds %d bytes in memory", u.Size)
				}
			}
			if got := m.there.reach(m.base); got != m.last || total > row.most {
				t.Errorf("it leads to revision %d of %d, after %d bytes for %d", got, m.last, total, files*size)
			}
		})
	}
}

func TestTheNextMasterTakesOverABusyLogInTime(t *testing.T) {
	withMasters(t, "the first one dies", func(t *testing.T, m *masters) {
		began := time.Now()
		m.start(0, 1, 2)
		for i := range 36 {
			if i == 16 {
				m.stop(0)
			}
			m.save(burstBytes / 5)
			time.Sleep(defaultInterval)
			if got := m.there.reach(m.base); got < m.last-12 {
				t.Fatalf("after %s, it leads to revision %d of %d", time.Since(began), got, m.last)
			}
		}
	})
}

func TestOnlyScheduledBackupsKeepTheLog(t *testing.T) {
	hours := func(n int) time.Time { return t0.Add(time.Duration(n) * time.Hour) }
	with := func(e backup.Entry, change func(*backup.Entry)) backup.Entry { change(&e); return e }
	byHand := func(e *backup.Entry) { e.Manifest.Scheduled = false }
	cut := func(e *backup.Entry) { e.Incomplete = errors.New("it is cut") }
	other := func(e *backup.Entry) { e.Manifest.ClusterID = 0xb }
	third := func(e *backup.Entry) { e.Manifest.ClusterID = 0xc }
	older, newer := scheduledAt(50, hours(-1)), scheduledAt(500, hours(1))
	for name, row := range map[string]struct {
		backups  []backup.Entry
		obsolete bool
	}{
		"an operator's backup is older":               {[]backup.Entry{newer, with(older, byHand)}, true},
		"it is the only one":                          {[]backup.Entry{with(older, byHand)}, false},
		"it is the only complete one":                 {[]backup.Entry{with(newer, cut), with(older, byHand)}, false},
		"the scheduled one is of another history":     {[]backup.Entry{with(newer, other), with(older, byHand)}, false},
		"an operator's backup of another history":     {[]backup.Entry{with(newer, other), with(with(older, byHand), third)}, true},
		"the only backup is newer, and is incomplete": {[]backup.Entry{with(newer, cut)}, false},
	} {
		bases, err := basesOf(row.backups)
		if got := newFile("prod", ours, 100, 200, t0, 1).obsolete(bases); err != nil || got != row.obsolete {
			t.Errorf("%s: obsolete is %t, %v", name, got, err)
		}
	}
}

func TestAJoinedFileIsNotSentForWhatWasPruned(t *testing.T) {
	there, own := []File{newFile("prod", ours, 140, 200, t0, 1)}, []File{newFile("prod", ours, 100, 200, t0, 1)}
	for revision, want := range map[int64]int{138: 1, 139: 0} {
		if got := lacks(there, own, []backup.Manifest{scheduledAt(revision, t0).Manifest}); len(got) != want {
			t.Errorf("with a backup of revision %d, it lacks %+v", revision, got)
		}
	}
}

func TestTheLogUnderFormerCAsIsPrunedWithItsBackups(t *testing.T) {
	withMasters(t, "and that of another cluster is not", func(t *testing.T, m *masters) {
		then := time.Now().Add(-48 * time.Hour)
		former, other := newFile("prod", NewHistory(0xa, "old"), 2, 9, then, 1), newFile("prod", NewHistory(0xb, "ca"), 2, 9, then, 1)
		m.there.files[former.Path], m.there.files[other.Path] = []byte{0}, []byte{0}
		m.start(0)
		m.record(2 * time.Minute)
		m.there.with(func() {
			if m.there.files[former.Path] != nil || m.there.files[other.Path] == nil {
				t.Errorf("the destination has %q", slices.Sorted(maps.Keys(m.there.files)))
			}
		})
	})
}
