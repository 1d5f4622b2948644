package safeguard

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	apiserverv1 "k8s.io/apiserver/pkg/apis/apiserver/v1"
	"sigs.k8s.io/yaml"

	"github.com/ha-install/ha-install/provision/remote/host"
)

// compareEncryptionFiles says why the wanted encryption file of a master cannot replace the one in
// use. It returns "" if it can, and reads nothing unless the inventory names another file.
func compareEncryptionFiles(ctx context.Context, h host.Reader, running, wanted apiServer) (why string, err error) {
	if running.flags[encryptionFlag] == "" || wanted.flags[encryptionFlag] == "" {
		return "", nil
	}
	from := running.hostPath(running.flags[encryptionFlag])
	to := cmp.Or(wanted.hostPath(wanted.flags[encryptionFlag]), running.hostPath(wanted.flags[encryptionFlag]))
	if from == to || from == "" && running.flags[encryptionFlag] == wanted.flags[encryptionFlag] {
		return "", nil
	}
	if from == "" || to == "" {
		return "the encryption file is on no volume of the host, so its keys cannot be compared", nil
	}
	var configs [2]apiserverv1.EncryptionConfiguration
	for i, file := range []string{from, to} {
		text, err := h.ReadFile(ctx, file)
		switch {
		case errors.Is(err, fs.ErrNotExist):
			return "the encryption file " + file + " does not exist", nil
		case err != nil:
			return "", err
		case yaml.Unmarshal(text, &configs[i]) != nil: // the parser's message may quote a key
			return "the encryption file " + file + " is not an EncryptionConfiguration", nil
		}
	}
	if why = weakened(configs[0], configs[1]); why != "" {
		why = fmt.Sprintf("%s would replace %s, but %s", to, from, why)
	}
	return why, nil
}

// key is one way to read stored data. Its secret is only compared, never printed.
type key struct{ provider, name, secret string }

var plain = key{provider: "identity"}

// weakened says how wanted would leave data of running unreadable or unencrypted, or returns "".
func weakened(running, wanted apiserverv1.EncryptionConfiguration) string {
	for _, entry := range running.Resources {
		for _, resource := range entry.Resources {
			had, has := keysFor(running, resource), keysFor(wanted, resource)
			if had[0] != plain && has[0] == plain {
				return "it does not encrypt " + resource
			}
			for i, k := range had {
				switch {
				case slices.Contains(has, k):
				case k != plain:
					return fmt.Sprintf("it lacks the %s key %q, with which %s are encrypted", k.provider, k.name, resource)
				case i == 0:
					return "it lacks the provider identity, and " + resource + " are stored unencrypted"
				}
			}
		}
	}
	return ""
}

// keysFor returns the keys of the first entry that covers a resource, the one that writes first.
// There is always one.
func keysFor(config apiserverv1.EncryptionConfiguration, resource string) (keys []key) {
	_, group, _ := strings.Cut(resource, ".")
	i := slices.IndexFunc(config.Resources, func(r apiserverv1.ResourceConfiguration) bool {
		return slices.ContainsFunc(r.Resources, func(name string) bool { return name == resource || name == "*."+group || name == "*.*" })
	})
	if i >= 0 {
		for _, p := range config.Resources[i].Providers {
			keys = append(keys, keysOf(p)...)
		}
	}
	if len(keys) == 0 {
		return []key{plain}
	}
	return keys
}

func keysOf(p apiserverv1.ProviderConfiguration) (keys []key) {
	add := func(provider string, list []apiserverv1.Key) {
		for _, k := range list {
			keys = append(keys, key{provider, k.Name, k.Secret})
		}
	}
	switch {
	case p.AESGCM != nil:
		add("aesgcm", p.AESGCM.Keys)
	case p.AESCBC != nil:
		add("aescbc", p.AESCBC.Keys)
	case p.Secretbox != nil:
		add("secretbox", p.Secretbox.Keys)
	case p.KMS != nil:
		keys = append(keys, key{provider: "kms", name: p.KMS.Name})
	case p.Identity != nil:
		keys = append(keys, plain)
	}
	return keys
}
