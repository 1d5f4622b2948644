package copies

import (
	"strings"
	"testing"

	"github.com/ha-install/ha-install/test/helper/resaved"
)

func TestASecretKeyIsReadAsAWSsToolsReadIt(t *testing.T) {
	t.Setenv("AWS_PROFILE", "")
	rows := map[string]string{
		"abc # the key": "abc", "abc\t; the key": "abc", `"abc"`: "abc", `'a #b' # the key`: "a #b", "a%(region)sb": "a%(region)sb", `"""abc`: `"""abc`,
	}
	for _, c := range "!\"#$%&'()*+,-./:;<=>?@[\\]^_`{|}~" {
		for _, secret := range []string{string(c) + "abc", "abc" + string(c) + "123", "abc" + string(c)} {
			rows[secret] = secret
		}
	}
	for written, want := range rows {
		_, v, _, err := findCredentials(resaved.File(t, "[default]\naws_secret_access_key = "+written+"\naws_access_key_id = id\nregion = r\n"))
		if err != nil || v.SecretAccessKey != want || v.AccessKeyID != "id" {
			t.Errorf("%s: got %q and %q, %v", written, v.SecretAccessKey, v.AccessKeyID, err)
		}
	}
}

func TestProfiles(t *testing.T) {
	const keys = "\naws_access_key_id = id\naws_secret_access_key = hush\n"
	for _, r := range []struct{ profile, text, want string }{
		{"", "[minio]" + keys + "[profile wasabi]" + keys, "no line [default], only [minio], [wasabi]; rename one, or name it in AWS_PROFILE"},
		{"minio", "[minio]" + keys, "id hush "},
		{"minio", "[profile minio]" + keys + "s3 =\n  addressing_style = path\n", "id hush "},
		{"", "[ default ] # ours" + keys, "id hush "},
		{"", "[default]\nAWS_ACCESS_KEY_ID: id\n  aws_secret_access_key=hush\n", "id hush "},
		{"", "[default]" + keys + "aws_security_token = old==\n", "id hush old=="},
		{"", "Access key ID,Secret access key\nid,hush\n", "the CSV file of AWS's console"},
		{"", "[default]\naws_access_key_id = id\naws_secret_access_key = ENC[AES256_GCM,data:AA]\n", "line 3: a value is encrypted with SOPS"},
		{"", "$ANSIBLE_VAULT;1.1;AES256\n3132\n", "encrypted with Ansible Vault"},
		{"", "\x00GITCRYPT\x00\x01\x02", "encrypted with git-crypt"},
	} {
		t.Setenv("AWS_PROFILE", r.profile)
		_, v, _, err := findCredentials(resaved.File(t, r.text))
		got := v.AccessKeyID + " " + v.SecretAccessKey + " " + v.SessionToken
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, r.want) {
			t.Errorf("%q: got %q, want %q", r.text, got, r.want)
		}
	}
}
