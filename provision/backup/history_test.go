package backup

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/provision/etcd/quorum"
)

func TestWhoseBackupsArePruned(t *testing.T) {
	// A letter is a backup of one history, newest first. a and b ran on our master, c on a spare host; A is a, before its master moved.
	histories := map[rune]Manifest{
		'a': {ClusterID: 0xa, Members: []Member{{PeerURL: "https://[fd00::1]:2380"}}},
		'A': {ClusterID: 0xa, Members: []Member{{PeerURL: "https://[fd00::9]:2380"}}},
		'b': {ClusterID: 0xb, Members: []Member{{PeerURL: "https://[fd00::2]:2380"}, {PeerURL: "https://[fd00::1]:2380"}}},
		'c': {ClusterID: 0xc, Members: []Member{{PeerURL: "https://[fd00::7]:2380"}}},
	}
	for name, row := range map[string]struct {
		backups, own, shared string
		also                 []quorum.MemberID
	}{
		"a namesake neither counts nor goes":   {"cccaaa", "cccaa", "cccaa", nil},
		"not even if it is alone":              {"ccc", "ccc", "ccc", nil},
		"after a restore in place":             {"aaabbb", "aa", "aabbb", nil},
		"a history outlives its addresses":     {"aAA", "aA", "aA", nil},
		"a named history is counted with ours": {"abbbccc", "abccc", "abccc", []quorum.MemberID{0xb}},
	} {
		var all []Entry
		for _, letter := range row.backups {
			all = append(all, Entry{Path: string(letter), Manifest: histories[letter]})
		}
		kept := func(ours func(Manifest) bool) (letters string) {
			for _, d := range DecideAmong(all, ours, "", Rule{Keep: 2}, t0, func(Entry) bool { return true }) {
				if !d.Remove {
					letters += d.Path
				}
			}
			return letters
		}
		owner := Owner{Masters: []string{"fd00::1"}, Also: row.also}
		if own, shared := kept(owner.Past(all)), kept(owner.Current(all)); own != row.own || shared != row.shared {
			t.Errorf("%s: kept %s on this machine and %s at a destination", name, own, shared)
		}
	}
}

func TestARenamedBackup(t *testing.T) {
	dir := t.TempDir()
	store := In(dir, "prod")
	for days := range 3 {
		newBackup(t, dir, t0.AddDate(0, 0, days), Seal{})
	}
	renamed := filepath.Join(store.Dir(), "before-upgrade")
	if err := os.Rename(filepath.Join(store.Dir(), Name(t0)), renamed); err != nil {
		t.Fatal(err)
	}
	if err := os.Mkdir(filepath.Join(store.Dir(), "notes"), 0o700); err != nil {
		t.Fatal(err)
	}
	if r, err := Verify(bg, renamed, Expected{Cluster: "prod"}); err != nil || !r.Whole {
		t.Errorf("%v, %v", r.Damage, err)
	}
	all, err := store.List()
	if err != nil {
		t.Fatal(err)
	}
	owner := Owner{Also: []quorum.MemberID{all[0].Manifest.ClusterID}}
	fates, err := store.PlanPrune(bg, owner, "prod", Rule{Keep: 1}, time.Now())
	if err != nil || len(fates) != 3 {
		t.Fatalf("%v, %v", fates, err)
	}
	if last := fates[2]; last.Path != renamed || last.Name() != Name(t0) || last.Remove || !strings.Contains(last.Why, "renamed") || !fates[1].Remove {
		t.Errorf("%+v", fates)
	}
}
