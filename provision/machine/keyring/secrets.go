package keyring

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	apiserverv1 "k8s.io/apiserver/pkg/apis/apiserver/v1"
	"sigs.k8s.io/yaml"

	"github.com/ha-install/ha-install/provision/kube/pki"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/templates"
)

// Secrets are the keys that encrypt Secrets in etcd.
var Secrets = Kind{
	Read: func(ctx context.Context, h FileReader) (Ring, error) {
		document, err := h.ReadFile(ctx, templates.EncryptionConfigPath)
		if err != nil {
			return Ring{}, err
		}
		return ParseSecrets(document)
	},
	Files: func(r Ring) []templates.File { return []templates.File{templates.EncryptionFile(r.EncryptionConfig())} },
	New: func(Key) (Key, error) {
		secret, err := pki.NewEncryptionKey()
		encoded := base64.StdEncoding.EncodeToString(secret[:])
		return Key{ID: fingerprint(encoded), accepts: encoded}, err
	},
}

// fingerprint names every key but that of the install, which is "key1".
func fingerprint(secret string) string { return fmt.Sprintf("key-%.6x", sha256.Sum256([]byte(secret))) }

// StoredPrefix starts every value in etcd that the key has encrypted.
func (k Key) StoredPrefix() string { return "k8s:enc:secretbox:v1:" + k.ID + ":" }

// ErrForeign is the error for an EncryptionConfiguration that a Ring cannot describe.
var ErrForeign = errors.New("it is not as ha-install writes it")

const (
	nextMark = " # next"
	identity = "  - identity: {}\n"
)

// plainName needs no quotes in YAML.
var plainName = regexp.MustCompile(`^key[\w.-]*$`)

// ParseSecrets reads an EncryptionConfiguration that encrypts only Secrets, and only with secretbox.
func ParseSecrets(document []byte) (r Ring, _ error) {
	foreign := func(why string) (Ring, error) { return Ring{}, fmt.Errorf("%w: %s", ErrForeign, why) }
	var config apiserverv1.EncryptionConfiguration
	switch {
	case yaml.UnmarshalStrict(document, &config) != nil: // the parser's message may quote a key
		return foreign("it is not a valid EncryptionConfiguration")
	case len(config.Resources) != 1 || !slices.Equal(config.Resources[0].Resources, []string{"secrets"}):
		return foreign("it does not cover exactly the resource secrets")
	}
	for _, p := range config.Resources[0].Providers {
		switch {
		case p.Identity != nil && r.Current.ID != "":
			r.frame = identity
			continue
		case p.KMS != nil:
			return foreign("it uses a KMS plugin")
		case p.Secretbox == nil:
			return foreign("it uses another provider than secretbox")
		}
		for _, stored := range p.Secretbox.Keys {
			secret, err := base64.StdEncoding.Strict().DecodeString(stored.Secret)
			if err != nil || !plainName.MatchString(stored.Name) || r.Names(stored.Name) {
				return foreign("its keys are not in base64, or lack distinct names that start with \"key\"")
			}
			r.add(Key{ID: stored.Name, accepts: base64.StdEncoding.EncodeToString(secret)}, bytes.Contains(document, []byte(" "+stored.Name+nextMark)))
		}
	}
	if r.Current.ID == "" {
		return foreign("it has no key")
	}
	return r, nil
}

// add takes the keys in the file's order, in which the first one encrypts.
func (r *Ring) add(k Key, next bool) {
	r.rotated = r.rotated || k.ID == fingerprint(k.accepts)
	switch {
	case r.Current.ID == "":
		r.Current = k
	case next && !r.HasNext():
		r.Next = k
	default:
		r.Former = append(r.Former, k)
	}
}

// EncryptionConfig returns a ring of Secrets as its file.
func (r Ring) EncryptionConfig() []byte {
	text := []byte(`apiVersion: apiserver.config.k8s.io/v1
kind: EncryptionConfiguration
resources:
- resources: [secrets]
  providers:
  - secretbox:
      keys:
`)
	write := func(k Key, mark string) {
		text = fmt.Appendf(text, "      - name: %s%s\n        secret: %s\n", k.ID, mark, k.accepts)
	}
	write(r.Current, "")
	if r.HasNext() {
		write(r.Next, nextMark)
	}
	for _, k := range r.Former {
		write(k, "")
	}
	return append(text, r.frame...)
}

// RetiredPath is where a master keeps the keys that only older backups need. No API server reads it.
const RetiredPath = layout.PreUpgradeRoot + "/encryption-keys.yaml"

// ErrDamaged means that the file at RetiredPath was read, but not understood.
var ErrDamaged = errors.New("is damaged")

// Retired returns the keys in a master's RetiredPath, if it has that file.
func Retired(ctx context.Context, h FileReader) ([]Key, error) {
	document, err := system.ReadOptional(ctx, h, RetiredPath)
	if document == nil {
		return nil, err
	}
	r, err := ParseSecrets(document)
	if err != nil {
		return nil, fmt.Errorf("%s %w: %w\nrun: copy that file from another master, or move it away", RetiredPath, ErrDamaged, err)
	}
	return r.Keys(), nil
}

// RetiredFile returns the file for one key or more. They may repeat.
func RetiredFile(keys []Key) templates.File {
	keys = slices.SortedStableFunc(slices.Values(keys), func(a, b Key) int { return strings.Compare(a.ID, b.ID) })
	return templates.File{Path: RetiredPath, Mode: 0o600, Secret: true, Content: Ring{Current: keys[0]}.WithFormer(keys...).EncryptionConfig()}
}
