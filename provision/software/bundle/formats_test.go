package bundle

import (
	"bytes"
	"encoding/json"
	"os"
	"slices"
	"testing"

	"github.com/ha-install/ha-install/inventory"
)

// Commit 7f89fc1 wrote the file. Saved plans hash its manifest, so that must encode as it did.
func TestTheFirstFormatOpensWhole(t *testing.T) {
	const file = "testdata/v1alpha1.tar"
	b, err := Open(file)
	if err != nil {
		t.Fatal(err)
	}
	defer b.Close()
	if err := b.Verify(t.Context(), nil); err != nil {
		t.Error(err)
	}
	if !slices.Equal(b.Images(inventory.RoleControlPlane), []string{"ha-install.test/echo:1"}) || len(b.Packages("debian 12", inventory.RoleControlPlane)) != 1 {
		t.Errorf("%+v", b.Manifest())
	}
	stored, _ := os.ReadFile(file)
	if again, err := json.MarshalIndent(b.Manifest(), "", "  "); err != nil || !bytes.Contains(stored, again) {
		t.Errorf("the manifest now encodes as %s (%v)", again, err)
	}
}
