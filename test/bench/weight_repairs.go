package main

import (
	"context"
	_ "embed"
	"errors"
	"path/filepath"
	"strings"
	"time"

	"github.com/ha-install/ha-install/test/fake/slowline"
	"github.com/ha-install/ha-install/test/lab"
	"github.com/ha-install/ha-install/test/lab/weight"
)

//go:embed survivor.sh
var survivorScript string

// timeRestore only counts bytes, so its line has no limit.
func (r *heavyRun) timeRestore(ctx context.Context) error {
	if _, err := r.near(ctx, "backup", "create", "--directory", r.store); err != nil {
		return err
	}
	name, err := newest(r.store)
	if err != nil {
		return err
	}
	r.backup = filepath.Join(r.store, clusterName, name)
	r.restore, err = r.across(ctx, slowline.Shape{}, "restore", "--confirm", clusterName, "--backup-directory", r.store, "--from", r.backup)
	return err
}

func (r *heavyRun) timeRestoreOnMaster(ctx context.Context) error {
	from, err := weight.PlaceBackup(ctx, r.lab, r.result.masters[0], r.backup)
	if err != nil {
		return err
	}
	r.restoreOnMaster, err = r.across(ctx, slowline.Shape{}, "restore", "--confirm", clusterName, "--backup-directory", r.store, "--again", "--from", from)
	return err
}

// loseQuorum powers all masters off but the first, and names them.
func (b *bench) loseQuorum(ctx context.Context) ([]string, error) {
	survivor, lost := b.result.masters[0], b.result.masters[1:]
	if _, err := b.awaitWhole(ctx); err != nil {
		return nil, err
	}
	if _, err := b.logged(ctx, "etcd", "move-leader", b.inventory(), survivor); err != nil {
		return nil, err
	}
	for _, host := range lost {
		if err := b.lab.PowerOff(ctx, host); err != nil {
			return nil, err
		}
	}
	return lost, nil
}

// timeRecover rebuilds the cluster on one master from far away. The others then join again.
func (r *heavyRun) timeRecover(ctx context.Context) error {
	lost, err := r.loseQuorum(ctx)
	if err != nil {
		return err
	}
	recovery := []string{"recover", "--confirm", clusterName, "--backup-directory", r.store}
	if r.recover, err = r.across(ctx, repairLine, append(recovery, "--lost", strings.Join(lost, ","))...); err != nil {
		return err
	}
	for _, host := range lost {
		if err := r.lab.PowerOn(ctx, host); err != nil {
			return err
		}
	}
	err = lab.Await(ctx, "the old members", time.Minute, func(ctx context.Context) error {
		_, err := r.lab.Exec(ctx, lost[len(lost)-1], "pgrep", "-x", "etcd")
		return err
	})
	if err != nil {
		return err
	}
	_, err = r.near(ctx, recovery...)
	return err
}

// recoverByHand returns the time without an API if root repairs the survivor with etcd's own tools.
func (b *bench) recoverByHand(ctx context.Context) (time.Duration, error) {
	survivor, err := b.lab.Host(b.result.masters[0])
	if err != nil {
		return 0, err
	}
	endpoint, err := b.endpoint(ctx)
	if err != nil {
		return 0, err
	}
	if _, err := b.loseQuorum(ctx); err != nil {
		return 0, err
	}
	unused := slowline.New(slowline.Shape{})
	defer unused.Close()
	outage, err := weight.LongestOutage(ctx, endpoint, unused, func() error {
		_, err := b.lab.Exec(ctx, survivor.Name, "sh", "-c", survivorScript, "sh", survivor.Name, survivor.Address)
		return err
	})
	return outage.Lasted, err
}

func (r *heavyRun) timeEmptyReplace(ctx context.Context) (err error) {
	r.emptyReplace, err = r.replaceBehind(ctx, 0)
	return err
}

// timeReplace notes a failure of the program, which is a result.
func (r *heavyRun) timeReplace(ctx context.Context) (err error) {
	r.replace, err = r.replaceBehind(ctx, 8*r.size/int64(slowTransfer.Seconds()))
	if r.replace > 0 && ctx.Err() == nil {
		r.replaceFailure, err = err, nil
	}
	return err
}

// loseData leaves a master with its software, so that the database is all that it must fetch.
const loseData = `systemctl stop kubelet; pkill -KILL -x kube-apiserver; pkill -KILL -x etcd
while pgrep -x etcd >/dev/null; do sleep 0.1; done; rm -r /var/lib/etcd/member; systemctl start kubelet`

// replaceBehind times the replacement of the last master, whose link has that many bits a second.
func (r *heavyRun) replaceBehind(ctx context.Context, rate int64) (time.Duration, error) {
	lost := r.result.masters[len(r.result.masters)-1]
	if _, err := r.awaitWhole(ctx); err != nil {
		return 0, err
	}
	link, err := weight.LinkOf(ctx, r.lab, lost)
	if err != nil {
		return 0, err
	}
	if _, err := r.lab.Exec(ctx, lost, "sh", "-c", loseData); err != nil {
		return 0, err
	}
	if err := link.Limit(ctx, rate); err != nil {
		return 0, err
	}
	replaced, err := runProgram(ctx, r.program, r.log, "replace", "--confirm", lost, "--backup-directory", r.store, r.inventory(), lost)
	say("replace ended after %s; its error: %v", seconds(replaced.took), err)
	return replaced.took, errors.Join(err, link.Limit(ctx, 0))
}
