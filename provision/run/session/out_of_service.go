package session

import (
	"context"
	"maps"
	"slices"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/gatekeeper"
	"github.com/ha-install/ha-install/provision/run/state"
)

// sparedError is why a host of any role is left out on purpose. Like ErrLeftOutByName, it does not fail the run.
type sparedError struct{ text string }

func (e sparedError) Error() string { return e.text }

func (e sparedError) Unwrap() error { return ErrLeftOutByName }

// GoOnWithout treats a host as off. Its steps are skipped, and gates do not wait for it, but it stays in
// the files of the others. Its member still counts towards the size of quorum.
func (s *Session) GoOnWithout(name, why string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	all := map[string]error{name: sparedError{name + ": " + why}}
	maps.Copy(all, s.leftOut)
	s.leftOut, s.down[name] = all, all[name]
}

// absentMasters returns the masters that the run goes on without.
func (s *Session) absentMasters() []inventory.Host {
	return slices.DeleteFunc(s.Cluster.ControlPlanes(), func(ih inventory.Host) bool { return s.LeftOut()[ih.Name] == nil })
}

// hasAbsences spares most runs a second reading of all hosts.
func (s *Session) hasAbsences(ctx context.Context) bool {
	with, _ := s.Where(ctx, s.Connected(s.Cluster.ControlPlanes()), func(ctx context.Context, _ inventory.Host, h host.Host) (bool, error) { // a missing file means no
		own, err := state.MaintenanceRecord.Read(ctx, h)
		return own != nil && len(own.Hosts) > 0, err
	})
	return len(with) > 0
}

func (w Workflow) includes(ih inventory.Host, a state.Absence) bool {
	return w.Includes != nil && w.Includes(ih) || w.IncludesRunning && a.Runs && ih.Role == inventory.RoleControlPlane
}

// leaveOutUnneeded precedes Open, which would demand all hosts.
func (w Workflow) leaveOutUnneeded(s *Session) {
	for _, ih := range s.Remaining(s.Cluster.Spec.Hosts) {
		if err := s.Down()[ih.Name]; err != nil && w.Needs != nil && !w.Needs(ih) {
			s.GoOnWithout(ih.Name, err.Error())
		}
	}
}

// leaveOutAbsent precedes Open, which would demand the hosts that are out of service.
func (w Workflow) leaveOutAbsent(ctx context.Context, s *Session) error {
	reading, err := s.readForGatekeeper(ctx, false, nil)
	if err != nil {
		return err
	}
	s.absent = map[string]gatekeeper.Host{}
	for _, a := range gatekeeper.Find(s.Cluster, reading).Absences {
		if ih, _ := s.Cluster.HostByName(a.Host); !w.includes(ih, a) {
			if is, answered := reading.Hosts[a.Host]; answered {
				s.absent[a.Host] = is
			}
			s.GoOnWithout(a.Host, "it is out of service")
		}
	}
	return nil
}

// requireMasters refuses a job that cannot do without a master that is out of service. No job can while
// that master is only half stopped.
func (j Job) requireMasters(s *Session) error {
	found := s.Admission()
	for _, ih := range s.absentMasters() {
		if a, out := found.AbsenceOf(ih.Name); out && (a.Runs || j.KeepsMasters == nil || !j.KeepsMasters()) {
			return found.ShortOfMaster
		}
	}
	return nil
}

// RecordAbsences changes the list of hosts that are out of service, on the masters that answer.
func (s *Session) RecordAbsences(ctx context.Context, drop []string, add ...state.Absence) error {
	record := &s.admission.Maintenance
	record.Serial++
	record.Hosts = append(slices.DeleteFunc(slices.Clone(record.Hosts), func(a state.Absence) bool { return slices.Contains(drop, a.Host) }), add...)
	return storeOn(ctx, s, s.Connected(s.Cluster.ControlPlanes()), state.MaintenanceRecord, *record)
}

// forgetAbsences drops the hosts that a verb has removed or set up again. Their next failure would
// otherwise pass for maintenance.
func (w Workflow) forgetAbsences(ctx context.Context, s *Session, without []inventory.Host) error {
	var over []string
	for _, a := range s.Admission().Maintenance.Hosts {
		_, listed := s.Cluster.HostByName(a.Host)
		if _, out := s.Admission().AbsenceOf(a.Host); listed && !out || slices.Contains(inventory.HostNames(without), a.Host) {
			over = append(over, a.Host)
		}
	}
	if len(over) == 0 || !slices.Contains([]string{"apply", "replace", "remove", "recover"}, w.Verb) {
		return nil
	}
	return s.RecordAbsences(ctx, over)
}
