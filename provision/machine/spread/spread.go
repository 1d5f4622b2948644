// Package spread sends each file over the operator's link once. The first host that needs a file
// gets it by SSH. Later ones fetch it from a host that has it, and check it against the operator's
// sum. If that fails, they get it by SSH too.
//
// A host serves only the files that it was told to, only to holders of a random key, and only
// while the run holds its lock. It encrypts nothing, so a secret must be encrypted before it takes a Route.
package spread

import (
	"context"
	"crypto/rand"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/base/units"
	"github.com/ha-install/ha-install/provision/machine/firewall"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/templates/timing"
)

const (
	// worthwhile is the size in bytes below which an upload costs less than passing files on.
	worthwhile = 128 << 10
	// A host keeps archives if it has space for them, for their import, and this reserve in bytes.
	reserve      = 512 << 20
	importFactor = 4
	// withdrawTimeout bounds the wait for a dead host. Its server ends with the lock anyway.
	withdrawTimeout = 20 * time.Second
)

// Member is a host that takes part.
type Member struct {
	Host    host.Host
	Address string // where the other hosts reach it
	// RunsEtcd makes the host the last choice as a sender, and slows its transfers down.
	RunsEtcd bool
}

// peer is what a run knows about a host. Run.mu guards all but the first group of fields.
type peer struct {
	host     host.Host
	address  string
	key      string        // of its server
	offering chan struct{} // full while offer.sh runs

	runsEtcd    bool
	has         map[string]string // paths, by SHA-256
	coming      map[string]bool   // what the operator is sending it, by SHA-256
	sending     int               // hosts that it serves now
	listens     bool              // it may have a server
	succeeded   bool              // as a sender, at least once
	failed      bool              // likewise
	broken      bool              // no host should fetch from it again
	failedWith  map[*peer]bool    // senders that it could not reach
	cannotFetch bool
}

// Run knows which host has which file. Its zero value is ready for concurrent use.
type Run struct {
	mu      sync.Mutex
	peers   []*peer
	changed chan struct{} // closed when a move ends; nil while nobody waits
	told    map[int]bool  // kinds of trouble, by exit code
}

// peer returns the state of a member. The caller holds r.mu.
func (r *Run) peer(m Member) *peer {
	i := slices.IndexFunc(r.peers, func(p *peer) bool { return p.host.Name() == m.Host.Name() })
	if i < 0 {
		i, r.peers = len(r.peers), append(r.peers, &peer{
			host: m.Host, address: m.Address, key: rand.Text(), offering: make(chan struct{}, 1),
			has: map[string]string{}, coming: map[string]bool{}, failedWith: map[*peer]bool{},
		})
	}
	r.peers[i].runsEtcd = m.RunsEtcd
	return r.peers[i]
}

// Found records that a host already has a file, which others may then fetch from it.
func (r *Run) Found(m Member, sum, path string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.peer(m).has[sum] = path
}

// Upload is host.UploadAll for software, but replaces files as they arrive. Secrets and files
// that are given by their content always go by SSH.
func (r *Run) Upload(ctx context.Context, m Member, files []host.File) (changed []string, err error) {
	public := func(f host.File) bool { return f.Open != nil && !f.Secret }
	lacking := those(files, public)
	if size(lacking) < worthwhile {
		return host.UploadAll(ctx, m.Host, files)
	}
	for len(lacking) > 0 {
		to, next, err := r.await(ctx, m, lacking)
		if err != nil {
			return changed, err
		}
		paths, arrived, err := r.carryOut(ctx, to, next)
		if changed = append(changed, paths...); err != nil {
			return changed, err
		}
		if arrived {
			lacking = those(lacking, func(f host.File) bool {
				return !slices.ContainsFunc(next.files, func(g host.File) bool { return g.Path == f.Path })
			})
		}
	}
	if rest := those(files, func(f host.File) bool { return !public(f) }); len(rest) > 0 {
		paths, err := host.UploadAll(ctx, m.Host, rest)
		return append(changed, paths...), err
	}
	return changed, nil
}

// Stored returns where Store puts the file with that sum.
func Stored(sum string) string { return path.Join(storeDir, sum) }

// Store puts archives at their Stored paths until Close, so that the host can pass them on. If it
// returns false, the caller must send them itself. wanted says whether other hosts may need them.
func (r *Run) Store(ctx context.Context, m Member, archives []host.File, wanted bool) (bool, error) {
	if size(archives) < worthwhile {
		return false, nil
	}
	r.mu.Lock()
	p := r.peer(m)
	next := choose(r.peers, p, archives)
	useless := onItsOwn(r.peers, p) || !wanted && next.from == nil && len(next.files) == len(archives)
	p.listens = p.listens || !useless
	r.mu.Unlock()
	if useless {
		return false, nil
	}
	free, err := p.offer(ctx, nil) // the server's unit deletes the archives, whatever happens to this run
	if err == nil && free < importFactor*size(archives)+reserve {
		err = fmt.Errorf("only %s are free in %s", units.Bytes(free), path.Dir(storeDir))
	}
	if err != nil {
		_, why := lastWords(err)
		r.tell(ctx, 0, fmt.Sprintf("%s cannot keep images for a moment (%s), so it gets its own copy from this machine", m.Host.Name(), why))
		return false, ctx.Err()
	}
	_, err = r.Upload(ctx, m, archives)
	return err == nil, err
}

// await returns a host's next move once there is one, and reserves what it needs.
func (r *Run) await(ctx context.Context, m Member, files []host.File) (*peer, move, error) {
	for said := false; ; said = true {
		r.mu.Lock()
		to := r.peer(m)
		next := choose(r.peers, to, files)
		if next.from != nil {
			next.from.sending++
			next.from.listens = true
		} else {
			for _, f := range next.files {
				to.coming[f.Sum] = true
			}
		}
		if r.changed == nil {
			r.changed = make(chan struct{})
		}
		changed := r.changed
		r.mu.Unlock()
		if len(next.files) > 0 {
			return to, next, nil
		}
		if !said {
			phase.Await(ctx, "another host to pass the software on")
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return nil, move{}, ctx.Err()
		}
	}
}

// carryOut makes a move and records its outcome. A failed fetch is no error: another move follows.
func (r *Run) carryOut(ctx context.Context, to *peer, m move) (changed []string, arrived bool, err error) {
	if m.from == nil {
		changed, err = host.UploadAll(ctx, to.host, m.files)
		arrived = err == nil
	} else {
		changed, arrived = r.pass(ctx, to, m)
		err = ctx.Err()
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	clear(to.coming)
	if m.from != nil {
		m.from.sending--
		m.from.succeeded = m.from.succeeded || arrived && len(changed) > 0
	}
	if arrived {
		for _, f := range m.files {
			to.has[f.Sum] = f.Path
		}
	}
	if r.changed != nil {
		close(r.changed)
		r.changed = nil
	}
	return changed, arrived, err
}

// pass copies files from one host to another.
func (r *Run) pass(ctx context.Context, to *peer, m move) (changed []string, arrived bool) {
	r.mu.Lock()
	gentle, there := to.runsEtcd || m.from.runsEtcd, slices.Clone(m.files)
	for i, f := range there {
		there[i].Path = m.from.has[f.Sum]
	}
	r.mu.Unlock()
	if _, err := m.from.offer(ctx, there); err != nil {
		_, why := lastWords(err)
		r.blame(ctx, to, m.from, exitStopped, why)
		return nil, false
	}
	changed, err := to.fetch(ctx, m.from, m.files, gentle, stallSeconds)
	if err != nil {
		code, why := lastWords(err)
		r.blame(ctx, to, m.from, code, why)
		return nil, false
	}
	phase.Expect(ctx, -size(m.files)) // the meter counts what this machine sends
	phase.Say(ctx, fmt.Sprintf("fetched %s from %s", units.Bytes(size(m.files)), m.from.host.Name()))
	return changed, true
}

// blame records a failed transfer, so that it is not tried again, and explains it.
func (r *Run) blame(ctx context.Context, to, from *peer, code int, why string) {
	const instead = "Hosts that cannot fetch software from another host get their own copy from this machine."
	receiver, sender := to.host.Name(), from.host.Name()
	var text string
	r.mu.Lock()
	switch code {
	case exitUnreachable:
		from.failed, to.failedWith[from] = true, true
		text = fmt.Sprintf("%s cannot reach %s on TCP port %d (%s). %s To send it only once, open that port between the hosts.",
			receiver, sender, firewall.SoftwarePort, why, instead)
	case exitStopped, exitDamaged:
		from.failed, from.broken = true, true
		text = fmt.Sprintf("%s could not pass software to %s (%s), and is not asked again. %s", sender, receiver, why, instead)
	default:
		code, to.cannotFetch = 1, true
		text = fmt.Sprintf("%s could not fetch software from %s (%s). %s", receiver, sender, why, instead)
	}
	r.mu.Unlock()
	r.tell(ctx, code, text)
}

// tell gives one notice for each kind of trouble.
func (r *Run) tell(ctx context.Context, kind int, text string) {
	r.mu.Lock()
	if r.told == nil {
		r.told = map[int]bool{}
	}
	before := r.told[kind]
	r.told[kind] = true
	r.mu.Unlock()
	if !before && ctx.Err() == nil {
		phase.Tell(ctx, text)
	}
}

// Close stops the hosts' servers and deletes their archives. No transfer may be under way. Later
// ones start the servers again.
func (r *Run) Close(ctx context.Context) {
	ctx, cancel := timing.WithTimeout(ctx, withdrawTimeout, timing.ReadTrips)
	defer cancel()
	var all sync.WaitGroup
	defer all.Wait()
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, p := range r.peers {
		if p.listens {
			p.listens = false
			maps.DeleteFunc(p.has, func(_, at string) bool { return strings.HasPrefix(at, storeDir+"/") })
			all.Go(func() { _ = p.withdraw(ctx) }) // the end of the lock does the same
		}
	}
}
