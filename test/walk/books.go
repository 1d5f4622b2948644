package walk

import (
	"path/filepath"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/run/state"
	"github.com/ha-install/ha-install/test/fake/kubeapi"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

// password is the tenant's Secret, which every master must be able to read.
const password = "password"

// books is the tenant's own account of its writes, by their names. It takes nothing from the snapshots.
type books struct {
	// clusters has what each cluster must hold, by the token of the restore that has made it or will make it.
	clusters map[string][]string
	// backups has what each backup must hold, by its path.
	backups map[string][]string
	// moments are those of the log of changes, oldest first.
	moments []moment
	// derived are the paths of the backups that were computed from it.
	derived []string
	// olderKeys are the keys for Secrets that an older disk has brought back, by master. Only the way out must replace them.
	olderKeys map[string][]string
	// unreachable has the writes that a rebuild from a survivor need not save, but may: a master can have them in the
	// data of an interrupted rebuild. Its keys are those of clusters.
	unreachable map[string][]string
	// reset is set once the operator has given up all data, until a new cluster takes writes.
	reset bool
}

func newBooks() books {
	empty := func() map[string][]string { return map[string][]string{} }
	return books{clusters: empty(), backups: empty(), olderKeys: empty(), unreachable: empty()}
}

func (o *Operator) cluster() string {
	token, _ := o.World.Restored()
	return token
}

// moveIn gives a new cluster its tenant.
func (o *Operator) moveIn() {
	o.World.API.Set("secrets", sim.Shop, password, kubeapi.Object{"data": kubeapi.Object{password: "aHVzaA=="}})
	o.books.clusters[o.cluster()], o.books.reset = []string{password}, false
}

func (o *Operator) write() {
	if o.books.reset && len(o.stored()) == 0 {
		o.moveIn()
	}
	if name := o.World.Write(); name != "" {
		o.books.clusters[o.cluster()] = append(slices.Clone(o.books.clusters[o.cluster()]), name)
		o.noteMoment()
	}
}

// stored returns the tenant's objects that the cluster has.
func (o *Operator) stored() (names []string) {
	for _, key := range append(o.World.API.Names("secrets"), o.World.API.Names("configmaps")...) {
		if name, is := strings.CutPrefix(key, sim.Shop+"/"); is {
			names = append(names, name)
		}
	}
	return names
}

// reachable returns the acknowledged writes that any host with power still has.
func (o *Operator) reachable() []string {
	all := slices.Clone(o.books.clusters[o.cluster()])
	recent := o.World.MostRecent()
	if len(recent) == 0 {
		return all
	}
	missed := o.World.Missed(recent[0])
	return slices.DeleteFunc(all, func(name string) bool { return slices.Contains(missed, name) })
}

// account books the backups that a command has taken, and what it may give up: with the operator's backup all that
// came after it, and otherwise only what no host with power had. had is what reachable said before the command,
// and all are the writes that the cluster had acknowledged by then.
func (o *Operator) account(c command, had, all []string, note state.RestoreNote) {
	taken, err := backup.In(scenario.BackupsIn(o.World).Directory, o.Current().Metadata.Name).List()
	if err != nil {
		o.wrong("the backups: %v", err)
	}
	for _, b := range taken {
		switch _, known := o.books.backups[b.Path]; {
		case b.Manifest.Derived != nil && !slices.Contains(o.books.derived, b.Path): // one on the masters may have its name
			o.books.backups[b.Path], o.books.derived = o.books.writesAt(c.at), append(o.books.derived, b.Path)
		case !known:
			o.books.backups[b.Path] = had
		}
	}
	for _, name := range o.World.KeptBackups() { // a later command fetches them
		for _, path := range []string{filepath.Join(scenario.BackupsIn(o.World).Directory, name), "masters://" + sim.KeptDir + "/" + name} {
			if _, known := o.books.backups[path]; !known {
				o.books.backups[path] = had
			}
		}
	}
	o.books.reset = o.books.reset || c.verb == "reset" && o.changed
	if _, known := o.books.clusters[note.Token]; known {
		return
	}
	switch former, resumed := o.books.clusters[note.Former]; {
	case c.at == latest && note.Manifest.Derived != nil: // it keeps the meaning that it had for an interrupted run
		o.books.clusters[note.Token] = o.books.backups[note.From]
	case c.at != "":
		o.books.clusters[note.Token] = o.books.writesAt(c.at)
	case c.verb == "restore":
		o.books.clusters[note.Token] = o.books.backups[c.from]
	case resumed && note.Former != "":
		o.books.clusters[note.Token] = former
	case note.Way == "survivor":
		o.books.clusters[note.Token], o.books.unreachable[note.Token] = had, all
	default:
		o.books.clusters[note.Token] = o.books.backups[note.From]
	}
}

// audit compares the cluster with the books.
func (o *Operator) audit() (complaints []string) {
	want, stored := sets.New(o.books.clusters[o.cluster()]...), sets.New(o.stored()...)
	if saved := stored.Intersection(sets.New(o.books.unreachable[o.cluster()]...)); !want.IsSuperset(saved) {
		want = want.Union(saved)
		o.books.clusters[o.cluster()] = sets.List(want)
	}
	if o.books.reset && stored.Len() == 0 {
		return nil
	}
	if lost := want.Difference(stored); lost.Len() > 0 {
		complaints = append(complaints, "acknowledged writes are lost: "+strings.Join(sets.List(lost), ", "))
	}
	if more := stored.Difference(want); more.Len() > 0 {
		complaints = append(complaints, "the cluster has writes that the restored data must not have: "+strings.Join(sets.List(more), ", "))
	}
	for _, name := range o.World.MostRecent() {
		keys, _ := o.World.Host(name).EncryptionKeys()
		if older, has := o.books.olderKeys[name]; has && slices.Equal(keys, older) {
			continue
		}
		if len(keys) > 0 && stored.Has(password) && !o.rebuilt && !slices.Contains(keys, o.World.EncryptedWith(sim.Shop+"/"+password)) {
			complaints = append(complaints, name+" cannot read the tenant's Secret")
		}
	}
	return complaints
}
