package backupcmd

import (
	"cmp"
	"context"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/step/snapshot"
	"github.com/ha-install/ha-install/templates/timing"
)

const thisMachine = "this machine"

// listTimeout bounds the wait for the places that no flag has asked for.
const listTimeout = 20 * time.Second

// addElsewhere adds what the masters and the destinations hold. It asks them all at once.
func (f *listFlags) addElsewhere(ctx context.Context, set backupSet, list *ListOutput) error {
	o, err := f.copyTo.locations(set.cluster)
	if err != nil {
		return err
	}
	s := connectToMasters(ctx, set.cluster, set.base)
	defer s.Close()
	briefly, cancel := timing.WithTimeout(ctx, listTimeout, timing.SurveyTrips)
	defer cancel()
	var held []snapshot.HeldBackup
	var silent error
	var asking sync.WaitGroup
	asking.Go(func() { held, silent = snapshot.ListOnMasters(briefly, s) })
	var listings []snapshot.CopyListing
	if f.byLocation {
		listings, list.Copies = snapshot.ListCopies(ctx, s, o), []LocationRow{}
	} else {
		listings = snapshot.ListCopies(briefly, s, o.Outside())
	}
	asking.Wait()
	for _, b := range held {
		list.add(b.Entry, PlaceRow{Place: b.Host, From: b.Path, BeforeChange: b.BeforeChange})
	}
	if silent != nil {
		list.NotListed = append(list.NotListed, silent.Error())
	}
	for _, at := range listings {
		list.addLocation(at, f.byLocation)
	}
	slices.SortStableFunc(list.All, func(a, b FoundRow) int { return cmp.Compare(b.name, a.name) })
	return ctx.Err()
}

// addLocation adds the copies at one location. With ownTable, its failure is the command's, and no warning.
func (list *ListOutput) addLocation(at snapshot.CopyListing, ownTable bool) {
	table := LocationRow{Place: at.Place, Backups: []BackupRow{}}
	if at.Err != nil {
		table.Err = at.Err.Error()
	}
	url, master, onMaster := strings.Cut(at.Place, " on ")
	if !onMaster {
		master = at.Place
	}
	for _, copied := range at.Copies {
		e := copied.Entry()
		table.Backups = append(table.Backups, rowOf(e, time.Now()))
		e.Path, e.Verified = strings.TrimSuffix(url, "/")+"/"+copied.Dir, time.Time{}
		list.add(e, PlaceRow{Place: master, From: e.Path})
	}
	if ownTable {
		list.Copies = append(list.Copies, table)
	} else if at.Err != nil {
		list.NotListed = append(list.NotListed, table.Err)
	}
}

// add notes one copy of a backup. Two backups of the same second stay apart, and a copy without a valid manifest
// joins the backup of its name.
func (list *ListOutput) add(e backup.Entry, at PlaceRow) {
	found := FoundRow{BackupRow: rowOf(e, time.Now()), name: path.Base(filepath.ToSlash(e.Path))}
	if e.Err == nil {
		found.name, found.digest = e.Name(), e.Manifest.Digest
	}
	at.Damage = cmp.Or(found.Err, found.Incomplete)
	i := slices.IndexFunc(list.All, func(r FoundRow) bool {
		another := r.digest != found.digest && r.digest != "" && found.digest != ""
		secondHere := at.Place == thisMachine // a renamed copy, or that of another cluster in the directory
		return r.name == found.name && !another && !secondHere
	})
	if i < 0 {
		found.Places = []PlaceRow{at}
		list.All = append(list.All, found)
		return
	}
	row := &list.All[i]
	if row.Err != "" && found.Err == "" || row.Incomplete != "" && at.Damage == "" {
		row.BackupRow, row.digest = found.BackupRow, found.digest
	}
	if !slices.ContainsFunc(row.Places, func(known PlaceRow) bool { return known.Place == at.Place && known.From == at.From }) {
		row.Places = append(row.Places, at)
	}
}

// where names the places of a backup.
func (r FoundRow) where() string {
	var all []string
	for _, at := range r.Places {
		text := at.Place
		if at.BeforeChange {
			text += " (before a change)"
		}
		if at.Damage != "" {
			text += " DAMAGED"
		}
		if !slices.Contains(all, text) {
			all = append(all, text)
		}
	}
	return strings.Join(all, ", ")
}
