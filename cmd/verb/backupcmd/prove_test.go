package backupcmd

import (
	"strings"
	"testing"

	"github.com/ha-install/ha-install/provision/backup/boot"
)

func TestAPlacesLineSaysWhatWasNotProven(t *testing.T) {
	booted := &boot.Result{Stored: 7}
	for want, at := range map[string]PlaceProof{
		"proved    all 7 stored objects of the backup at s3://b can be read": {Passed: true, Boot: booted, Compared: "a match"},
		"the replay of its log was NOT COMPARED":                             {Passed: true, Boot: booted, Uncompared: true},
		"FAILED    s3://b: it is overdue; it does restore revision 9":        {Problem: "it is\n  overdue", Boot: booted, Revision: 9},
	} {
		at.Place = "s3://b"
		if got := at.line(); !strings.Contains(got, want) {
			t.Errorf("%q lacks %q", got, want)
		}
	}
}
