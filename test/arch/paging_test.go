package arch

import (
	"bytes"
	"go/token"
	"slices"
	"strings"
	"testing"
)

// A client lists in pages if its configuration has passed paging.Enable. The simulated API servers
// refuse a list of kube.Client that has no limit.
func TestEveryKubernetesClientListsInPages(t *testing.T) {
	// These set a limit for each of their lists.
	ownLoops := []string{"provision/workflow/drill/probe/client.go", "provision/kube/objects/server.go", "provision/backup/boot/count.go"}
	for _, s := range sources(t) {
		if !s.product() || slices.Contains(ownLoops, s.path) || bytes.Contains(s.text, []byte("paging.Enable(")) {
			continue
		}
		s.uses(func(name string, at token.Position) {
			if strings.Contains(name, ".NewForConfig") || strings.Contains(name, ".RESTClientFor") {
				t.Errorf("%s: %s makes a client that lists without pages; use a kube.Client, or call paging.Enable", at, name)
			}
		})
	}
}
