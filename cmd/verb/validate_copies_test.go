package verb

import (
	"strings"
	"testing"
)

func TestValidateWarnsOfTheFilesOfCopies(t *testing.T) {
	for copyTo, want := range map[string]string{
		`{to: "s3://bucket/p", credentialsFile: absent}`:         "spec.backup.copies[0].credentialsFile",
		`{to: "s3://bucket/p", credentialsFile: inventory.yaml}`: "~/.aws/credentials",
		`{to: "s3://bucket/p", caFile: absent}`:                  "spec.backup.copies[0].caFile",
		`{to: "sftp://u@h/d", ssh: {identityFiles: [absent]}}`:   "spec.backup.copies[0].ssh.identityFiles[0]",
	} {
		file, _ := withSpecLine(t, "backup: {copies: ["+copyTo+"]}")
		if code, _, errOut := run(t, "", "validate", file); code != 0 || !strings.Contains(errOut, want) {
			t.Errorf("%s: exit code %d, want 0 and %q in: %s", copyTo, code, want, errOut)
		}
	}
}

func TestValidateWarnsOfTemporaryKeysBesideASchedule(t *testing.T) {
	t.Setenv("AWS_PROFILE", "")
	keys := t.TempDir() + "/keys"
	putFile(t, keys, "[default]\naws_access_key_id = id\naws_secret_access_key = key\naws_session_token = tok\n")
	for schedule, warns := range map[string]bool{"": false, "schedule: 1h, ": true} {
		file, _ := withSpecLine(t, "backup: {"+schedule+`copies: [{to: "s3://bucket/p", credentialsFile: "`+keys+`"}]}`)
		if code, _, errOut := run(t, "", "validate", file); code != 0 || strings.Contains(errOut, "session token") != warns {
			t.Errorf("%q: exit code %d: %s", schedule, code, errOut)
		}
	}
}
