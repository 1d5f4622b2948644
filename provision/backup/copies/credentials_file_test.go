package copies

import (
	"crypto/x509"
	"strings"
	"testing"

	"k8s.io/client-go/util/cert"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/test/helper/resaved"
)

func TestResavedCredentialsAndCAFile(t *testing.T) {
	t.Setenv("AWS_PROFILE", "")
	const plain = "[default]\naws_access_key_id = id\naws_secret_access_key = hush\n"
	ca, _, err := cert.GenerateSelfSignedCertKey("s3.example.com", nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	cas, want := resaved.Pasted(string(ca)), x509.NewCertPool()
	want.AppendCertsFromPEM(ca)
	for form, text := range resaved.Pasted(plain) {
		keys, _, ca, err := BucketKeys(inventory.BackupCopy{CredentialsFile: resaved.File(t, text), CAFile: resaved.File(t, cas[form])}, "")
		if got := x509.NewCertPool(); err != nil || string(keys) != plain || !got.AppendCertsFromPEM(ca) || !got.Equal(want) {
			t.Errorf("%s: %q, %v", form, keys, err)
		}
	}
	for _, r := range [][3]string{{"= hush", "=\nhush", "key = value"}, {"hush", "“hush”", "curly"}, {"[default]", "", "no line [default]"}} {
		_, _, _, err := findCredentials(resaved.File(t, strings.Replace(plain, r[0], r[1], 1)))
		if err == nil || !strings.Contains(err.Error(), r[2]) || strings.Contains(err.Error(), "hush") {
			t.Errorf("got %v, want %s", err, r[2])
		}
	}
}
