package verb

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/cmd/cli/exitcode"
	"github.com/ha-install/ha-install/cmd/verb/backupcmd"
	"github.com/ha-install/ha-install/test/fake/sshd"
)

// The first destination gets as far as the boot, which fails for lack of a bundle. The second has nothing.
func TestTheProofJudgesEachDestination(t *testing.T) {
	server, full, empty := sshd.New(t, sshd.Options{}), t.TempDir(), t.TempDir()
	section, urls := "  backup:\n    copies:\n", []string{}
	for _, dir := range []string{full, empty} {
		urls = append(urls, fmt.Sprintf("sftp://backup@%s:%d%s", server.Host(), server.Port(), dir))
		ssh := fmt.Sprintf("{knownHosts: [%s], identityFiles: [%s], agent: false}", server.KnownHosts(t), server.KeyFile)
		section += fmt.Sprintf("      - {to: %q, ssh: %s}\n", urls[len(urls)-1], ssh)
	}
	file := writeInventory(t, func(text string) string { return strings.Replace(text, "  hosts:\n", section+"  hosts:\n", 1) })
	recipients, identity := recipientFiles(t)
	made := putBackup(t, file, time.Now(), recipients)
	if err := os.CopyFS(filepath.Join(full, "prod", filepath.Base(made)), os.DirFS(made)); err != nil {
		t.Fatal(err)
	}
	prove := []string{"backup", "verify", "--prove", "--offline", "--bundle", "/none", file}
	if code, _, errOut := run(t, "", prove...); code != exitcode.Usage || !strings.Contains(errOut, "--identity") {
		t.Errorf("without an identity: exit %d, %s", code, errOut)
	}
	prove = append(prove, "--identity", identity)
	code, out, errOut := run(t, "", prove...)
	if code != exitcode.Damaged || !strings.Contains(out, "FAILED    "+urls[1]+": it has no backup of this cluster\n") || strings.Count(out, "FAILED") != 2 {
		t.Errorf("exit %d\n%s%s", code, out, errOut)
	}
	_, out, _ = run(t, "", append(prove, "-o", "json")...)
	var result backupcmd.VerifyOutput
	if err := json.Unmarshal([]byte(out), &result); err != nil || len(result.Proof.Places) != 2 || len(result.Proof.Problems) != 2 {
		t.Fatalf("%v\n%s", err, out)
	}
	first := result.Proof.Places[0]
	if first.Place != urls[0] || first.Revision != 50 || !strings.HasPrefix(first.Problem, "boot ") || !result.Backups[0].Opened {
		t.Error(out)
	}
}
