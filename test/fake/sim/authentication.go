package sim

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"io"
)

// authenticationMetric reports the authentication file in force. An API server does not
// load one whose issuer does not answer: here, one in the domain .invalid.
func (h *Host) authenticationMetric(w io.Writer) {
	file := h.Files["/etc/kubernetes/apiserver/authentication.yaml"].Content
	if bytes.Contains(file, []byte(".invalid")) {
		file = []byte("an earlier file")
	}
	fmt.Fprintf(w, "apiserver_authentication_config_controller_last_config_info{apiserver_id_hash=\"sha256:%x\",hash=\"sha256:%x\"} 1\n",
		sha256.Sum256([]byte(h.name)), sha256.Sum256(file))
}
