package etcdtest

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/backup/schedule"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/step/snapshot"
	"github.com/ha-install/ha-install/provision/workflow/timers"
	"github.com/ha-install/ha-install/test/fake/sshd"
)

var (
	protectionSeed  = flag.Uint64("protection-seed", 0, "the first seed of TestWhatIsCalledSafeCanBeRestored")
	protectionSeeds = flag.Uint64("protection-seeds", 3, "how many seeds it takes")
)

// protected is three masters with the default schedule and a destination. Only the test advances the timers' clock.
type protected struct {
	*copied
	log     *recorders
	writer  *writer
	members *etcd.Members
	random  *rand.Rand
	cluster schedule.Survey // the fields that do not change
	off     string          // the master that has no power
	full    atomic.Bool     // the masters' disks
}

func protectedOf(t *testing.T, seed uint64) *protected {
	c := Start(t, 3)
	members := c.Connect()
	v := c.Ready(members)
	p := &protected{copied: copiesOf(t, c, sshd.New(t, sshd.Options{})), members: members, random: rand.New(rand.NewPCG(seed, 1))}
	p.now = time.Now().UTC()
	p.configure(func(turn *timers.ScheduledRun) {
		turn.Config.Every, turn.Config.Keep, turn.Config.Daily, turn.Config.Copies = 24*time.Hour, 7, 7, turn.Config.Copies[:1]
		turn.Disk = func() (free, total int64) {
			if p.full.Load() {
				return 0, 100e9
			}
			return 50e9, 100e9
		}
	})
	p.log, p.writer = recordersOf(p.turns), writerOn(t, c, c.Members[0], seed)
	p.log.faultyDestination = true
	p.cluster = schedule.Survey{Config: p.of["cp-1"].Config, Cluster: v.ClusterID, CASHA256: p.ca}
	p.log.start(p.running()...)
	return p
}

func (p *protected) running() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(p.of)), func(name string) bool { return name == p.off })
}

// mishap is one move. It returns what ends it, or nil if it is over at once.
type mishap func(*protected) (end func())

// inStore damages one master's store, those of all masters, or the destination's.
func inStore(where string, damage func(p *protected, store string)) mishap {
	return func(p *protected) func() {
		stores := []string{p.at}
		if where != "destination" {
			stores = nil
			for _, name := range p.running() {
				stores = append(stores, p.of[name].Config.Directory)
			}
		}
		if where == "two masters" {
			spared := p.random.IntN(len(stores))
			stores = slices.Delete(stores, spared, spared+1)
		}
		for _, store := range stores {
			damage(p, filepath.Join(store, "prod"))
		}
		return nil
	}
}

// some returns the files that match, with the oldest first. Files that the recorder joins may be gone a moment later.
func (p *protected) some(pattern ...string) []string {
	files, err := filepath.Glob(filepath.Join(pattern...))
	if err != nil {
		p.t.Fatal(err)
	}
	return slices.DeleteFunc(files, func(file string) bool { return strings.HasSuffix(file, ".part") })
}

func deleteAll(pattern string) func(*protected, string) {
	return func(p *protected, store string) {
		for _, file := range p.some(store, pattern) {
			_ = os.RemoveAll(file) // a recorder may be writing into it
		}
	}
}

func halve(file string) {
	if info, err := os.Stat(file); err == nil {
		_ = os.Truncate(file, info.Size()/2) // it may be gone
	}
}

// ofNewestBackup damages a file of the newest backup, if the store has one.
func ofNewestBackup(part string, damage func(string)) func(*protected, string) {
	return func(p *protected, store string) {
		if files := p.some(store, "*Z", part); len(files) > 0 {
			damage(files[len(files)-1])
		}
	}
}

// ofNewestLog damages the last file but one, so that the log goes on after it.
func ofNewestLog(damage func(string)) func(*protected, string) {
	return func(p *protected, store string) {
		if files := p.some(store, "log", "*", "*", "*.log*"); len(files) > 0 {
			damage(files[max(len(files)-2, 0)])
		}
	}
}

func unlink(file string) { _ = os.Remove(file) } // it may be gone

func mishaps() map[string]mishap {
	all := map[string]mishap{
		"the disks fill, and the backups are deleted": func(p *protected) func() {
			p.full.Store(true)
			inStore("all masters", deleteAll("*Z"))(p)
			p.tick()
			return func() { p.full.Store(false) }
		},
		"all recorders stall, and etcd is compacted": func(p *protected) func() {
			p.log.stopAll()
			p.writer.changes(5)
			p.writer.compact(p.revision())
			return func() { p.log.start(p.running()...) }
		},
		"the destination's directory is unmounted": func(p *protected) func() {
			if err := os.Rename(filepath.Join(p.at, "prod"), filepath.Join(p.t.TempDir(), "prod")); err != nil {
				p.t.Fatal(err)
			}
			return nil
		},
		"a backup's copies are deleted, and its master loses power": (*protected).loseTheOnlyHolder,
	}
	for what, damage := range map[string]func(*protected, string){
		"everything is deleted": deleteAll("*"), "the backups are deleted": deleteAll("*Z"), "the log is deleted": deleteAll("log"),
		"a snapshot is cut": ofNewestBackup("snapshot.db*", halve), "the keys are deleted": ofNewestBackup(backup.KeysFile, unlink),
		"a manifest is cut":        ofNewestBackup(backup.ManifestFile, halve),
		"a file of the log is cut": ofNewestLog(halve), "a file of the log is deleted": ofNewestLog(unlink),
	} {
		for _, where := range []string{"two masters", "all masters", "destination"} {
			all[what+": "+where] = inStore(where, damage)
		}
	}
	return all
}

// loseTheOnlyHolder spares cp-1, to which the writer talks. The master stays off while the others heal.
func (p *protected) loseTheOnlyHolder() func() {
	if p.off == "" {
		p.off = []string{"cp-2", "cp-3"}[p.random.IntN(2)]
		p.log.stop(p.off)
		p.hear(p.off, false)
		p.c.Member(p.off).Stop()
		eventuallyQuorum(p.t, p.turns, "cp-1")
	}
	return inStore("all masters", deleteAll("*Z"))(p)
}

func (p *protected) powerOn() {
	if p.off == "" {
		return
	}
	if err := p.c.Member(p.off).Restart(); err != nil {
		p.t.Fatal(err)
	}
	p.hear(p.off, true)
	p.log.start(p.off)
	p.off = ""
	p.c.Ready(p.members)
}

func (p *protected) revision() int64 {
	got, err := p.writer.client.Get(bg, "/stays")
	if err != nil {
		p.t.Fatal(err)
	}
	return got.Header.Revision
}

// tick is a minute on the masters.
func (p *protected) tick() {
	p.now = p.now.Add(time.Minute)
	for _, name := range p.running() {
		if outcome, err := p.take(name); err != nil || strings.HasPrefix(outcome, "made ") {
			p.t.Logf("%s: %s, %v", name, outcome, err)
		}
	}
}

// shell runs a master's commands here.
type shell struct{}

func (shell) Query(ctx context.Context, argv ...string) ([]byte, error) {
	return exec.CommandContext(ctx, argv[0], argv[1:]...).Output()
}

// status reads and judges as the verb does. It returns the masters' protection, and then the destination's.
func (p *protected) status() []schedule.Protection {
	s := p.cluster
	s.Now, s.Revision = p.now, p.revision()
	for _, name := range p.running() {
		s.Timers = append(s.Timers, p.state(name))
		held, err := schedule.ReadMaster(bg, shell{}, p.of[name].Config.Directory, "prod")
		if err != nil {
			p.t.Fatal(err)
		}
		s.Masters = append(s.Masters, schedule.Listed{Name: name, Holdings: held})
	}
	s.Destinations = []schedule.Listed{schedule.ReadDestination(bg, p.sftp, "prod", p.open)}
	return s.Assess()
}

// locations returns those of the place with that index in status.
func (p *protected) locations(place int) (all []snapshot.Location) {
	if place == 1 {
		return []snapshot.Location{snapshot.CopyLocation{Name: p.sftp, Open: p.open}.Location()}
	}
	for _, name := range p.running() {
		all = append(all, snapshot.InDirectory(name, p.of[name].Config.Directory))
	}
	return all
}

func (p *protected) logOptions() snapshot.LogOptions {
	return snapshot.LogOptions{Directory: p.t.TempDir(), Expected: backup.Expected{Openers: p.openers}, Tell: func(string) {}}
}

// restored returns the revision that a restore from one place gives, or 0. It compares the result with etcd.
func (p *protected) restored(place int) int64 {
	log, err := snapshot.NewLog("prod", p.logOptions())
	if err != nil {
		p.t.Fatal(err)
	}
	defer log.Close()
	log.Add(bg, p.locations(place))
	e, err := log.Salvage(bg, p.t.TempDir())
	if errors.Is(err, snapshot.ErrNoLog) { // a restore then takes a backup as it is
		proof, _ := snapshot.ProvePlace(bg, "prod", p.locations(place), snapshot.ProofOptions{LogOptions: p.logOptions()})
		e = proof.Backup
	}
	if e.Path == "" {
		return 0
	}
	revision := e.Manifest.Snapshot.Revision
	got, err := backup.Records(filepath.Join(e.Path, backup.SnapshotFile), func(string) bool { return true })
	if err != nil {
		p.t.Fatal(err)
	}
	if then, err := p.writer.client.Get(bg, "", clientv3.WithFromKey(), clientv3.WithRev(revision)); err == nil { // unless it is compacted
		want := map[string][]byte{}
		for _, kv := range then.Kvs {
			want[string(kv.Key)] = kv.Value
		}
		if fmt.Sprint(got) != fmt.Sprint(want) {
			p.t.Errorf("the restore of revision %d differs from etcd", revision)
		}
	}
	return revision
}

// proves returns why --prove fails for one place.
func (p *protected) proves(place int) error {
	live, err := snapshot.ReadLive(bg, p.members, p.members.ProbeSettled(bg, etcd.Options{Hash: true, Inputs: true, ReadOnly: true}))
	if err != nil {
		p.t.Fatal(err)
	}
	_, err = snapshot.ProvePlace(bg, "prod", p.locations(place), snapshot.ProofOptions{
		LogOptions: p.logOptions(), Log: true, Schedule: p.cluster.Config, Live: live,
	})
	return err
}

// checkSignals compares status and --prove with a restore. The recorders go on meanwhile, so it takes a reading that
// is the same before and after.
func (p *protected) checkSignals(after string) {
	p.t.Helper()
	for place := range 2 {
		for {
			now, said := p.revision(), p.status()[place]
			restored, proof := p.restored(place), p.proves(place)
			if again := p.status()[place]; again.Newest.Revision != said.Newest.Revision || again.Fault != said.Fault {
				continue
			}
			switch {
			case said.Newest.Revision != restored:
				p.t.Fatalf("after %s: status says that %s gives revision %d, and a restore gives %d", after, said.Place, said.Newest.Revision, restored)
			case restored == 0 && (said.Fault == "" || said.Healing):
				p.t.Fatalf("after %s: %s gives nothing, and status has no problem: %q", after, said.Place, said.Fault)
			case (proof == nil) != (restored == now):
				p.t.Fatalf("after %s: %s gives revision %d of %d, and --prove says: %v", after, said.Place, restored, now, proof)
			}
			break
		}
	}
}

// heals gives the timers their five minutes. The recorders' minutes are shorter, and pass on the real clock.
func (p *protected) heals(after string) {
	p.t.Helper()
	p.writer.changes(3)
	p.awaitRecorders()
	for range int(schedule.HealingTime / time.Minute) {
		p.tick()
	}
	p.writer.changes(3)
	now := p.revision()
	unsafe := func(place schedule.Protection) bool { return place.Fault != "" || place.Newest.Revision < now }
	said := p.status()
	for deadline := time.Now().Add(time.Minute); slices.ContainsFunc(said, unsafe); said = p.status() {
		if time.Now().After(deadline) {
			place := said[slices.IndexFunc(said, unsafe)]
			p.t.Fatalf("after %s: %s gives revision %d of %d: %s", after, place.Place, place.Newest.Revision, now, place.Fault)
		}
		time.Sleep(2 * segmentInterval)
	}
	p.checkSignals("the healing of " + after)
}

func (p *protected) awaitRecorders() {
	now := p.revision()
	for name := range p.log.stops {
		p.log.awaitSaved(name, now)
	}
}

// Each three seeds share all mishaps, in an order of their own. After each, the signals must be exact, and the masters must heal it.
func TestWhatIsCalledSafeCanBeRestored(t *testing.T) {
	t.Parallel()
	for seed := *protectionSeed; seed < *protectionSeed+*protectionSeeds; seed++ {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			t.Parallel()
			p, all := protectedOf(t, seed), mishaps()
			names := slices.Sorted(maps.Keys(all))
			rand.New(rand.NewPCG(seed/3, 2)).Shuffle(len(names), func(i, j int) { names[i], names[j] = names[j], names[i] })
			p.heals("the start")
			for i := int(seed % 3); i < len(names); i += 3 {
				t.Log(names[i])
				for range 3 { // so that the log has files after the newest backup
					p.writer.changes(2)
					p.awaitRecorders()
				}
				end := all[names[i]](p)
				p.checkSignals(names[i])
				if end != nil {
					end()
				}
				p.heals(names[i])
				p.powerOn()
			}
		})
	}
}
