package bundle

import (
	"bytes"
	"os/exec"
	"path"
	"path/filepath"
	"strings"
	"testing"

	"github.com/santhosh-tekuri/jsonschema/v6"

	"github.com/ha-install/ha-install/test/helper/golden"
)

var (
	subject = Component{Type: "application", Name: "bundle", Version: "v1.37.3"}
	pause   = Component{Type: "container", Name: "pause"}
	library = Component{Type: "library", Name: "example.com/lib", Version: "v1.0.0", PURL: "pkg:golang/example.com/lib@v1.0.0"}
	amd64   = Component{Type: "application", Name: "kubeadm", SHA256: strings.Repeat("a", 64), URL: "https://example.com/amd64/kubeadm", Signer: "release@example.com"}
	arm64   = Component{Type: "application", Name: "kubeadm", SHA256: strings.Repeat("b", 64), URL: "https://example.com/arm64/kubeadm"}
)

func document(t *testing.T, parts ...Component) []byte {
	t.Helper()
	data, err := CycloneDX(subject, parts)
	if err != nil {
		t.Fatal(err)
	}
	return data
}

func TestOrderAndDuplicatesChangeNothing(t *testing.T) {
	golden.Check(t, "bundle.cdx.json", document(t, pause, arm64, library, amd64))
	golden.Check(t, "bundle.cdx.json", document(t, amd64, library, pause, arm64, amd64))
}

// schemaDir loads CycloneDX's schemas from the copies in its Go module.
type schemaDir string

func (d schemaDir) Load(url string) (any, error) {
	name := strings.Replace(path.Base(url), "jsf-0.82.schema.", "jsf-0.82.schemax.", 1)
	return jsonschema.FileLoader{}.Load("file://" + filepath.Join(string(d), name))
}

func TestDocumentsMatchTheSchema(t *testing.T) {
	dir, err := exec.Command("go", "list", "-f", "{{.Dir}}/schema", "github.com/CycloneDX/cyclonedx-go").Output()
	if err != nil {
		t.Fatal(err)
	}
	compiler := jsonschema.NewCompiler()
	compiler.UseLoader(schemaDir(bytes.TrimSpace(dir)))
	schema, err := compiler.Compile("http://cyclonedx.org/schema/bom-1.6.schema.json")
	if err != nil {
		t.Fatal(err)
	}
	for _, row := range []struct {
		name  string
		data  []byte
		valid bool
	}{
		{"no parts", document(t), true},
		{"every field", document(t, pause, library, amd64, arm64, amd64), true},
		{"damaged", bytes.ReplaceAll(document(t, amd64), []byte("SHA-256"), []byte("sha256")), false},
	} {
		value, err := jsonschema.UnmarshalJSON(bytes.NewReader(row.data))
		if err != nil {
			t.Fatal(err)
		}
		if err := schema.Validate(value); (err == nil) != row.valid {
			t.Errorf("%s: got %v, want valid: %t", row.name, err, row.valid)
		}
	}
}

func TestInvalidComponents(t *testing.T) {
	for want, c := range map[string]Component{
		`type is "image"`: {Type: "image", Name: "pause"},
		"has no name":     {Type: "library"},
		"64 hex digits":   {Type: "container", Name: "pause", SHA256: "sha256:" + amd64.SHA256},
	} {
		if _, err := CycloneDX(subject, []Component{c}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
