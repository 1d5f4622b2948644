package admission

import (
	"encoding/pem"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"k8s.io/client-go/util/cert"
)

func TestAWebhookIsVerifiedAsAnAPIServerWould(t *testing.T) {
	server := httptest.NewUnstartedServer(http.NotFoundHandler())
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	server.StartTLS()
	defer server.Close()
	own := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	other, _, err := cert.GenerateSelfSignedCertKey("other", nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	for name, row := range map[string]struct {
		bundle []byte
		want   string
	}{"its own CA": {own, ""}, "the host's roots": {nil, ""}, "another CA": {other, "unknown authority"}} {
		at, known := Webhook{url: server.URL + "/validate", caBundle: row.bundle}.Server()
		err := at.Call(t.Context(), &net.Dialer{})
		if !known || (err == nil) != (row.want == "") || err != nil && !strings.Contains(err.Error(), row.want) {
			t.Errorf("%s: %t, %v", name, known, err)
		}
	}
}
