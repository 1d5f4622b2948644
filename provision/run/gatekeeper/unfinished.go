package gatekeeper

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/advice"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/kube/netplugin"
	"github.com/ha-install/ha-install/provision/kube/pki"
	"github.com/ha-install/ha-install/provision/machine/keyring"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/run/state"
	"github.com/ha-install/ha-install/templates"
)

func (f *finder) reset() {
	const command = "ha-install reset INVENTORY"
	if on := f.where(func(h Host) bool { return h.Marker.TakenDown != "" }); len(on) > 0 {
		f.add(Reset, advice.New(command), failure.ConflictError{
			What: "a reset was interrupted on " + strings.Join(on, ", "), Why: "it was started " + f.Hosts[on[0]].Marker.TakenDown,
			Run: command + ", which takes the rest of the cluster down",
		})
	}
}

// overtakenByReset gives a restore or a change of addresses the advice of a later reset. They cannot
// resume on masters that are half taken down. A recovery from a mistaken reset keeps its own.
func (f *finder) overtakenByReset() {
	later := f.where(func(h Host) bool {
		stamp, _, _ := strings.Cut(h.Marker.TakenDown, " ")
		began, err := time.Parse(time.RFC3339, stamp)
		return err == nil && (f.Note == nil || began.After(f.Note.Began))
	})
	if len(later) == 0 {
		return
	}
	reset := f.Findings[slices.IndexFunc(f.Findings, func(x Finding) bool { return x.State == Reset })]
	for i := range f.Findings {
		if x := &f.Findings[i]; !x.Command.IsZero() && (x.State == Restore || x.State == AddressChange) {
			x.Text = x.What + ", and then " + reset.Text
			x.What += ", and then " + reset.What
			x.Command, x.Refusal = reset.Command, reset.Refusal
		}
	}
}

// missedByReset is for a cluster without an established master.
func (f *finder) missedByReset() {
	const command = "ha-install reset INVENTORY"
	if name := f.strandedJoiner(); name != "" {
		f.add(Reset, advice.New(command), failure.ConflictError{
			What: name + " had begun to join a cluster whose other masters are gone", Why: "a reset with an older inventory has missed it, or they were reinstalled",
			Run: command + ", which moves its data aside; then apply, or restore a backup",
		})
	}
}

// strandedJoiner returns a half-joined master, if all others are bare. apply would take it for an interrupted init.
func (f *finder) strandedJoiner() (name string) {
	for _, ih := range f.c.ControlPlanes() {
		switch h, answers := f.Hosts[ih.Name]; {
		case !answers, h.Marker.Established, !h.NoNode && !h.joined:
			return ""
		case h.joined && h.Marker.Cluster == f.c.Metadata.Name:
			name = ih.Name
		}
	}
	return name
}

var emulatesLine = regexp.MustCompile(regexp.QuoteMeta(state.EmulatesAnnotation) + `: (\S+)`)

func (f *finder) upgrade() {
	const command = "ha-install upgrade INVENTORY"
	emulated := f.values(func(h Host) string {
		if m := emulatesLine.FindSubmatch(h.files[layout.APIServerManifest]); m != nil {
			return string(m[1])
		}
		return ""
	})
	if len(emulated) > 0 {
		const finalize = "ha-install upgrade finalize INVENTORY"
		f.add(ReversibleUpgrade, advice.New(finalize), failure.ConflictError{What: "masters emulate " + emulated[0], Run: finalize + ", or ha-install upgrade back INVENTORY"})
	}
	for _, ih := range f.c.Nodes() {
		if f.Hosts[ih.Name].upgrading {
			f.add(Upgrade, advice.New(command), failure.ConflictError{
				What: "an upgrade of " + ih.Name + " was interrupted", Why: "its components may have mixed versions or be down",
				Run: command + ", with the inventory of that upgrade: it resumes with " + ih.Name,
			})
			return
		}
	}
	versions := slices.Compact(slices.Sorted(slices.Values(append(f.values(Host.Version), f.Releases...))))
	if len(versions) > 1 {
		f.add(Upgrade, advice.New(command), failure.ConflictError{
			What: "an upgrade was interrupted", Why: "the masters run Kubernetes " + strings.Join(versions, " and "),
			Run: command + ", with the inventory of that upgrade",
		})
	}
}

// change returns the masters' most recent record of a change of the endpoint, or nil.
func (f *finder) change() *state.EndpointChange {
	e, content := latest(f, state.EndpointRecord)
	if e != nil {
		f.Records[state.EndpointRecord.Path] = content
	}
	return e
}

func (f *finder) endpointChange() {
	switch e := f.change(); {
	case e == nil:
	case e.Stage == state.EndpointMoved:
		found := f.add(EndpointMoved, nextOf(e), failure.ConflictError{What: fmt.Sprintf("the endpoint has moved from %s to %s", e.From, e.To)})
		found.Text = found.What + "; when no client uses the old one, run " + e.NextCommand()
	default:
		found := f.add(EndpointChange, nextOf(e), *InterruptedChange(e))
		found.What = fmt.Sprintf("the change of the endpoint from %s to %s has not finished", e.From, e.To)
		found.Text = found.What + "; run " + e.NextCommand()
	}
}

func nextOf(e *state.EndpointChange) advice.Command {
	return advice.MigrateEndpoint(e.Stage != state.EndpointMoving)
}

// InterruptedChange refuses a verb while a run that changes the endpoint is interrupted.
func InterruptedChange(e *state.EndpointChange) *failure.ConflictError {
	return &failure.ConflictError{
		What: fmt.Sprintf("the change of the endpoint from %s to %s was interrupted", e.From, e.To),
		Why:  "the hosts may differ in which endpoint they serve and use",
		Run:  e.NextCommand() + netplugin.IfHostIsLost,
	}
}

// running asks the hosts' files if no API server answers. They miss the first and the last step of a move.
func (f *finder) running() (r netplugin.Running) {
	if f.API != nil {
		return f.API.Running
	}
	for _, h := range f.Hosts {
		if r.Cilium = r.Cilium || h.cilium; h.flannel && !h.cilium {
			r = r.WithFlannel()
		}
	}
	return r
}

func (f *finder) network() {
	if !f.c.Spec.Network.CNI.Managed() {
		return
	}
	if r := f.running(); r.Flannel != nil && r.Cilium {
		f.add(MoveToCilium, advice.New(netplugin.MigrateCommand), *r.Conflict(inventory.CNICilium))
	}
	dual := f.where(func(h Host) bool { return strings.Contains(h.serviceCIDRs(), ",") })
	single := f.where(func(h Host) bool { return h.serviceCIDRs() != "" && !strings.Contains(h.serviceCIDRs(), ",") })
	// The masters get both families before kubeadm-config does.
	begun := len(dual) > 0 && (len(single) > 0 || f.API != nil && singleServiceNetwork.Match(f.API.config))
	if begun && !f.c.IsAdopted() || f.API != nil && f.API.addingIPv6 {
		f.add(AddIPv6, advice.New(netplugin.MigrateCommand), *InterruptedIPv6())
	}
}

var singleServiceNetwork = regexp.MustCompile(`(?m)^ +serviceSubnet: [^,\s]+$`)

// InterruptedIPv6 refuses a verb while a cluster has gained IPv6 only in part.
func InterruptedIPv6() *failure.ConflictError {
	return &failure.ConflictError{
		What: "adding IPv6 was interrupted", Why: "the nodes may differ in their address families",
		Run: netplugin.MigrateCommand + ", with spec.network.ipv6" + netplugin.IfHostIsLost,
	}
}

func (f *finder) reboot() {
	record, content := latest(f, state.RebootRecord)
	if record == nil {
		return
	}
	command := advice.Reboot()
	named := slices.DeleteFunc(record.Named, func(name string) bool { _, listed := f.c.HostByName(name); return !listed })
	slices.Sort(named)
	if n := len(named); n > 0 && n < len(f.c.Nodes())+len(inventory.DedicatedBalancers(f.c.Balancers())) {
		command = advice.Reboot(named...)
	}
	f.Records[state.RebootRecord.Path] = content
	f.add(Reboot, command, failure.ConflictError{What: "a reboot has not finished, and may have left a node cordoned", Run: command.String()})
}

// keys need no record: the files hold several keys until a rotation has finished.
func (f *finder) keys() {
	const (
		beginSecrets  = "ha-install certs rotate-encryption-key INVENTORY"
		finishSecrets = "ha-install certs rotate-encryption-key --finish INVENTORY"
		beginTokens   = "ha-install certs rotate-service-account-key INVENTORY"
		finishTokens  = "ha-install certs rotate-service-account-key --finish INVENTORY"
	)
	var unsettled, waiting bool
	var rings []keyring.Ring
	for _, m := range f.masters {
		if ring, err := keyring.ParseSecrets(m.is.files[templates.EncryptionConfigPath]); err == nil { // else the keys are not ours
			unsettled, waiting = unsettled || !ring.Settled(), waiting || ring.HasNext()
			rings = append(rings, ring)
		}
	}
	for _, ring := range rings {
		waiting = waiting || slices.ContainsFunc(rings, func(other keyring.Ring) bool { return keyring.Behind(ring, other) })
	}
	switch {
	case waiting:
		f.add(SecretsKey, advice.New(beginSecrets), failure.ConflictError{What: "the masters have a new key for Secrets that not all of them use", Run: beginSecrets + ", then " + finishSecrets})
	case unsettled:
		f.add(SecretsKey, advice.New(finishSecrets), failure.ConflictError{What: "the masters have more than one key for Secrets", Run: finishSecrets})
	}
	if len(f.where(func(h Host) bool { return keyring.TokensUnsettled(h.files[keyring.PublicPath]) })) > 0 {
		found := f.add(TokenKey, advice.New(finishTokens), failure.ConflictError{What: "the key for service accounts is being replaced"})
		found.Text = found.What + "; when all clients have new tokens, run " + finishTokens
	} else if f.missedTokenKey() {
		f.add(TokenKey, advice.New(beginTokens), failure.ConflictError{
			What: "the masters have a new key for service accounts that not all of them use", Run: beginTokens + ", then " + finishTokens,
		})
	}
}

// missedTokenKey reports whether only some masters have had the service accounts' key replaced.
func (f *finder) missedTokenKey() bool {
	return len(f.values(func(h Host) string {
		public := h.files[keyring.PublicPath]
		if len(public) == 0 {
			return ""
		}
		_, replaced := pki.FirstSAKeyNote(public)
		return fmt.Sprint(replaced)
	})) > 1
}
