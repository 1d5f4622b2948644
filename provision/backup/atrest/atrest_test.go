package atrest

import (
	"encoding/base64"
	"fmt"
	"strings"
	"testing"
)

func key(kind, name, secret string) string {
	return fmt.Sprintf("{%s: {keys: [{name: %s, secret: %s}]}}", kind, name, base64.StdEncoding.EncodeToString([]byte(strings.Repeat(secret, 32))))
}

func config(t *testing.T, resource string, providers ...string) Keys {
	t.Helper()
	keys, err := Parse(fmt.Appendf(nil, "resources: [{resources: [%q], providers: [%s]}]", resource, strings.Join(providers, ", ")))
	if err != nil {
		t.Fatal(err)
	}
	return keys
}

func TestWhichKeysReadWhichSecrets(t *testing.T) {
	t.Parallel()
	const identity, vault = "{identity: {}}", "{kms: {apiVersion: v2, name: vault}}"
	box := key("secretbox", "key1", "a")
	for name, row := range map[string]struct {
		writer, reader Keys
		want           bool
	}{
		"the same key":                     {config(t, "secrets", box), config(t, "secrets", box, identity), true},
		"another key of the same name":     {config(t, "secrets", box), config(t, "secrets", key("secretbox", "key1", "b"), identity), false},
		"the same key under another name":  {config(t, "secrets", box), config(t, "secrets", key("secretbox", "key2", "a")), false},
		"the old key was kept after a new": {config(t, "secrets", box), config(t, "secrets", key("secretbox", "key1", "b"), identity, box), true},
		"the key is for another resource":  {config(t, "secrets", box), config(t, "configmaps", box), false},
		"the key is for all resources":     {config(t, "secrets", box), config(t, "*.*", box), true},
		"no encryption now":                {config(t, "secrets", box), Keys{}, false},
		"no encryption then":               {Keys{}, config(t, "secrets", box, identity), true},
		"plain Secrets are no longer read": {Keys{}, config(t, "secrets", box), false},
		"aescbc":                           {config(t, "secrets", key("aescbc", "k", "a")), config(t, "secrets", key("aescbc", "k", "a")), true},
		"aescbc with another key":          {config(t, "secrets", key("aescbc", "k", "a")), config(t, "secrets", key("aescbc", "k", "b")), false},
		"aesgcm":                           {config(t, "secrets", key("aesgcm", "k", "a")), config(t, "secrets", key("aesgcm", "k", "a")), true},
		"aesgcm with another key":          {config(t, "secrets", key("aesgcm", "k", "a")), config(t, "secrets", key("aesgcm", "k", "b")), false},
		"the same KMS plugin":              {config(t, "secrets", vault), config(t, "secrets", vault), true},
		"the KMS plugin is gone":           {config(t, "secrets", vault), config(t, "secrets", box, identity), false},
	} {
		if got, err := row.reader.Reads(t.Context(), row.writer); got != row.want || err != nil {
			t.Errorf("%s: %t, %v", name, got, err)
		}
	}
}

func TestErrorsQuoteNoKey(t *testing.T) {
	t.Parallel()
	for _, document := range []string{"resources: hush", "resources: [{providers: [{secretbox: {keys: [{secret: hush}]}}]}]"} {
		if _, err := Parse([]byte(document)); err == nil || strings.Contains(err.Error(), "hush") {
			t.Errorf("%s: %v", document, err)
		}
	}
}
