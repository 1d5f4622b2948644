package declared

import (
	"context"
	"errors"
	"path"
	"strings"

	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/machine/hostfiles"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/templates"
)

// Step returns the phase that gives a host the set that declare returns. explain turns what differs into a plan's entries.
func Step(name string, h host.Host, declare func(context.Context) (Set, error), explain func(context.Context, State) ([]phase.Change, error)) phase.Phase {
	read := phase.Asking(declare, func(ctx context.Context, s Set) (State, error) { return s.Read(ctx, h) })
	return phase.Phase{
		Name: name, Host: h.Name(),
		Done:    phase.Asking(read, func(_ context.Context, is State) (bool, error) { return is.Done(), nil }),
		Do:      phase.Doing(declare, func(ctx context.Context, s Set) error { return s.Make(ctx, h) }),
		Explain: phase.Asking(read, explain),
	}
}

// Make makes a host as declared. It records the changed files until their readers have loaded them, so
// the next run finishes an interrupted one.
func (s Set) Make(ctx context.Context, h host.Host) error {
	recorded, others := s.Files, s.Stale
	if s.Reasons != nil {
		recorded, others = nil, s.Reasons
	}
	changed, err := hostfiles.MarkPending(ctx, h, s.Name, recorded, others...)
	if err == nil && s.Validate != nil {
		err = s.Validate(ctx, changed)
	}
	if err == nil {
		err = s.put(ctx, h)
	}
	if err == nil && s.Load != nil {
		err = s.Load(ctx, changed)
	}
	if err == nil {
		err = switchOn(ctx, h, s.Switches)
	}
	if err == nil {
		err = s.enable(ctx, h)
	}
	if err != nil {
		return err
	}
	return hostfiles.Activate(ctx, h, s.Name, s.starts(ctx, changed)...)
}

func (s Set) put(ctx context.Context, h host.Host) error {
	if err := hostfiles.KeepReplaced(ctx, h, s.Without(s.Disposable...).Files); err != nil {
		return err
	}
	if _, err := host.UploadAll(ctx, h, s.Files); err != nil {
		return err
	}
	for _, file := range s.Stale {
		if file == templates.LogUnit {
			if err := system.StopUnits(ctx, h, []string{"systemctl", "disable", "--now"}, path.Base(file)); err != nil {
				return err
			}
		}
	}
	var commands [][]string
	if len(s.Stale) > 0 {
		commands = append(commands, append([]string{"rm", "-f"}, s.Stale...))
	}
	if len(s.Units) > 0 {
		commands = append(commands, []string{"systemctl", "daemon-reload"})
	}
	return system.RunAll(ctx, h, commands...)
}

func (s Set) enable(ctx context.Context, h host.Host) error {
	if len(s.Units) == 0 {
		return nil
	}
	enable, unmask := []string{"systemctl", "enable"}, []string{"systemctl", "unmask"}
	for _, u := range s.Units {
		enable, unmask = append(enable, u.file()), append(unmask, u.file())
	}
	err := system.RunAll(ctx, h, enable)
	if failed, ran := errors.AsType[*host.RunError](err); ran && strings.Contains(failed.Stderr, "masked") {
		return system.RunAll(ctx, h, unmask, enable)
	}
	return err
}

func (s Set) starts(ctx context.Context, changed []string) (commands [][]string) {
	for _, u := range s.Units {
		switch {
		case u.readsAny(changed) && (u.Instead == nil || !u.Instead(ctx)):
			if u.Prepare != nil {
				commands = append(commands, u.Prepare)
			}
			commands = append(commands, []string{"systemctl", u.Reload, u.file()})
		case !u.MayRest:
			commands = append(commands, []string{"systemctl", "start", u.file()})
		}
	}
	return commands
}
