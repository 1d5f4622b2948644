package etcd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/templates/timing"
)

// maintenancePatience is how long a compaction or defragmentation may take without progress.
const maintenancePatience = 10 * time.Minute

// Defragment rewrites the database of the member on an inventory host to release its free
// space. The member serves no requests meanwhile, so only its host can tell the caller of progress.
func (m *Members) Defragment(ctx context.Context, host string) error {
	at := slices.IndexFunc(m.targets, func(t Target) bool { return t.Name == host })
	if at < 0 {
		return fmt.Errorf("%s: not a master in the inventory", host)
	}
	if s, err := m.MemberStatus(ctx, host); err == nil {
		_ = m.targets[at].preload(ctx, s.DBSize) // it only shortens the time for which the member is blocked
	}
	return m.maintain(ctx, m.targets[at], "defragment", func(ctx context.Context, c *conn) error {
		_, err := c.maint.Defragment(ctx, "")
		return err
	})
}

// Compact drops the history before revision and waits for every member to finish. Only the
// member that gets the request reports completion, and a revision can be compacted only
// once. So each member gets the next higher revision. Already compacted is success.
func (m *Members) Compact(ctx context.Context, revision int64) error {
	for i, t := range m.targets {
		upTo := revision - int64(len(m.targets)-1-i)
		err := m.maintain(ctx, t, fmt.Sprintf("compact to revision %d", upTo), func(ctx context.Context, c *conn) error {
			return phase.Wait(ctx, phase.Tracked(phase.Check{Name: "the compaction", Run: func(ctx context.Context) error {
				_, err := c.Client.Compact(ctx, upTo, clientv3.WithCompactPhysical())
				return phase.Final(err)
			}}, c.freed(t.Name)))
		})
		if err != nil && !errors.Is(err, rpctypes.ErrCompacted) {
			return err
		}
	}
	return nil
}

// freed measures a compaction by the free space in the database.
func (c *conn) freed(host string) func(context.Context) (phase.Measure, error) {
	return func(ctx context.Context) (phase.Measure, error) {
		s, err := c.status(ctx)
		if err != nil {
			return phase.Measure{}, err
		}
		return phase.Measure{What: "etcd on " + host + " frees old revisions", Done: s.DBSize - s.DBInUse}, nil
	}
}

// maintain runs a maintenance call on one member, over its host's connection.
func (m *Members) maintain(ctx context.Context, t Target, what string, do func(context.Context, *conn) error) error {
	a := m.try(ctx, t.ClientURL, t)
	if a.conn == nil {
		return fmt.Errorf("%s: %s: etcd: %s", t.Name, what, a.attempt.Err)
	}
	release := a.conn.hold()
	defer release()
	ctx, cancel := phase.WithStallTimeout(ctx, maintenancePatience, timing.CallTrips)
	defer cancel()
	err := m.mayAct(ctx)
	if err == nil {
		err = do(ctx, a.conn)
	}
	if err != nil {
		return fmt.Errorf("%s: %s: %w", t.Name, what, err)
	}
	return nil
}

// Disarm clears an alarm. If the cause remains, etcd raises it again on the next write.
func (m *Members) Disarm(ctx context.Context, alarm quorum.Alarm) error {
	c, _, err := m.quorate(ctx, 0, nil)
	if err == nil {
		err = m.act(ctx, func(ctx context.Context) error {
			_, err := c.maint.AlarmDisarm(ctx, &clientv3.AlarmMember{MemberID: uint64(alarm.Member), Alarm: pb.AlarmType(pb.AlarmType_value[alarm.Kind])})
			return err
		})
	}
	if err != nil {
		return fmt.Errorf("disarm %s of member %s: %w", alarm.Kind, alarm.Member, err)
	}
	return nil
}
