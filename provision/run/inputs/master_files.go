package inputs

import (
	"bytes"
	"fmt"
	"strings"

	"sigs.k8s.io/yaml"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/inventory/redact"
	"github.com/ha-install/ha-install/inventory/usertext"
	"github.com/ha-install/ha-install/provision/machine/masterfiles"
	"github.com/ha-install/ha-install/provision/run/session"
)

// MasterFile reads a file of spec.masterFiles from this machine.
func MasterFile(s *session.Session, f inventory.MasterFile) ([]byte, error) {
	source := s.Path(f.Source)
	content, err := usertext.ReadFile(source, usertext.Decode)
	if err == nil && len(bytes.TrimSpace(content)) == 0 {
		err = fmt.Errorf("%s is empty", source)
	}
	HideSecretsOf(content)
	return content, err
}

// shortestSecret tells a token or a line of a key from a word.
const shortestSecret = 16

// HideSecretsOf keeps a file's passwords, tokens and keys out of the output. A component that rejects the file may quote it.
func HideSecretsOf(content []byte) {
	var document map[string]any
	if yaml.Unmarshal(content, &document) == nil {
		redact.AddFields(document)
		return
	}
	for line := range strings.Lines(string(content)) { // YAML with a mistake, a table of tokens, or a key
		var field map[string]any
		first, _, _ := strings.Cut(strings.TrimSpace(line), ",")
		if yaml.Unmarshal([]byte(strings.TrimLeft(line, " \t-")), &field) == nil {
			redact.AddFields(field)
		} else if len(first) >= shortestSecret && !strings.Contains(first, " ") {
			redact.Add(first)
		}
	}
}

func (f *fileCheck) masterFiles() {
	size := 0
	for i, file := range f.session.Cluster.Spec.MasterFiles {
		if file.Source == "" { // the inventory reports that
			continue
		}
		content, err := MasterFile(f.session, file)
		if size += len(content); err == nil && size > masterfiles.MaxBytes {
			size -= len(content)
			err = fmt.Errorf("with %s, the masters' files exceed %d MiB", file.Source, masterfiles.MaxBytes>>20)
		}
		if err != nil {
			f.add(fmt.Sprintf("spec.masterFiles[%d].source", i), err, "want a text file; a relative path starts at the inventory's directory")
		}
	}
}
