package read

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	certutil "k8s.io/client-go/util/cert"

	"github.com/ha-install/ha-install/provision/base/shell"
	"github.com/ha-install/ha-install/provision/machine/certs"
)

// runOnCutFiles runs a script in a directory with whole and damaged credentials.
func runOnCutFiles(t *testing.T, script string, args ...string) []byte {
	t.Helper()
	cert, key, err := certutil.GenerateSelfSignedCertKey("node", nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	sh := exec.CommandContext(t.Context(), "sh", append([]string{"-c", script, "test"}, args...)...)
	sh.Dir = t.TempDir()
	for name, content := range map[string][]byte{
		"cut.crt": cert[:100], "cut.key": key[:len(key)-5], "empty.key": nil, "whole.key": key,
		"cut.conf": []byte("    client-certificate-data: LS0tLS1CRUdJT"), "whole.pem": []byte(string(key) + string(cert)),
	} {
		if err := os.WriteFile(filepath.Join(sh.Dir, name), content, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	out, err := sh.Output()
	if err != nil || strings.Contains(string(out), "PRIVATE KEY") {
		t.Fatalf("the script failed or printed a key: %v\n%s", err, out)
	}
	return out
}

func TestACutFileDoesNotHideTheNextFromCertsCheck(t *testing.T) {
	seen, err := parseCertificates(runOnCutFiles(t, certificatesScript, "file=cut.crt", "file=whole.pem", "file=cut.conf"))
	if err != nil || len(seen.Files) != 3 {
		t.Fatalf("%d files, %v", len(seen.Files), err)
	}
	for name, found := range seen.Files {
		if certs.HasCertificate(found.PEM) != (name == "whole.pem") {
			t.Errorf("%s:\n%s", name, found.PEM)
		}
	}
}

func TestTheProbePrintsOnlyCertificatesAfterACutOne(t *testing.T) {
	out := runOnCutFiles(t, hostProbeScript, "disk=.", "cert=cut.crt", "cert=whole.pem")
	if !strings.Contains(string(out), "\ncert=whole.pem\n-----BEGIN CERTIFICATE") {
		t.Errorf("%s", out)
	}
}

func TestOnlyWholeKeysAreListed(t *testing.T) {
	if out := runOnCutFiles(t, shell.Text("certs/whole_keys.sh"), "cut.key", "missing.key", "empty.key", "whole.key"); string(out) != "whole.key\n" {
		t.Errorf("%q", out)
	}
}

func TestATimersStateArrivesWithItsBackslashes(t *testing.T) {
	const state = `{"error":"no space\nwhy: \"C:\\copies\" is full"}`
	file := filepath.Join(t.TempDir(), "state.json")
	if err := os.WriteFile(file, []byte(state+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	out, err := exec.CommandContext(t.Context(), "sh", "-c", "systemctl() { :; }\n"+scheduleStatusScript, "test", file, file).Output()
	if err != nil || !strings.HasPrefix(string(out), "config="+state+"\nstate="+state+"\n") {
		t.Errorf("%s, %v", out, err)
	}
}
