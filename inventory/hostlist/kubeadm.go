package hostlist

import (
	"bytes"
	"regexp"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/inventory/usertext"
)

// kubeadmVersion matches a document's own apiVersion in YAML, or the first member of an object in JSON.
var kubeadmVersion = regexp.MustCompile(`(?m)^(?:apiVersion|\{?\s{0,4}"apiVersion"): *["']?kubeadm\.k8s\.io/`)

// RefuseKubeadm returns an *inventory.Errors if the file is a configuration of kubeadm, and else nil.
func RefuseKubeadm(file string, data []byte) error {
	text, _ := usertext.Decode(data) // a file that is no text is not kubeadm's
	at := kubeadmVersion.FindIndex(text)
	if at == nil {
		return nil
	}
	return inventory.Join(issueAt(place{file, 1 + bytes.Count(text[:at[0]], []byte("\n"))},
		"this is a configuration of kubeadm, which lists no hosts",
		"take over a running cluster with the verb adopt, or put these settings below spec.kubeadm of an inventory"))
}
