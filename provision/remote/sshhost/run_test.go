package sshhost

import (
	"testing"

	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/remote/sshconn"
)

func TestCommandLineRejectsInvalidCommands(t *testing.T) {
	h := &SSH{cfg: sshconn.Config{Name: "cp-1", User: "root"}}
	for name, c := range map[string]host.Command{
		"no command":                    {},
		"a NUL byte":                    {Argv: []string{"echo", "a\x00b"}},
		"a name that env would assign":  {Argv: []string{"A=b"}},
		"a variable without a name":     {Argv: []string{"true"}, Env: map[string]string{"": "x"}},
		"a variable named as an option": {Argv: []string{"true"}, Env: map[string]string{"-i": "x"}},
	} {
		if line, err := h.commandLine(c.Argv, c.Env); err == nil {
			t.Errorf("%s: %s", name, line)
		}
	}
}
