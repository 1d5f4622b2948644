package walk

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/apply"
	endpoint "github.com/ha-install/ha-install/provision/endpoint/migrate"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/maintain"
	"github.com/ha-install/ha-install/provision/members"
	network "github.com/ha-install/ha-install/provision/podnetwork/migrate"
	"github.com/ha-install/ha-install/provision/reboot"
	"github.com/ha-install/ha-install/provision/recovery"
	"github.com/ha-install/ha-install/provision/recovery/addresses"
	"github.com/ha-install/ha-install/provision/renew"
	"github.com/ha-install/ha-install/provision/reset"
	"github.com/ha-install/ha-install/provision/restore"
	"github.com/ha-install/ha-install/provision/rotate"
	"github.com/ha-install/ha-install/provision/session"
	"github.com/ha-install/ha-install/provision/upgrade"
	"github.com/ha-install/ha-install/test/scenario"
)

// command is a line such as status prints it, with the word INVENTORY.
type command struct {
	verb                     string
	hosts, with, lost        []string
	from, way, script        string
	finish, dead, all, force bool
	acceptLoss               bool
}

func parse(line string) (c command, _ error) {
	flags := pflag.NewFlagSet(line, pflag.ContinueOnError)
	flags.StringSliceVar(&c.with, "with", nil, "")
	flags.StringSliceVar(&c.lost, "lost", nil, "")
	flags.StringVar(&c.from, "from", "", "")
	flags.StringVar(&c.script, "script", "", "")
	flags.StringSliceVar(&c.lost, "leave-out", nil, "")
	flags.StringVar(&c.way, "way", "", "")
	for name, into := range map[string]*bool{"finish": &c.finish, "dead": &c.dead, "all": &c.all, "force": &c.force, "accept-data-loss": &c.acceptLoss, "again": new(bool)} {
		flags.BoolVar(into, name, false, "")
	}
	if err := flags.Parse(strings.Fields(strings.TrimPrefix(line, "ha-install "))); err != nil {
		return c, err
	}
	at := slices.Index(flags.Args(), "INVENTORY")
	if at < 0 {
		return c, fmt.Errorf("%q names no inventory", line)
	}
	c.verb, c.hosts = strings.Join(flags.Args()[:at], " "), flags.Args()[at+1:]
	return c, nil
}

// scripts stand for the files of reboot --script.
var scripts = map[string][]byte{"good.sh": []byte("#!/bin/sh\n"), "bad.sh": []byte("#!/bin/sh\nexit 1\n")}

// workflow does what package cmd does with the command. It returns the inventory to connect to.
func (o *Operator) workflow(c command, file *inventory.Cluster) (*inventory.Cluster, session.Workflow, error) {
	backups, drain := scenario.BackupsIn(o.World), kube.DrainOptions{Timeout: time.Minute}
	living := members.HandOverOptions{Old: c.hosts, With: c.with, RemoveOptions: members.RemoveOptions{Backup: backups}}
	switch {
	case strings.HasPrefix(c.verb, "maintenance "):
		ih, listed := file.HostByName(c.hosts[0])
		if !listed {
			return nil, session.Workflow{}, fmt.Errorf("the inventory has no host %s", c.hosts[0])
		}
		options := reboot.MaintenanceOptions{Host: ih, Reason: "firmware", Drain: drain}
		if c.verb == "maintenance end" {
			return file, reboot.EndMaintenance(options), nil
		}
		return file, reboot.BeginMaintenance(options), nil
	case c.verb == "replace" && members.Living(o.World.Begin(o.t.Context(), nil), file, "", o.World.Dial, living):
		return file, members.HandOver(living), nil
	case c.verb == "remove" && c.dead:
		target, options, err := members.RemoveDeadTarget(file, c.hosts)
		options.Backup = backups
		return target, members.Replace(options), err
	case c.verb == "replace":
		target, options, err := members.ReplaceTarget(file, c.hosts, c.with)
		options.Backup = backups
		return target, members.Replace(options), err
	case c.verb == "remove":
		return file, members.Remove(members.RemoveOptions{Host: c.hosts[0], Force: c.force, Backup: backups}), members.Removable(file, c.hosts[0])
	case c.verb == "certs renew":
		target, lost, err := renew.Target(file, c.lost)
		return target, renew.Workflow(renew.Options{All: c.all, Within: scenario.Month, Lost: lost}), err
	}
	ca := rotate.Options{Finish: c.finish}
	if c.from == "next" { // the tests' second set, which is quicker than generating one
		ca.From = filepath.Join(o.sites.dirs[1], "pki")
	}
	workflow, known := map[string]session.Workflow{
		"apply":                            apply.Workflow(),
		"upgrade":                          upgrade.Workflow(upgrade.Options{Backup: backups}),
		"migrate endpoint":                 endpoint.Workflow(endpoint.Options{Finish: c.finish}),
		"migrate network":                  network.Workflow(network.Options{Drain: drain}),
		"certs rotate-ca":                  rotate.Workflow(ca),
		"certs rotate-encryption-key":      rotate.EncryptionKey(rotate.KeyOptions{Finish: c.finish}),
		"certs rotate-service-account-key": rotate.ServiceAccountKey(rotate.KeyOptions{Finish: c.finish}),
		"reboot":                           reboot.Workflow(reboot.Options{Hosts: c.hosts, Script: scripts[c.script], Timeout: reboot.DefaultTimeout, Drain: drain}),
		"shutdown":                         reboot.Shutdown(reboot.ShutdownOptions{Without: c.lost, Backup: backups}),
		"start":                            reboot.Start(reboot.ShutdownOptions{Without: c.lost}),
		"migrate addresses":                addresses.Workflow(addresses.Options{Lost: c.lost, AcceptLoss: c.acceptLoss, Backup: backups}),
		"etcd defragment":                  maintain.Defragment(c.all),
		"etcd move-leader":                 maintain.MoveLeader(""),
		"etcd alarms disarm":               maintain.DisarmAlarms(),
		"recover":                          recovery.Workflow(recovery.Options{Way: recovery.Way(c.way), Lost: c.lost, Backup: backups}),
		"restore":                          restore.Workflow(restore.Options{From: c.from, Again: true, Backup: backups}),
		"reset":                            reset.Workflow(reset.Options{Backup: backups}),
	}[c.verb]
	if !known {
		return nil, workflow, fmt.Errorf("a walk cannot run %q", c.verb)
	}
	return file, workflow, nil
}

// stopsEtcd reports whether the verb takes quorum and the endpoint away on purpose.
func (c command) stopsEtcd() bool {
	return c.verb == "restore" || c.verb == "recover" || c.verb == "reset" || c.verb == "shutdown"
}
