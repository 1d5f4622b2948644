package sim

import (
	"path"
	"slices"

	"github.com/ha-install/ha-install/provision/base/shell"
)

// Script registers the fake of a script on every host. The name is that of a script of the product,
// such as "hostfiles/copy.sh". A test's own script has no file, and its text is its name.
func (w *World) Script(name string, s Script) { w.script[textOf(name)] = s }

// Talk is like Script for an interactive script.
func (w *World) Talk(name string, t Talk) { w.talks[textOf(name)] = t }

// StepScript is like Script for a script that runs as a step.
func (w *World) StepScript(name string, s StepScript) { w.steps[textOf(name)] = s }

func textOf(name string) string {
	if ext := path.Ext(name); ext == ".sh" || ext == ".pl" {
		return shell.Text(name)
	}
	return name
}

// Scripts returns the sorted names of the product's scripts that have a registered fake.
func (w *World) Scripts() []string {
	return slices.DeleteFunc(shell.Names(), func(name string) bool {
		text := shell.Text(name)
		return w.script[text] == nil && w.talks[text] == nil && w.steps[text] == nil
	})
}
