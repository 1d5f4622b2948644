package gatekeeper

import (
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/advice"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/run/applied"
	"github.com/ha-install/ha-install/provision/run/state"
)

// OutOfServiceFile is on a host while it is out of service. It goes when the host is cleaned or reinstalled.
const OutOfServiceFile = layout.StateDir + "/owed/out-of-service"

// HoldFile keeps a daemon from starting, also after a boot.
func HoldFile(daemon string) string { return layout.StateDir + "/owed/hold-" + daemon }

// The commands that lead on.
const (
	StartCommand     = "ha-install start INVENTORY"
	AddressesCommand = "ha-install migrate addresses INVENTORY"
)

// AbsenceOf returns the entry of a host that is out of service.
func (f Found) AbsenceOf(name string) (state.Absence, bool) {
	for _, a := range f.Absences {
		if a.Host == name {
			return a, true
		}
	}
	return state.Absence{}, false
}

// maintenance believes a host that answers more than the record.
func (f *finder) maintenance() {
	record, content := latest(f, state.MaintenanceRecord)
	if record == nil {
		return
	}
	f.Maintenance = *record
	for _, a := range f.Maintenance.Hosts {
		ih, listed := f.c.HostByName(a.Host)
		h, answers := f.Hosts[a.Host]
		marked := h.outOfService || a.Off && !h.NoNode
		if !listed || answers && !marked || f.rebuiltWithout(ih, a.At) {
			continue
		}
		a.Runs = answers && !h.held
		s, why := HostOut, "this command needs every host"
		if ih.Role == inventory.RoleControlPlane {
			s, why = MasterOut, "this command needs that master, or would take a second one down"
		}
		f.Absences, f.Records[state.MaintenanceRecord.Path] = append(f.Absences, a), content
		f.add(s, a.Command(), failure.ConflictError{What: a.String(), Why: why, Run: a.Command().String()})
	}
}

// rebuiltWithout reports whether a recovery has given a master up since then.
func (f *finder) rebuiltWithout(ih inventory.Host, since time.Time) bool {
	return ih.Role == inventory.RoleControlPlane && len(f.where(func(h Host) bool {
		return h.Note != nil && !h.Note.Abandoned && h.Note.Began.After(since) && !strings.Contains(","+h.Note.Cluster, ","+ih.Name+"=")
	})) > 0
}

func (f *finder) addresses() {
	var moved []string
	for _, m := range f.masters {
		if is, err := netip.ParseAddr(m.is.flag(layout.APIServerManifest, "advertise-address")); err == nil && is != m.IP() && !is.IsUnspecified() {
			f.Moved = append(f.Moved, m.Name)
			moved = append(moved, fmt.Sprintf("%s is set up for %s, and the inventory says %s", m.Name, is, m.IP()))
		}
	}
	if len(f.where(func(h Host) bool { return h.files[state.AddressRecord.Path] != nil })) > 0 {
		f.add(AddressChange, advice.New(AddressesCommand), failure.ConflictError{
			What: "a change of the hosts' addresses was interrupted", Why: "hosts may be stopped, or know each other at different addresses",
			Run: AddressesCommand + ", with the new addresses",
		})
		return
	}
	if len(moved) > 0 {
		f.differs(OtherAddresses, &mismatch{what: "masters have other addresses than the cluster knows", why: moved, run: advice.Run(advice.New(AddressesCommand))})
	}
}

// OnlyAddresses amends the refusal of an inventory that changes more than addresses. The command for the
// other change needs the hosts that have yet to move.
func (f Found) OnlyAddresses(refusal error) error {
	conflict, is := errors.AsType[*failure.ConflictError](refusal)
	if !is || f.Applied == nil || f.Has(AddIPv6) {
		return refusal
	}
	return &failure.ConflictError{
		What: conflict.What, Why: conflict.Why,
		Run: applied.PrintCommand + " > current.yaml, write only the new addresses into that file, and use it\n     otherwise: " + conflict.Run,
	}
}
