package controlplane

import (
	"context"
	"errors"
	"fmt"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/base/units"
	"github.com/ha-install/ha-install/provision/check/gate"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/etcd/diskspace"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/run/state"
	"github.com/ha-install/ha-install/templates/timing"
)

// DefragmentMember defragments a master's member, for as long as that makes progress. The member
// answers nobody meanwhile, so the caller must have taken the master out of service.
func DefragmentMember(ctx context.Context, s *session.Session, ih inventory.Host) error {
	member, err := s.Etcd.MemberStatus(ctx, ih.Name)
	if err != nil {
		return err
	}
	if member.DBSize > etcd.SmallDatabase { // a repair must not stop for lack of the slack alone
		if err := RequireSpaceToDefragment(ctx, s, ih, member); err != nil {
			return asFailure(err)
		}
	}
	return phase.Follow(ctx, timing.RestartTimeout, phase.Check{Name: "the defragmentation of " + ih.Name, Run: func(ctx context.Context) error {
		return phase.Final(s.Etcd.Defragment(ctx, ih.Name))
	}}, gate.Loading(s, ih))
}

// BlocksForLong reports whether a member's defragmentation would outlast a client's request. A drain leaves connected
// clients where they are, so its Turn then shuts the API server down, which tells them to go.
func BlocksForLong(ctx context.Context, s *session.Session, ih inventory.Host) bool {
	member, err := s.Etcd.MemberStatus(ctx, ih.Name)
	return err == nil && member.DBInUse > etcd.SmallDatabase
}

// RequireSpaceToDefragment fails unless a master's disk can hold its member's new file beside the old one.
func RequireSpaceToDefragment(ctx context.Context, s *session.Session, ih inventory.Host, member quorum.Status) error {
	return requireSpace(ctx, s, ih, diskspace.ForDefragment(member.DBInUse), "etcd writes the data that is in use into a new file, before it deletes the old one")
}

// asFailure is for a refusal in the middle of a run. The exit code of a refusal would promise that nothing has changed.
func asFailure(err error) error {
	if refusal, is := errors.AsType[*failure.ConflictError](err); is {
		return errors.New(refusal.Error())
	}
	return err
}

func requireSpace(ctx context.Context, s *session.Session, ih inventory.Host, needed int64, why string) error {
	facts, err := state.ProbeRestoreFacts(ctx, ih, s.On(ih.Name))
	if err != nil || facts.EtcdFree >= needed {
		return err
	}
	return &failure.ConflictError{
		What: fmt.Sprintf("%s has %s free for %s, and needs %s", ih.Name, units.Bytes(facts.EtcdFree), kubehost.EtcdDir, units.Bytes(needed)),
		Why:  why,
		Run:  "free some space on " + ih.Name + "; then the same command again",
	}
}
