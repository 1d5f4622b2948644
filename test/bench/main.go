// Command bench measures `ha-install apply` in the lab, side by side with
// kubeadm's documented commands by hand, and what clients of either cluster see
// when the plug of the master that leads etcd is pulled; then `ha-install upgrade`
// in the same way; a backup, a restore and a replacement by themselves; the repairs of a full cluster; and clusters of up to
// 200 hosts. It prints Markdown tables.
// Absolute figures say little about other machines; the ratio within one run
// does. What both sides printed is kept in .lab/bench.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"golang.org/x/crypto/ssh"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/test/fake/mirror"
	"github.com/ha-install/ha-install/test/lab"
)

// clusterName is what the lab's inventory calls its cluster.
const clusterName = "lab"

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	p := parts{sizes: []int{10, 50, 200}}
	flag.IntVar(&p.rounds, "rounds", 3, "how often each side makes the cluster")
	flag.IntVar(&p.rides, "upgrades", 1, "how often each side upgrades one; a round takes a quarter of an hour")
	hosts := flag.Int("hosts", 0, "the only cluster size for the parts scale and status, from 7 to 220")
	only := flag.String("only", "", "making, clusters (making them, and losing the leader), gaps (losing it with a VIP, and with local balancers), upgrades, minors, losses, releases, beside, trips, line, copies, log, alerts, outages, status, weight or scale: leave the other parts out")
	quick := flag.Bool("quick", false, "one round of everything: a look, not a measurement")
	fast := flag.Bool("fast", false, "give ha-install's clusters spec.failover: fast")
	flag.DurationVar(&calmPatience, "patience", calmPatience, "how long each run waits for an idle machine")
	flag.Int64Var(&fullDatabase, "database", fullDatabase, "megabytes of the database in the part weight")
	flag.IntVar(&loggedChanges, "changes", loggedChanges, "changes that the part log restores")
	flag.Parse()
	if *quick {
		p.rounds, p.rides = 1, 1
	}
	if *hosts > 0 {
		p.sizes = []int{*hosts}
	}
	p, known := map[string]parts{
		"": {
			rounds: p.rounds, unplug: true, gaps: p.rounds, rides: p.rides, minors: true, lose: true,
			releases: true, beside: true, trips: true, line: true, copies: true, log: true, alerts: true, outages: true, weight: true, sizes: p.sizes,
			status: slices.Max(p.sizes),
		},
		"making":   {rounds: p.rounds},
		"clusters": {rounds: p.rounds, unplug: true},
		"gaps":     {gaps: p.rounds},
		"upgrades": {rides: p.rides},
		"minors":   {minors: true},
		"losses":   {lose: true},
		"releases": {releases: true},
		"beside":   {beside: true},
		"trips":    {trips: true},
		"line":     {line: true},
		"copies":   {copies: true},
		"log":      {log: true},
		"alerts":   {alerts: true},
		"outages":  {outages: true},
		"weight":   {weight: true},
		"status":   {status: slices.Max(p.sizes)},
		"scale":    {sizes: p.sizes},
	}[*only]
	if !known || p.rounds < 0 || p.rides < 0 || flag.NArg() > 0 {
		flag.Usage()
		os.Exit(64)
	}
	if err := measure(ctx, p, *fast); err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1)
	}
}

// parts says what to measure. A zero value skips that part.
type parts struct {
	rounds   int   // installs on each side
	unplug   bool  // a failover of each installed cluster
	gaps     int   // failovers in each of the modes dedicated and local
	rides    int   // upgrades on each side
	minors   bool  // two minors by one command, and by two
	lose     bool  // backup, restore and replace
	releases bool  // an apply with nothing to do, with ten Helm releases and without
	beside   bool  // an install, an apply with nothing to do and status, beside the last release
	trips    bool  // an apply with nothing to do, from far away
	line     bool  // an install across a thin line
	copies   bool  // the bytes for a join of many workers
	log      bool  // what the log of changes costs
	alerts   bool  // the time until a receiver knows of a dead master
	outages  bool  // what follows the death of a host
	weight   bool  // the repairs of a full cluster
	status   int   // status beside the last release, also with this many hosts
	sizes    []int // numbers of hosts
}

// bench is the hosts and the program that are measured.
type bench struct {
	lab    *lab.Lab
	binary string
	dir    string
	speed  inventory.Failover
	result result
	tunnel *ssh.Client // to localClients, while the cluster has local balancers
}

func (b *bench) inventory() string { return filepath.Join(b.dir, "inventory.yaml") }

func measure(ctx context.Context, p parts, fast bool) error {
	l, err := lab.Open()
	if err != nil {
		return err
	}
	b := &bench{lab: l, binary: program(l), dir: filepath.Join(l.Dir, "bench")}
	b.result = result{at: time.Now(), machine: machine(), version: lab.DefaultVersion, masters: named(l, "control-plane"), unplugged: p.unplug}
	if _, err := os.Stat(b.binary); err != nil {
		return fmt.Errorf("%w; `make program` makes it", err)
	}
	if err := os.MkdirAll(b.dir, 0o700); err != nil {
		return err
	}
	if fast {
		b.speed = inventory.FailoverFast
	}
	if err := l.WriteInventory(b.inventory(), lab.InventoryOptions{Failover: b.speed}); err != nil {
		return err
	}
	software, err := mirror.Open(l.MirrorDir())
	if err != nil {
		return err
	}
	if _, err := software.Serve(lab.MirrorAddress); err != nil { // until the program ends
		return err
	}
	return b.run(ctx, p)
}

// run measures the parts, and prints their tables.
func (b *bench) run(ctx context.Context, p parts) error {
	if p.rounds > 0 {
		if err := b.clusters(ctx, p.rounds); err != nil {
			return err
		}
	}
	if err := b.upgrades(ctx, p.rides); err != nil {
		return err
	}
	var failed error // earlier results are printed even if these parts fail
	if p.lose {
		failed = b.lose(ctx)
	}
	if len(p.sizes) > 0 && failed == nil {
		failed = b.scale(ctx, p.sizes)
	}
	b.result.markdown(os.Stdout)
	if p.minors && failed == nil {
		failed = b.minors(ctx, os.Stdout)
	}
	if p.releases && failed == nil {
		failed = b.releases(ctx, os.Stdout)
	}
	if p.beside && failed == nil {
		failed = b.besideTheRelease(ctx, os.Stdout)
	}
	if p.trips && failed == nil {
		failed = b.roundTrips(ctx, os.Stdout)
	}
	if p.line && failed == nil {
		failed = b.thinInstall(ctx, os.Stdout)
	}
	if p.copies && failed == nil {
		failed = b.copies(ctx, os.Stdout)
	}
	if p.gaps > 0 && failed == nil {
		failed = b.gaps(ctx, p.gaps, os.Stdout)
	}
	if p.log && failed == nil {
		failed = b.logRows(ctx, os.Stdout)
	}
	if p.alerts && failed == nil {
		failed = b.alertRows(ctx, os.Stdout)
	}
	if p.outages && failed == nil {
		failed = b.outages(ctx, os.Stdout)
	}
	if p.status > 0 && failed == nil {
		failed = b.statusRows(ctx, os.Stdout, p.status)
	}
	if p.weight && failed == nil {
		failed = b.weigh(ctx, os.Stdout)
	}
	return errors.Join(failed, b.result.lost())
}

// clusters compares the two ways to install a cluster.
func (b *bench) clusters(ctx context.Context, rounds int) error {
	if err := b.fromBare(ctx); err != nil {
		return err
	}
	if err := b.again(ctx, rounds); err != nil {
		return err
	}
	return b.pairs(ctx, rounds)
}

// program is the one that `make program` made, or the one that HA_INSTALL_BIN names.
func program(l *lab.Lab) string {
	if named := os.Getenv("HA_INSTALL_BIN"); named != "" {
		return named
	}
	return filepath.Join(l.Root, "bin", "ha-install")
}

// fromBare times an apply on bare hosts.
func (b *bench) fromBare(ctx context.Context) error {
	if _, err := b.bare(ctx); err != nil {
		return err
	}
	busy, err := settle(ctx)
	if err != nil {
		return err
	}
	b.result.bare, err = b.apply(ctx, "bare")
	if err != nil {
		return err
	}
	say("apply from bare hosts: %s (machine %.0f %% busy before)", seconds(b.result.bare.took), 100*busy)
	return nil
}

// bare makes all hosts but the spares bare, and names them.
func (b *bench) bare(ctx context.Context) ([]string, error) {
	say("the hosts are made bare")
	hosts, err := b.lab.Select()
	if err != nil {
		return nil, err
	}
	var names []string
	for _, h := range hosts {
		names = append(names, h.Name)
	}
	return names, b.lab.Recreate(ctx, names...)
}

// again times runs that find nothing to do.
func (b *bench) again(ctx context.Context, rounds int) error {
	for i := range rounds {
		r, err := b.apply(ctx, fmt.Sprintf("again-%d", i+1))
		if err != nil {
			return err
		}
		for _, s := range spans(r.events, b.result.masters) {
			if s.changed > 0 {
				return fmt.Errorf("apply on a finished cluster changed something in the phase %s", s.name)
			}
		}
		b.result.again = append(b.result.again, r)
		say("apply on a finished cluster: %s", seconds(r.took))
	}
	return nil
}

// pairs alternates the two sides on the same prepared hosts.
func (b *bench) pairs(ctx context.Context, rounds int) error {
	hand, err := newByHand(ctx, b.lab, b.dir)
	if err != nil {
		return err
	}
	for i := range rounds {
		p, err := b.pair(ctx, hand, i+1)
		if err != nil {
			return err
		}
		if p.released, err = b.mastersByTheRelease(ctx, i+1); err != nil {
			return fmt.Errorf("%s: %w", releasedCommit, err)
		}
		b.result.pairs = append(b.result.pairs, p)
		say("round %d: by hand %s, apply %s, ratio %.2f", i+1, seconds(p.byHand()), seconds(p.apply.whole), p.ratio())
		if !b.result.unplugged {
			continue
		}
		say("round %d: etcd's leader unplugged: no write for %s and %s, of its long-lived client %s and %s", i+1,
			seconds(p.off[0].fresh.LongestGap), seconds(p.off[1].fresh.LongestGap), seconds(p.off[0].lasting.LongestGap), seconds(p.off[1].lasting.LongestGap))
	}
	return nil
}

func (b *bench) pair(ctx context.Context, hand *byHand, round int) (pair, error) {
	var p pair
	if err := b.reset(ctx); err != nil {
		return p, err
	}
	if err := hand.prepare(ctx); err != nil {
		return p, err
	}
	if err := b.before(ctx, &p, 0); err != nil {
		return p, err
	}
	log, err := os.Create(filepath.Join(b.dir, fmt.Sprintf("byhand-%d.log", round)))
	if err != nil {
		return p, err
	}
	defer log.Close()
	if p.hand, err = hand.run(ctx, log); err != nil {
		return p, fmt.Errorf("%w; see %s", err, log.Name())
	}
	if b.result.unplugged {
		if err := hand.plain(ctx); err != nil {
			return p, err
		}
		if p.off[0], err = b.failover(ctx, fmt.Sprintf("failover-byhand-%d", round)); err != nil {
			return p, err
		}
	}
	if err := b.reset(ctx); err != nil {
		return p, err
	}
	if err := b.before(ctx, &p, 1); err != nil {
		return p, err
	}
	r, err := b.apply(ctx, fmt.Sprintf("apply-%d", round))
	if err != nil {
		return p, err
	}
	if p.apply, err = clusterPhase(r.events, b.result.masters); err != nil {
		return p, err
	}
	if b.result.unplugged {
		p.off[1], err = b.failover(ctx, fmt.Sprintf("failover-apply-%d", round))
	}
	return p, err
}

// mastersByTheRelease times the last release's three masters on the same prepared hosts.
func (b *bench) mastersByTheRelease(ctx context.Context, round int) (time.Duration, error) {
	released, err := b.released(ctx)
	if err != nil {
		return 0, err
	}
	if err := b.reset(ctx); err != nil {
		return 0, err
	}
	if _, err := settle(ctx); err != nil {
		return 0, err
	}
	log, err := os.Create(filepath.Join(b.dir, fmt.Sprintf("released-%d.json", round)))
	if err != nil {
		return 0, err
	}
	defer func() { _ = log.Close() }()
	r, err := runProgram(ctx, released, log, "apply", b.inventory())
	if err != nil {
		return 0, err
	}
	masters, err := clusterPhase(r.events, b.result.masters)
	return masters.whole, err
}

// before waits for an idle machine and records its load.
func (b *bench) before(ctx context.Context, p *pair, side int) (err error) {
	p.busy[side], err = settle(ctx)
	p.load[side] = load()
	return err
}

func (b *bench) apply(ctx context.Context, name string) (run, error) {
	log, err := os.Create(filepath.Join(b.dir, name+".json"))
	if err != nil {
		return run{}, err
	}
	defer log.Close()
	r, err := runProgram(ctx, b.binary, log, "apply", b.inventory())
	b.result.memory = max(b.result.memory, r.memory)
	return r, err
}

// reset removes the cluster and leaves the hosts prepared. It deletes the directories that
// were moved aside, which would pile up.
func (b *bench) reset(ctx context.Context) error {
	log, err := os.Create(filepath.Join(b.dir, "reset.json"))
	if err != nil {
		return err
	}
	defer log.Close()
	if _, err := runProgram(ctx, b.binary, log, "reset", "--no-backup", "--confirm", clusterName, b.inventory()); err != nil {
		return err
	}
	for _, name := range b.result.masters {
		if _, err := b.lab.Exec(ctx, name, "sh", "-c", "rm -rf /var/lib/etcd.ha-install-* /etc/kubernetes.ha-install-*"); err != nil {
			return err
		}
	}
	return nil
}

func say(format string, args ...any) {
	fmt.Fprintf(os.Stderr, time.Now().Format(time.TimeOnly)+"  "+format+"\n", args...)
}
