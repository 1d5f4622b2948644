package facts

import (
	"time"

	"github.com/ha-install/ha-install/provision/base/advice"
	"github.com/ha-install/ha-install/provision/run/applied"
	"github.com/ha-install/ha-install/provision/run/gatekeeper"
	"github.com/ha-install/ha-install/provision/step/podnetwork"
)

// Cause is a fault that explains problems, with what to do about it.
type Cause struct {
	Kind      string // a fixed word, such as "disk-full"
	Host      string
	Component string
	Text      string
	LastWords string // from the component's log
	Command   advice.Command
	RunOn     string // the host on which root runs Command; "" for this machine
	Fixes     bool   // if false, Command only shows more, and Note says what to do
	Note      advice.Text
	Vague     bool // another cause may explain it
}

// The commands that many causes share.
var (
	Apply       = advice.New("ha-install apply INVENTORY")
	Status      = advice.New("ha-install status INVENTORY")
	Preflight   = advice.New("ha-install preflight INVENTORY")
	Renew       = advice.New("ha-install certs renew INVENTORY")
	RenewAll    = advice.New("ha-install certs renew --all INVENTORY")
	Recover     = advice.New("ha-install recover INVENTORY")
	PlanRecover = advice.New("ha-install recover --plan INVENTORY")
	Start       = advice.New(gatekeeper.StartCommand)
	Addresses   = advice.New(gatekeeper.AddressesCommand)
	Network     = advice.New(podnetwork.MigrateCommand)
	Inventory   = advice.New(applied.PrintCommand)
)

// Running gives the cause a command.
func (c Cause) Running(command advice.Command) Cause {
	c.Command = command
	return c
}

// Advising gives the cause a note.
func (c Cause) Advising(note advice.Text) Cause {
	c.Note = note
	return c
}

// FixedBy gives the cause a command for this machine that fixes it.
func (c Cause) FixedBy(command advice.Command) Cause {
	c.Fixes = true
	return c.Running(command)
}

// ShownBy gives the cause a command that shows more, and says what to do.
func (c Cause) ShownBy(command advice.Command, note string) Cause {
	return c.Running(command).Noting(note)
}

// OnHost makes the command one for the cause's host.
func (c Cause) OnHost() Cause {
	c.RunOn = c.Host
	return c
}

// Noting is Advising for a note without a command.
func (c Cause) Noting(note string) Cause { return c.Advising(advice.Say(note)) }

// Uncertain marks a cause that another one may explain.
func (c Cause) Uncertain() Cause {
	c.Vague = true
	return c
}

// statusAfter advises more time than the limit that was too short.
func statusAfter(limit time.Duration) advice.Command {
	return advice.New("ha-install status --timeout %s INVENTORY", max(30*time.Second, 2*limit).Round(time.Second).String())
}

// NeedingTime advises a status with a longer time limit.
func (c Cause) NeedingTime() Cause {
	return c.ShownBy(statusAfter(0), "A slow link or a busy host needs more time.")
}

// AsksForTime reports whether a command is that of NeedingTime.
func AsksForTime(command advice.Command) bool { return command.Like(statusAfter(0)) }

// WithLongerTimeout tells the causes of the probes, which do not know it, the limit of this round.
func WithLongerTimeout(causes []Cause, limit time.Duration) []Cause {
	for i, c := range causes {
		if AsksForTime(c.Command) {
			causes[i] = c.Running(statusAfter(limit))
		}
	}
	return causes
}
