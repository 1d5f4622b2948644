package templates

import (
	"bytes"
	"fmt"
	"path"
	"slices"
	"testing"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/golden"
)

func TestEgressFiles(t *testing.T) {
	c := clusters.Prod()
	c.Spec.Proxy = inventory.Proxy{HTTP: "proxy.example.com:3128", NoProxy: []string{".example.com, 10.0.0.0/8"}}
	c.Spec.Registries = []inventory.Registry{{Name: "docker.io", Mirror: "harbor.example.com/v2/hub"}, {Name: "registry.example.com:5000"}}
	access := Access{Login: `ops:p"w \@`, CA: []byte("certificates\n")}
	files, err := EgressFiles(c, Egress{Proxy: access, Registries: map[string]Access{"docker.io": access, "registry.example.com:5000": access}})
	if err != nil {
		t.Fatal(err)
	}
	var text []byte
	for _, f := range files {
		text = fmt.Appendf(text, "== %s %04o secret: %t\n%s", f.Path, f.Mode, f.Secret, f.Content)
		if !bytes.HasPrefix(f.Content, []byte(Header)) || !slices.ContainsFunc(EgressPatterns(), func(p string) bool { ok, _ := path.Match(p, f.Path); return ok }) {
			t.Errorf("a later run would not find %s to delete it", f.Path)
		}
	}
	golden.Check(t, "egress.golden", text)
}
