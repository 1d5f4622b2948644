// Package applied is the masters' record of the inventory that was last applied, and of those before it.
// No verb renders from it: an earlier release changes the cluster without updating it.
package applied

import (
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/ha-install/ha-install/provision/machine/kubehost"
)

// File is in a directory that the reset of every release removes, so it never outlives its cluster.
const File = kubehost.ConfigDir + "/inventory.json"

// Level numbers what this release keeps on hosts. Raise it when an earlier release would harm that.
const Level = 1

// Run says who applied an inventory, and when.
type Run struct {
	At      time.Time `json:"at"`
	By      string    `json:"by"`
	Command string    `json:"command"`
}

// String reads "at 2027-01-05 09:30:00Z by ops@laptop (ha-install apply prod.yaml)".
func (r Run) String() string {
	text := "at " + r.At.UTC().Format(time.DateTime+"Z")
	if r.By != "" {
		text += " by " + r.By
	}
	return text + " (" + r.Command + ")"
}

// Record is the content of File.
type Record struct {
	// Needs is the lowest Level that may change the cluster, and Release the first one here that had it.
	Needs   int    `json:"needs"`
	Release string `json:"release"`
	// Serial orders the masters' records, whatever the operators' clocks say.
	Serial int `json:"serial"`
	Run
	Inventory Document `json:"inventory"`
	// Earlier are the inventories before this one, the oldest first.
	Earlier []earlier `json:"earlier,omitempty"`
}

type earlier struct {
	Digest     string `json:"digest"`
	Superseded Run    `json:"superseded"`
}

const maxEarlier = 200

// Decode returns nil for a damaged record, which the next apply replaces. Of the record of a later
// release it may return only what that needs.
func Decode(data []byte) *Record {
	var r Record
	_ = json.Unmarshal(data, &r) // a field of another type leaves the others filled
	if r.Inventory == nil && r.Needs <= Level {
		return nil
	}
	return &r
}

// Has reports whether d is the last applied inventory. r may be nil.
func (r *Record) Has(d Document) bool {
	return r != nil && r.Needs >= Level && r.Inventory.digest() == d.digest()
}

// Then returns the record after a run has applied d. It is r itself if r has that inventory. r may be nil.
func (r *Record) Then(d Document, run Run, release string) *Record {
	if r == nil {
		return &Record{Needs: Level, Release: release, Serial: 1, Run: run, Inventory: d}
	}
	same := func(section string) bool { return reflect.DeepEqual(r.Inventory.spec()[section], d.spec()[section]) }
	if r.Has(d) && same("backup") && same("certificates") { // the digest does not tell all apart; see Settle
		return r
	}
	was, is := r.Inventory.digest(), d.digest()
	next := &Record{Needs: r.Needs, Release: r.Release, Serial: r.Serial + 1, Run: run, Inventory: d}
	if r.Needs < Level {
		next.Needs, next.Release = Level, release
	}
	next.Earlier = slices.DeleteFunc(append(slices.Clone(r.Earlier), earlier{was, run}), func(e earlier) bool { return e.Digest == is })
	next.Earlier = next.Earlier[max(0, len(next.Earlier)-maxEarlier):]
	return next
}

// Superseded describes an inventory that was applied once, and another one after it.
type Superseded struct {
	Run
	// Differences compare it with the last applied one, a field each.
	Differences []string `json:"differences"`
}

// Superseded returns nil if d is the last applied inventory, or has never been applied. r may be nil.
func (r *Record) Superseded(d Document) *Superseded {
	if r == nil {
		return nil
	}
	digest := d.digest()
	for _, e := range r.Earlier {
		if e.Digest == digest {
			return &Superseded{e.Superseded, differences("", d.comparable(), r.Inventory.comparable())}
		}
	}
	return nil
}

// PrintCommand prints the last applied inventory.
const PrintCommand = "ha-install inventory INVENTORY"

// String is What, and how to get the current inventory.
func (s *Superseded) String() string {
	return s.What() + ". " + PrintCommand + " prints the current one"
}

// What says when and by whom the inventory was superseded, and what differs.
func (s *Superseded) What() string {
	const most = 8
	shown := s.Differences
	if len(shown) > most {
		shown = append(shown[:most:most], fmt.Sprint("and ", len(shown)-most, " more"))
	}
	return fmt.Sprintf("this inventory was superseded %s: %s", s.Run, strings.Join(shown, "; "))
}
