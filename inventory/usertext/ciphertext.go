package usertext

import (
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"
)

var (
	sopsValue = regexp.MustCompile(`\AENC\[AES256_GCM,[^\]]*\]\z`)
	sopsLine  = regexp.MustCompile(`(?m)^[^#;\n]*?ENC\[AES256_GCM,`)
)

const vaultHeader = "$ANSIBLE_VAULT;"

func sopsLeftover(line, column int) *Fault {
	return &Fault{line, column, "a value is encrypted with SOPS, but the section sops with its key is missing",
		"write the plain value, or let sops encrypt the whole file"}
}

func inVault(line, column int) *Fault {
	return &Fault{line, column, "the text is encrypted with Ansible Vault", "decrypt it with ansible-vault"}
}

// ciphertextIn finds what would pass for a password or a key in a file of lines.
func ciphertextIn(text []byte) error {
	if strings.HasPrefix(strings.TrimSpace(string(text)), vaultHeader) {
		return inVault(1, 1)
	}
	if at := sopsLine.FindIndex(text); at != nil {
		return sopsLeftover(faultAt(text, at[1], "", "").Line, 1)
	}
	return nil
}

// Ciphertext returns the first value that is still encrypted, or nil. It passes over a mapping that has
// its own section sops, which an operator in the cluster decrypts.
func (d Documents) Ciphertext() *Fault {
	for _, n := range d {
		if found := ciphertextBelow(n); found != nil {
			return found
		}
	}
	return nil
}

func ciphertextBelow(n *yaml.Node) *Fault {
	switch text := strings.TrimSpace(n.Value); {
	case sopsValue.MatchString(text):
		return sopsLeftover(n.Line, n.Column)
	case strings.HasPrefix(text, vaultHeader):
		return inVault(n.Line, n.Column)
	}
	for i := 0; n.Kind == yaml.MappingNode && i < len(n.Content); i += 2 {
		if n.Content[i].Value == "sops" && hasChecksum(n.Content[i+1]) {
			return nil
		}
	}
	return Documents(n.Content).Ciphertext()
}

func hasChecksum(section *yaml.Node) bool {
	return slices.ContainsFunc(section.Content, func(n *yaml.Node) bool { return n.Value == "mac" })
}
