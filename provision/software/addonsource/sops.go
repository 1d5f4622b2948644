package addonsource

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v4"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/inventory/redact"
	"github.com/ha-install/ha-install/inventory/usertext"
)

// sopsRules is SOPS's own configuration, which people keep beside their manifests.
const sopsRules = ".sops.yaml"

// decrypted returns a file's content through the user's sops, if that has encrypted it.
func decrypted(path string, data []byte) (plain []byte, wasEncrypted bool, _ error) {
	if usertext.RefuseSOPS(path, data) == nil {
		return data, false, nil
	}
	text, _ := usertext.Decode(data) // RefuseSOPS has decoded it
	format, source := sopsFormat(path, text), path
	var stdin io.Reader
	if !bytes.Equal(text, data) { // sops reads no UTF-16, in which PowerShell saves its output
		source, stdin = "/dev/stdin", bytes.NewReader(text)
	}
	var stdout, stderr bytes.Buffer
	// It gets the terminal's signals, as this program does.
	sops := exec.Command("sops", "--decrypt", "--input-type", format, "--output-type", format, "--", source)
	sops.Stdin, sops.Stdout, sops.Stderr = stdin, &stdout, &stderr
	err := sops.Run()
	switch {
	case errors.Is(err, exec.ErrNotFound):
		return nil, true, fmt.Errorf("%w: %s is %w, and the program sops is not in PATH", errNoSecret, path, usertext.ErrSOPS)
	case err != nil:
		first, _, _ := strings.Cut(strings.TrimSpace(stderr.String()), "\n")
		return nil, true, fmt.Errorf("%w: sops --decrypt %s: %s", errNoSecret, path, cmp.Or(first, err.Error()))
	}
	registerDecrypted(text, stdout.Bytes())
	return stdout.Bytes(), true, nil
}

// sopsFormat goes by the content. sops goes by the name, and takes values.yaml.enc for a binary file.
func sopsFormat(path string, text []byte) string {
	var fields map[string]json.RawMessage
	isJSON := json.Unmarshal(text, &fields) == nil
	switch extension := filepath.Ext(path); {
	case !isJSON:
		return "yaml"
	case extension != ".json" && len(fields) == 2 && bytes.HasPrefix(fields["data"], []byte(`"ENC[`)): // sops did not know the plain file's name either
		return "binary"
	case extension == ".yaml" || extension == ".yml":
		return "yaml"
	}
	return "json"
}

// registerDecrypted takes for secret each value that the encrypted file does not show.
func registerDecrypted(encrypted, plain []byte) {
	text, _ := usertext.Decode(plain) // its reader reports this error
	after, err := usertext.YAML(text)
	if err != nil { // a parser may quote any line
		redact.Add(string(plain))
	}
	before, _ := usertext.YAML(encrypted) // sops has read it
	shown := scalarsOf(before, nil)
	for _, value := range scalarsOf(after, nil) {
		if !slices.Contains(shown, value) {
			redact.Add(value, fromBase64(value))
		}
	}
}

// scalarsOf appends the values below nodes, without what identifies an object: messages must name it.
func scalarsOf(nodes []*yaml.Node, values []string) []string {
	for _, n := range nodes {
		switch n.Kind {
		case yaml.ScalarNode:
			values = append(values, n.Value)
		case yaml.MappingNode:
			kind, _ := child(n, "kind")
			version, _ := child(n, "apiVersion")
			for field := range slices.Chunk(n.Content, 2) {
				switch key := field[0].Value; {
				case kind == nil || version == nil:
					values = scalarsOf(field[1:], values)
				case key == "metadata":
					if _, annotations := child(field[1], "annotations"); annotations != nil {
						values = scalarsOf([]*yaml.Node{annotations}, values)
					}
				case key != "kind" && key != "apiVersion":
					values = scalarsOf(field[1:], values)
				}
			}
		default:
			values = scalarsOf(n.Content, values)
		}
	}
	return values
}

// fromBase64 returns the text that a value of a Secret's data stands for, or "".
func fromBase64(value string) string {
	text, err := base64.StdEncoding.DecodeString(value)
	if err != nil || !utf8.Valid(text) {
		return ""
	}
	return string(text)
}

// noteEncryptedCopy warns of a file such as secret.yaml.enc in a directory of manifests, unless its plain copy is there.
func (s *Source) noteEncryptedCopy(name string) {
	plain := strings.TrimSuffix(name, filepath.Ext(name))
	if _, err := os.Stat(plain); err == nil || !isManifestName(plain) {
		return
	}
	if data, err := usertext.ManifestLimit.ReadFile(name); err == nil && usertext.RefuseSOPS(name, data) != nil {
		s.doubts = append(s.doubts, inventory.Issue{File: s.Location() + strings.TrimPrefix(name, s.path), Line: 1, Column: 1, Warning: true,
			Message: "this encrypted file is not applied, because of its name", Hint: "let it end with .yaml, as in secret.enc.yaml"})
	}
}
