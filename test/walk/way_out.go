package walk

import (
	"cmp"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/report/history"
	"github.com/ha-install/ha-install/provision/report/status"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

// patience is how many commands an operator tries.
const patience = 16

// WayOut does what status prints, and what a refusal names, until the cluster passes with nothing
// unfinished. A host that is off stays off.
func (o *Operator) WayOut() {
	o.note(wayOut)
	line, tried := "", map[string]int{}
	for range patience {
		if line == "" && len(o.Wrong) == 0 {
			st := o.Status(o.Current())
			if st.State == quorum.Pass && len(st.Unfinished) == 0 {
				clear(o.books.olderKeys)
				o.check()
				return
			}
			if line = o.adviceOf(st); line == "" {
				o.wrong("status names no command: %+v", st.Causes)
			} else if line == askAgain {
				line = ""
				continue
			}
		}
		if len(o.Wrong) > 0 {
			return
		}
		line = o.follow(line)
		last := o.Transcript[len(o.Transcript)-1]
		if tried[last]++; tried[last] == 3 {
			o.wrong("the advice goes round in a circle")
		}
	}
	o.wrong("no PASS after %d commands", patience)
}

const wayOut = "# the way out"

const askAgain = "ha-install status INVENTORY"

// adviceOf edits the inventory as status says, and returns the command.
func (o *Operator) adviceOf(st status.Status) string {
	if len(st.Causes) > 0 && st.Causes[0].Kind == "stopped" && st.Causes[0].Fixes && st.Causes[0].RunOn != "" { // a later verb may need that daemon
		o.runOnHost(st.Causes[0].RunOn, st.Causes[0].Command)
		return askAgain
	}
	if len(st.Causes) > 0 && o.deleteAsTold(st.Causes[0]) {
		return askAgain
	}
	advice := AdviceOf(st.Causes, st.Unfinished)
	if advice.AddMaster {
		o.AddMaster()
	}
	if len(advice.Unlist) > 0 {
		o.Drop(advice.Unlist...)
	}
	if advice.Command == "" && len(st.Causes) > 0 && st.Causes[0].Fixes && st.Causes[0].RunOn != "" {
		o.runOnHost(st.Causes[0].RunOn, st.Causes[0].Command)
		return askAgain
	}
	return advice.Command
}

func (o *Operator) runOnHost(name, line string) {
	o.note("ssh %s %s", name, line)
	ctx := o.World.Begin(o.t.Context(), nil)
	s := session.Connect(ctx, o.Current(), "", o.World.Dial)
	defer func() { _ = s.Close() }()
	if err := system.RunAll(ctx, s.On(name), strings.Fields(line)); err != nil {
		o.wrong("%v", err)
	}
}

// off returns the masters of the current inventory that have no power.
func (o *Operator) off() []string { return o.offAmong(o.Current().ControlPlanes()) }

func (o *Operator) offAmong(hosts []inventory.Host) []string {
	return slices.DeleteFunc(inventory.HostNames(hosts), func(name string) bool { return !o.World.Host(name).Off() })
}

// follow runs a command, with its placeholders filled in. It returns the one that a refusal names, or "".
func (o *Operator) follow(line string) string {
	if first, second, both := strings.Cut(line, " && "); both {
		return cmp.Or(o.follow(first), second)
	}
	if line = strings.Replace(line, " --plan", "", 1); strings.HasPrefix(line, "ha-install recover") && !strings.Contains(line, "--lost") && len(o.off()) > 0 {
		line += " --lost " + strings.Join(o.off(), ",")
	}
	taken := strings.FieldsFunc(line, func(r rune) bool { return r == ' ' || r == ',' })
	line = placeholder.ReplaceAllStringFunc(line, func(string) string {
		taken = append(taken, o.newHost(taken...))
		return taken[len(taken)-1]
	})
	err := o.Run(line, o.Current(), Kill{})
	if err == nil {
		o.dropGone(line)
		return ""
	}
	if gone := toDelete.FindStringSubmatch(err.Error()); gone != nil && needsAllNodes.MatchString(line) {
		o.note("%s", gone[0])
		for name := range strings.FieldsSeq(gone[1]) {
			o.World.API.Remove("nodes", "", name)
		}
		return line
	}
	if bare := toJoinLater.FindStringSubmatch(err.Error()); bare != nil {
		o.Drop(bare[1])
		return line
	}
	_, run, _ := strings.Cut(err.Error(), "\nrun: ")
	if (strings.Contains(run, "on both by hand") || strings.Contains(run, "there by hand") && o.metBefore()) && o.putKeysBack() {
		return line
	}
	rebuilds := strings.HasPrefix(line, "ha-install recover") || strings.HasPrefix(line, migrateAddresses)
	if name := toPowerOff.FindStringSubmatch(run); name != nil && rebuilds {
		o.PowerOff(name[1])
		return ""
	}
	if strings.Contains(run, "; --way survivor rebuilds") && !strings.Contains(line, "--way") {
		return line + " --way survivor"
	}
	if instead := ifLost.FindStringSubmatch(run); instead != nil && rebuilds && len(o.off()) > 0 { // a host that is off stays off
		return NextAfter("\nrun: " + instead[1])
	}
	if names := toUnlist.FindStringSubmatch(run); names != nil && rebuilds && strings.HasPrefix(run, names[0]) {
		o.Drop(strings.Split(names[1], ", ")...)
	}
	if flag := moreFlags.FindStringSubmatch(run); flag != nil && rebuilds {
		return line + " " + flag[1]
	}
	if v := runningVersion.FindStringSubmatch(run); v != nil && (o.lacksMaster() || strings.HasPrefix(run, v[0]) || o.metBefore()) {
		o.Edit(func(c *inventory.Cluster) { c.Spec.Kubernetes.Version = v[1] })
		if strings.HasPrefix(line, "ha-install upgrade") {
			return NextAfter(err.Error())
		}
		return line
	}
	if v := toVersion.FindStringSubmatch(run); v != nil { // --to would need the bundle of that version, too
		o.Edit(func(c *inventory.Cluster) { c.Spec.Kubernetes.Version = v[1] })
		return line
	}
	if strings.HasPrefix(run, "ha-install inventory") || strings.Contains(run, "first: ha-install inventory") && o.metBefore() {
		o.usePrinted()
		return ""
	}
	return NextAfter(err.Error())
}

// metBefore reports whether the last command has ended like this before, on the way out. The first of the
// two commands that it offers has then not helped.
func (o *Operator) metBefore() bool {
	last := len(o.Transcript) - 1
	return slices.Contains(o.Transcript[slices.Index(o.Transcript, wayOut)+1:last], o.Transcript[last])
}

// newHost returns a listed master that has not joined, or lists one.
func (o *Operator) newHost(taken ...string) string {
	votes := o.World.Votes()
	for _, ih := range slices.Backward(o.Current().ControlPlanes()) {
		if !slices.Contains(votes, ih.Name+" voter") && !slices.Contains(taken, ih.Name) && !o.World.Host(ih.Name).Off() {
			return ih.Name
		}
	}
	return o.AddMaster()
}

func (o *Operator) lacksMaster() bool {
	return len(o.World.Faults(inventory.HostNames(o.Current().ControlPlanes()))) > 0
}

// dropGone deletes the hosts that a command has taken out of the cluster for good, as it asks.
func (o *Operator) dropGone(line string) {
	c, _ := parse(line) // it has run
	gone := slices.DeleteFunc(slices.Clone(c.hosts), func(name string) bool {
		return len(c.with) == 0 && (strings.HasPrefix(name, "cp-") || len(c.hosts) == 1) || slices.Contains(c.with, name)
	})
	if c.verb == "remove" && c.dead {
		gone = c.hosts
	}
	if len(gone) > 0 && (c.dead || c.verb == "replace") {
		o.Drop(gone...)
	}
}

// usePrinted goes on with the inventory that the masters have.
func (o *Operator) usePrinted() {
	ctx := o.World.Begin(o.t.Context(), nil)
	s := session.Connect(ctx, o.Current(), "", o.World.Dial)
	defer func() { _ = s.Close() }()
	last, err := history.LastApplied(ctx, s)
	var c *inventory.Cluster
	if err == nil {
		c, _, err = inventory.Parse("printed", []byte(last.Inventory))
	}
	if err != nil {
		o.wrong("ha-install inventory: %v", err)
		return
	}
	for i, ih := range c.Spec.Hosts { // the operator knows where the hosts are now
		if now, listed := o.Current().HostByName(ih.Name); listed {
			c.Spec.Hosts[i].Address, c.Spec.Hosts[i].InternalAddress = now.Address, now.InternalAddress
		}
	}
	o.note("ha-install inventory %s", o.nameOf(o.Current()))
	o.use(scenario.WithoutCA(c)) // only the install was given a CA set, which a rotation has outdated
}
