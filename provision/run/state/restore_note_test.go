package state

import (
	"strings"
	"testing"
)

func TestTheBackupOfAResumeIsQuoted(t *testing.T) {
	n := RestoreNote{Verb: "restore", From: "before upgrade, it's/lab/NAME"}
	if got, want := n.ResumeCommand(), `--from 'before upgrade, it'\''s/lab/NAME', which`; !strings.Contains(got, want) {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestResumeCommand(t *testing.T) {
	t.Parallel()
	for want, n := range map[string]RestoreNote{
		"ha-install restore INVENTORY --from b, which resumes it": {Verb: "restore", From: "b"},
		"ha-install restore INVENTORY --from b, with the same --identity or --passphrase-file, which resumes it": {
			Verb: "restore", From: "b", NewHosts: true,
		},
		"ha-install recover INVENTORY, which resumes it": {Verb: "recover", From: "b"},
	} {
		if got := n.ResumeCommand(); !strings.HasPrefix(got, want) {
			t.Errorf("%q, want %q", got, want)
		}
	}
}
