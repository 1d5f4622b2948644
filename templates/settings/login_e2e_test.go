//go:build e2e

package settings

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	authenticationv1 "k8s.io/api/authentication/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"

	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/test/fake/issuer"
)

// TestLogin pastes the lines that are offered for oidc flags, and has one API server
// reload them and their removal.
func TestLogin(t *testing.T) {
	eachRelease(t, func(t *testing.T, n *node) {
		idp := issuer.Start(t, "127.0.0.1")
		lines := pasted(t, "oidc-issuer-url="+idp.URL+" oidc-client-id=kubernetes oidc-ca-file=/ca.crt oidc-groups-claim=groups oidc-groups-prefix=oidc: oidc-required-claim=team=red")
		lines = strings.Replace(lines, "PASTE THE TEXT OF /ca.crt", strings.ReplaceAll(idp.CA, "\n", "\n            "), 1)
		ada := idp.URL + "#ada [oidc:admins system:authenticated]"
		must(t, n.serves(t, etcd))
		api := n.start(t, apiServer)
		must(t, api.ready())
		n.wantLogin(t, idp.Token(t, "red"), "Unauthorized")

		loaded := n.authenticate(t, lines)
		must(t, api.await(loaded))
		n.wantLogin(t, idp.Token(t, "red"), ada)
		n.wantLogin(t, idp.Token(t, "blue"), "Unauthorized")
		if *long { // the API server tries an issuer that does not answer for a minute
			n.authenticate(t, strings.Replace(lines, idp.URL, "https://127.0.0.1:1", 1))
			must(t, api.await(func() error {
				if log, _ := os.ReadFile(api.log); !strings.Contains(string(log), "failed to update authentication config") {
					return errors.New("it has not given up")
				}
				return nil
			}))
			must(t, loaded())
			n.wantLogin(t, idp.Token(t, "red"), ada)
		}
		must(t, api.await(n.authenticate(t, "")))
		n.wantLogin(t, idp.Token(t, "red"), "Unauthorized")
	})
}

// authenticate writes the file for lines of an inventory, and returns the proof that apply waits for.
func (n *node) authenticate(t *testing.T, lines string) (loaded func() error) {
	c := setup{spec: lines}.parse(t, n.release)
	if refused, _ := Check(c); len(refused) > 0 {
		t.Fatal(refused)
	}
	file, err := templates.AuthenticationFile(c)
	must(t, err)
	n.put(t, file)
	admin := n.client(t, "super-admin")
	return func() error {
		sum, err := admin.AuthenticationSum(t.Context())
		if want := fmt.Sprintf("%x", sha256.Sum256(file.Content)); err == nil && sum != want {
			return fmt.Errorf("it has loaded %q, want %s", sum, want)
		}
		return err
	}
}

func (n *node) wantLogin(t *testing.T, token, want string) {
	t.Helper()
	client, err := kubernetes.NewForConfig(&rest.Config{Host: "https://127.0.0.1:6443", BearerToken: token,
		TLSClientConfig: rest.TLSClientConfig{CAFile: n.root + templates.PKIDir + "/ca.crt"}})
	must(t, err)
	review, err := client.AuthenticationV1().SelfSubjectReviews().Create(t.Context(), &authenticationv1.SelfSubjectReview{}, metav1.CreateOptions{})
	got := fmt.Sprint(err)
	if err == nil {
		got = fmt.Sprint(review.Status.UserInfo.Username, " ", review.Status.UserInfo.Groups)
	}
	if got != want {
		t.Errorf("login: got %s, want %s", got, want)
	}
}
