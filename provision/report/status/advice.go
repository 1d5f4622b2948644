package status

import (
	"cmp"
	"slices"

	"github.com/ha-install/ha-install/provision/base/advice"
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

// Unfinished is an operation that was interrupted, or waits for its second command.
type Unfinished struct {
	Kind string `json:"kind"` // a fixed word, such as "ca-rotation"
	Text string `json:"text"`
	// Command leads on. INVENTORY stands for the inventory's path; see WithInventory.
	Command string `json:"command"`

	command advice.Command
}
