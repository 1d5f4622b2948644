package status

import (
	"cmp"
	"slices"
	"time"

	"github.com/ha-install/ha-install/provision/internal/advice"
	"github.com/ha-install/ha-install/provision/internal/applied"
	"github.com/ha-install/ha-install/provision/internal/gatekeeper"
	"github.com/ha-install/ha-install/provision/podnetwork"
)

// Cause is a fault that explains problems, with what to do about it.
type Cause struct {
	Kind      string `json:"kind"` // a fixed word, such as "disk-full"
	Host      string `json:"host,omitempty"`
	Component string `json:"component,omitempty"`
	Text      string `json:"text"`
	LastWords string `json:"lastWords,omitempty"` // from the component's log
	// Command is a line for a shell. INVENTORY stands for the inventory's path; see WithInventory.
	Command string `json:"command"`
	RunOn   string `json:"runOn,omitempty"` // the host on which root runs Command; "" for this machine
	// Fixes is false if Command only shows more. Note then says what to do.
	Fixes bool   `json:"fixes"`
	Note  string `json:"note,omitempty"`

	// Command and Note are printed from these.
	command advice.Command
	note    advice.Text
	vague   bool // another cause may explain it
}

// Advice returns Command and Note as values. They are empty in a cause that was decoded from JSON.
func (c Cause) Advice() (advice.Command, advice.Text) { return c.command, c.note }

// WithInventory returns the status with the inventory's path in the commands of its causes.
func (st Status) WithInventory(path string) Status {
	if path == "-" { // standard input cannot be read again
		return st
	}
	st.Causes, st.Unfinished = slices.Clone(st.Causes), slices.Clone(st.Unfinished)
	for i, u := range st.Unfinished {
		st.Unfinished[i].Command = cmp.Or(u.command.Line(path), u.Command)
	}
	for i, c := range st.Causes {
		st.Causes[i].Command, st.Causes[i].Note = cmp.Or(c.command.Line(path), c.Command), cmp.Or(c.note.Line(path), c.Note)
	}
	return st
}

var (
	applyCommand       = advice.New("ha-install apply INVENTORY")
	statusCommand      = advice.New("ha-install status INVENTORY")
	preflightCommand   = advice.New("ha-install preflight INVENTORY")
	renewCommand       = advice.New("ha-install certs renew INVENTORY")
	renewAllCommand    = advice.New("ha-install certs renew --all INVENTORY")
	recoverCommand     = advice.New("ha-install recover INVENTORY")
	planRecoverCommand = advice.New("ha-install recover --plan INVENTORY")
	startCommand       = advice.New(gatekeeper.StartCommand)
	addressesCommand   = advice.New(gatekeeper.AddressesCommand)
	networkCommand     = advice.New(podnetwork.MigrateCommand)
	inventoryCommand   = advice.New(applied.PrintCommand)
)

// fixedBy gives the cause a command for this machine that fixes it.
func (c Cause) fixedBy(command advice.Command) Cause {
	c.Fixes = true
	return c.running(command)
}

// shownBy gives the cause a command that shows more, and says what to do.
func (c Cause) shownBy(command advice.Command, note string) Cause {
	return c.running(command).noting(note)
}

func (c Cause) running(command advice.Command) Cause {
	c.command, c.Command = command, command.String()
	return c
}

// onHost makes the command one for the cause's host.
func (c Cause) onHost() Cause {
	c.RunOn = c.Host
	return c
}

// noting is advising for a note without a command.
func (c Cause) noting(note string) Cause { return c.advising(advice.Say(note)) }

func (c Cause) advising(note advice.Text) Cause {
	c.note, c.Note = note, note.String()
	return c
}

func (c Cause) uncertain() Cause {
	c.vague = true
	return c
}

// statusAfter advises more time than the limit that was too short.
func statusAfter(limit time.Duration) advice.Command {
	return advice.New("ha-install status --timeout %s INVENTORY", max(30*time.Second, 2*limit).Round(time.Second).String())
}

func (c Cause) needingTime() Cause {
	return c.shownBy(statusAfter(0), "A slow link or a busy host needs more time.")
}

// withLongerTimeout tells the causes of the probes, which do not know it, the limit of this round.
func withLongerTimeout(causes []Cause, limit time.Duration) []Cause {
	for i, c := range causes {
		if longer := statusAfter(limit); c.command.Like(longer) {
			causes[i] = c.running(longer)
		}
	}
	return causes
}
