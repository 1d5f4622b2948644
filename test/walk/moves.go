package walk

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/test/helper/clusters"
)

// Move is one thing that an operator does, or that happens to a host. It has a meaning in every state,
// so that a walk can be shrunk by leaving moves out.
type Move struct {
	What  string // a key of moves
	Which int    // chooses the host, or the new endpoint
	Old   int    // how many inventories before the current one the command is given
	Kill  int    // the change after which the command is killed; 0 for none
	// Strike is the change after which a host dies while the command goes on; 0 for none.
	Strike int
	// Item chooses that host, what is damaged, or how old a disk is.
	Item int
}

func (m Move) undisturbed() bool { return m.Kill+m.Old+m.Strike == 0 }

// move describes a kind of Move.
type move struct {
	weight int
	points int // about how many changes the command makes; 0 for what happens to a host
	// do edits the inventory, and returns the command, or "".
	do func(o *Operator, m Move) string
}

func verb(line string) func(*Operator, Move) string {
	return func(*Operator, Move) string { return "ha-install " + line }
}

// secondRun sometimes makes its own occasion, because the first run of a rare verb seldom precedes it by chance.
func secondRun(verb string) func(*Operator, Move) string {
	return func(o *Operator, m Move) string {
		if m.Which%2 == 1 {
			_ = o.Run("ha-install "+verb+" INVENTORY", o.Current(), Kill{}) // it may refuse, as any move
		}
		return "ha-install " + verb + " --finish INVENTORY"
	}
}

// applyAgain mostly makes its own occasion, because on a sound cluster apply has nothing to do.
func applyAgain(o *Operator, m Move) string {
	if name := o.masterOf(m); m.Item%3 > 0 && !o.World.Host(name).Off() && !o.Current().IsAdopted() {
		_ = o.Damage(name, "file", "/etc/modules-load.d/ha-install.conf") // a bare host lacks it already
	}
	return "ha-install apply INVENTORY"
}

var moves = map[string]move{
	"apply":              {2, 20, applyAgain},
	"join":               {2, 60, func(o *Operator, _ Move) string { o.AddMaster(); return "ha-install apply INVENTORY" }},
	"remove":             {4, 35, func(o *Operator, m Move) string { return "ha-install remove INVENTORY " + o.masterOf(m) }},
	"replace":            {3, 70, replace},
	"recover":            {1, 60, recoverQuorum},
	"upgrade":            {3, 150, upgradeVersion},
	"endpoint":           {5, 70, moveEndpoint},
	"endpoint finish":    {4, 30, verb("migrate endpoint --finish INVENTORY")},
	"network":            {3, 110, moveNetwork},
	"ca":                 {5, 200, verb("certs rotate-ca INVENTORY")},
	"ca finish":          {5, 110, verb("certs rotate-ca --finish INVENTORY")},
	"secrets":            {1, 80, verb("certs rotate-encryption-key INVENTORY")},
	"secrets finish":     {1, 45, secondRun("certs rotate-encryption-key")},
	"tokens":             {1, 90, verb("certs rotate-service-account-key INVENTORY")},
	"tokens finish":      {1, 45, secondRun("certs rotate-service-account-key")},
	"renew":              {2, 70, verb("certs renew --all INVENTORY")},
	"reboot":             {2, 70, verb("reboot INVENTORY")},
	"defragment":         {1, 15, verb("etcd defragment --all INVENTORY")},
	"restore":            {2, 100, restoreBackup},
	"reset":              {1, 120, verb("reset INVENTORY")},
	"maintenance":        {4, 20, beginMaintenance},
	"maintenance finish": {2, 15, endMaintenance},
	"hand over":          {2, 100, handOver},
	"shutdown":           {2, 50, verb("shutdown INVENTORY")},
	"shutdown finish":    {1, 8, verb("start INVENTORY")},
	"renumber":           {2, 50, renumberOne},
	"relocate":           {2, 250, relocate},
	"backup":             {2, 0, func(o *Operator, _ Move) string { o.Backup(); return "" }},
	"die":                {5, 0, die},
	"other dies":         {2, 0, otherDies},
	"return":             {2, 0, comeBack},
	"remove balancer":    {1, 15, removeBalancer},
	"reinstall":          {2, 0, reinstall},
	"damage":             {4, 0, damage},
	"kubelet":            {1, 0, breakKubelet},
	"fill":               {1, 0, func(o *Operator, _ Move) string { o.FillEtcd(); return "" }},
	"disarm":             {0, 20, verb("etcd alarms disarm INVENTORY")},
	"webhook":            {2, 0, func(o *Operator, _ Move) string { o.GuardNodes(); return "" }},
	"timer":              {2, 0, func(o *Operator, m Move) string { o.FireTimer(o.masterOf(m)); return "" }},
	"older disk":         {2, 0, olderDisk},
	"lost key":           {1, 0, whenWhole((*Operator).loseKey)},
	"restored alone":     {1, 0, whenWhole((*Operator).restoreAlone)},
	"other token key":    {1, 0, whenWhole((*Operator).otherTokenKey)},
	"webhook hangs":      {1, 0, whenWhole((*Operator).hangWebhook)},
}

// Take makes the moves, and then looks for the way out.
func (s *Sites) Take(t *testing.T, w Walk) (wrong, transcript []string) {
	t.Helper()
	s.Start(t, w.Layout, func(t *testing.T, o *Operator) {
		if w.Seed != 0 { // not while it is shrunk
			o.tally = &s.Tally
		}
		if slices.ContainsFunc(w.Moves, Move.toMoment) {
			o.KeepLog()
		}
		for _, m := range w.Moves {
			if len(o.Wrong) == 0 {
				o.Make(m)
			}
		}
		if len(o.Wrong) == 0 {
			o.mendByHand()
			o.WayOut()
		}
		if wrong, transcript = o.Wrong, o.Transcript; t.Failed() { // by the simulator itself, so Take does not return
			t.Log(strings.Join(transcript, "\n"))
		}
	})
	return wrong, transcript
}

// Steps makes the moves and finds the way out, as Take does. It returns what the moves did, for a replay on
// real hosts, and the names of all hosts that the walk has used.
func (s *Sites) Steps(t *testing.T, w Walk) (steps []Step, hosts []string) {
	t.Helper()
	s.Start(t, w.Layout, func(t *testing.T, o *Operator) {
		for _, m := range w.Moves {
			o.Make(m)
		}
		steps = append(slices.Clone(o.steps), Step{File: o.Current()})
		if o.WayOut(); len(o.Wrong) > 0 {
			t.Errorf("walk %d fails on the simulator:\n%s", w.Seed, strings.Join(o.Transcript, "\n"))
		}
		for _, file := range o.Files {
			hosts = append(hosts, inventory.HostNames(file.Spec.Hosts)...)
		}
	})
	return steps, slices.Compact(slices.Sorted(slices.Values(hosts)))
}

// Shrink leaves out moves, kills and old inventories for as long as the walk still fails.
func (s *Sites) Shrink(t *testing.T, w Walk) Walk {
	t.Helper()
	fails := func(moves []Move) bool {
		wrong, _ := s.Take(t, Walk{Layout: w.Layout, Moves: moves})
		if len(wrong) > 0 {
			w.Moves = moves
		}
		return len(wrong) > 0
	}
	for i := len(w.Moves) - 1; i >= 0; i-- {
		if m := w.Moves[i]; !fails(slices.Delete(slices.Clone(w.Moves), i, i+1)) && !m.undisturbed() {
			fails(slices.Replace(slices.Clone(w.Moves), i, i+1, Move{What: m.What, Which: m.Which, Item: m.Item}))
		}
	}
	return w
}

// Make makes one move. An edit whose command has changed nothing is taken back.
func (o *Operator) Make(m Move) {
	files := len(o.Files)
	line := moves[m.What].do(o, m)
	if m.What == "renumber" || m.What == "relocate" { // the hosts have moved, whatever the command does
		files, m.Old = len(o.Files), 0
	}
	if m.What == "shutdown" {
		defer o.powerReturns(o.offAmong(o.all.Spec.Hosts))
	}
	if line == "" {
		return
	}
	file := o.Current()
	if len(o.Files) == files {
		file = o.Files[max(0, files-1-m.Old)]
	}
	kill := Kill{Point: m.Kill}
	if victim := o.victimOf(m); m.Strike > 0 && victim != "" {
		kill = Kill{Point: m.Strike, Victim: victim}
	}
	err := o.Run(line, file, kill)
	c, _ := parse(line) // it has run
	if m.undisturbed() {
		o.tally.count(c.kind(m), err == nil && o.points > 0)
	}
	changed := err == nil || errors.Is(err, ErrKilled) || o.changed
	switch {
	case !changed && len(o.Files) > files:
		o.use(edited(o.Files[files-1], func(*inventory.Cluster) {}))
	case changed && file != o.Current() && slices.Contains([]string{"apply", "replace"}, c.verb) && o.changed:
		o.use(edited(file, func(*inventory.Cluster) {})) // the cluster has gone back
	case changed && c.verb == "recover": // it joins the bare masters of its file
		for _, ih := range inventory.NotIn(o.Current(), file.ControlPlanes()) {
			if slices.Contains(o.World.Votes(), ih.Name+" voter") {
				o.Edit(func(c *inventory.Cluster) { c.Spec.Hosts = append(c.Spec.Hosts, ih) })
			}
		}
	}
	if err == nil && c.verb == "remove" && !c.dead {
		o.Drop(c.hosts...)
	} else if err == nil {
		o.dropGone(line)
	}
}

func (o *Operator) masterOf(m Move) string {
	masters := o.Current().ControlPlanes()
	return masters[m.Which%len(masters)].Name
}

// die spares the last master with data: a walk has no new hosts to restore to.
func die(o *Operator, m Move) string {
	if name := o.masterOf(m); !o.World.Host(name).Off() && o.mayLose(name) {
		o.PowerOff(name)
	}
	return ""
}

// otherDies takes a worker or a balancer.
func otherDies(o *Operator, m Move) string {
	others := inventory.HostNames(append(o.Current().Workers(), inventory.DedicatedBalancers(o.Current().Spec.Hosts)...))
	if others = slices.DeleteFunc(others, func(name string) bool { return !o.mayDie(name) }); len(others) > 0 {
		o.PowerOff(others[m.Which%len(others)])
	}
	return ""
}

func (o *Operator) mayLose(name string) bool {
	return slices.ContainsFunc(o.World.MostRecent(), func(other string) bool {
		_, listed := o.Current().HostByName(other)
		return other != name && listed && strings.Contains(string(o.World.Host(other).Files[layout.MarkerFile].Content), "established")
	})
}

func comeBack(o *Operator, m Move) string {
	if off := o.offAmong(o.Current().Spec.Hosts); len(off) > 0 {
		o.PowerOn(off[m.Which%len(off)])
	} else {
		o.bootGhosts()
	}
	return ""
}

func removeBalancer(o *Operator, m Move) string {
	balancers := inventory.DedicatedBalancers(o.Current().Spec.Hosts)
	if len(balancers) == 0 {
		return ""
	}
	return "ha-install remove INVENTORY " + balancers[m.Which%len(balancers)].Name
}

func reinstall(o *Operator, m Move) string {
	name := o.masterOf(m)
	if off := o.off(); len(off) > 0 {
		name = off[0]
	}
	if o.mayLose(name) {
		o.Reinstall(name)
	}
	return ""
}

// replace often makes its own occasion, because it refuses a master that is not lost.
func replace(o *Operator, m Move) string {
	if len(o.off()) == 0 && m.Item%2 == 0 {
		die(o, m)
	}
	off := o.off()
	switch {
	case len(off) == 0:
		return "ha-install replace INVENTORY " + o.masterOf(m)
	case m.Which%3 == 0:
		return "ha-install remove --dead INVENTORY " + off[0]
	}
	return fmt.Sprintf("ha-install replace --with %s INVENTORY %s", o.newHost(), off[0])
}

// recoverQuorum mostly makes its own occasion, because a majority seldom dies by chance.
func recoverQuorum(o *Operator, m Move) string {
	for i := range len(o.Current().ControlPlanes()) {
		if m.Which%3 > 0 && o.World.Leader() != "" {
			die(o, Move{Which: m.Which + i})
		}
	}
	if off := o.off(); len(off) > 0 {
		return "ha-install recover --lost " + strings.Join(off, ",") + " INVENTORY"
	}
	return "ha-install recover INVENTORY"
}

func restoreBackup(o *Operator, m Move) string {
	if o.logs && m.toMoment() {
		return restoreMoment(o, m)
	}
	if o.newest == "" && o.Backup() == "" {
		return ""
	}
	return "ha-install restore --again INVENTORY --from " + o.newest
}

func upgradeVersion(o *Operator, m Move) string {
	if m.Old == 0 && o.Current().Spec.Kubernetes.Version != clusters.WantedVersion {
		o.Edit(func(c *inventory.Cluster) { c.Spec.Kubernetes.Version = clusters.WantedVersion })
	}
	return "ha-install upgrade INVENTORY"
}

func moveEndpoint(o *Operator, m Move) string {
	o.Edit(func(c *inventory.Cluster) {
		vip, lb := fmt.Sprint("198.51.100.", 101+m.Which), &c.Spec.LoadBalancer
		switch balancers := inventory.DedicatedBalancers(c.Spec.Hosts); {
		case c.IsAdopted():
			c.Spec.Endpoint.Host = vip
		case m.Which%4 == 0:
			c.Spec.Endpoint, *lb = inventory.Endpoint{Host: inventory.LocalEndpointHost, Port: 7444 + m.Which}, inventory.LoadBalancer{Mode: inventory.BalancerLocal}
		case m.Which%4 == 1 || len(balancers) == 0:
			c.Spec.Endpoint, *lb = inventory.Endpoint{Host: vip, Port: 8443}, inventory.LoadBalancer{Mode: inventory.BalancerMasters, VIP: vip, VirtualRouterID: 51}
		default:
			c.Spec.Endpoint, *lb = inventory.Endpoint{Host: vip, Port: 6443}, inventory.LoadBalancer{Mode: inventory.BalancerDedicated, VIP: vip, VirtualRouterID: 51}
		}
	})
	return "ha-install migrate endpoint INVENTORY"
}

func moveNetwork(o *Operator, m Move) string {
	if n := o.Current().Spec.Network; m.Old == 0 && n.CNI.Plugin == inventory.CNIFlannel && !n.DualStack() {
		o.Edit(func(c *inventory.Cluster) {
			if m.Which%2 == 0 {
				useCilium(c)
			} else {
				*c = *clusters.DualStack(c)
			}
		})
	}
	return "ha-install migrate network INVENTORY"
}
