// Package atrest reads values from etcd as an API server with a given EncryptionConfiguration would.
package atrest

import (
	"bytes"
	"cmp"
	"context"
	"crypto/aes"
	"crypto/cipher"
	"encoding/base64"
	"encoding/json"
	"errors"
	"slices"

	apiserverv1 "k8s.io/apiserver/pkg/apis/apiserver/v1"
	"k8s.io/apiserver/pkg/storage/value"
	aestransformer "k8s.io/apiserver/pkg/storage/value/encrypt/aes"
	"k8s.io/apiserver/pkg/storage/value/encrypt/secretbox"
	"sigs.k8s.io/yaml"
)

const encryptedPrefix = "k8s:enc:"

// Keys are the providers of an EncryptionConfiguration, by resource.
type Keys struct{ entries []entry }

type entry struct {
	resources []string
	providers []provider
}

// provider is one key. identity has no prefix, and a KMS plugin has no transformer.
type provider struct {
	prefix      string
	transformer value.Transformer
}

// errInvalid says no more, because the parsers' errors may quote a key.
var errInvalid = errors.New("it is not a valid EncryptionConfiguration")

// Parse reads an EncryptionConfiguration. An empty one encrypts nothing.
func Parse(document []byte) (Keys, error) {
	var config apiserverv1.EncryptionConfiguration
	if yaml.Unmarshal(document, &config) != nil {
		return Keys{}, errInvalid
	}
	var keys Keys
	for _, resources := range config.Resources {
		e := entry{resources: resources.Resources}
		for _, p := range resources.Providers {
			more, err := providersOf(p)
			if err != nil {
				return Keys{}, errInvalid
			}
			e.providers = append(e.providers, more...)
		}
		keys.entries = append(keys.entries, e)
	}
	return keys, nil
}

func providersOf(p apiserverv1.ProviderConfiguration) ([]provider, error) {
	switch {
	case p.Secretbox != nil:
		return withKeys("secretbox", p.Secretbox.Keys, func(key []byte) (value.Transformer, error) {
			if len(key) != 32 {
				return nil, errInvalid
			}
			return secretbox.NewSecretboxTransformer([32]byte(key)), nil
		})
	case p.AESGCM != nil:
		return withKeys("aesgcm", p.AESGCM.Keys, withAES(aestransformer.NewGCMTransformer))
	case p.AESCBC != nil:
		return withKeys("aescbc", p.AESCBC.Keys, withAES(func(b cipher.Block) (value.Transformer, error) { return aestransformer.NewCBCTransformer(b), nil }))
	case p.KMS != nil && p.KMS.APIVersion == "v2":
		return []provider{{prefix: encryptedPrefix + "kms:v2:" + p.KMS.Name + ":"}}, nil
	case p.KMS != nil:
		return []provider{{prefix: encryptedPrefix + "kms:v1:" + p.KMS.Name + ":"}}, nil
	}
	return []provider{{}}, nil
}

func withAES(mode func(cipher.Block) (value.Transformer, error)) func([]byte) (value.Transformer, error) {
	return func(key []byte) (value.Transformer, error) {
		block, err := aes.NewCipher(key)
		if err != nil {
			return nil, err
		}
		return mode(block)
	}
}

func withKeys(kind string, keys []apiserverv1.Key, open func([]byte) (value.Transformer, error)) (all []provider, _ error) {
	for _, key := range keys {
		secret, err := base64.StdEncoding.DecodeString(key.Secret)
		if err != nil {
			return nil, err
		}
		transformer, err := open(secret)
		if err != nil {
			return nil, err
		}
		all = append(all, provider{encryptedPrefix + kind + ":v1:" + key.Name + ":", transformer})
	}
	return all, nil
}

// of returns the providers of a resource of the core group, such as "secrets".
func (k Keys) of(resource string) (all []provider) {
	for _, e := range k.entries {
		if slices.Contains(e.resources, resource) {
			all = append(all, e.providers...)
		}
	}
	for _, e := range k.entries {
		if all == nil && (slices.Contains(e.resources, "*.") || slices.Contains(e.resources, "*.*")) {
			all = e.providers
		}
	}
	if all == nil {
		return []provider{{}}
	}
	return all
}

// WrittenPrefix starts every value of the resource that an API server with these keys writes.
func (k Keys) WrittenPrefix(resource string) string {
	return cmp.Or(k.of(resource)[0].prefix, string(objectMagic))
}

// Open returns the object that etcd stores under key, and whether an API server could read it.
// Only a KMS plugin can open what it encrypted: if one of that name is configured, the value counts
// as readable, and is returned as it is.
func (k Keys) Open(ctx context.Context, resource, key string, stored []byte) (object []byte, readable bool) {
	for _, p := range k.of(resource) {
		sealed, matches := bytes.CutPrefix(stored, []byte(p.prefix))
		switch {
		case !matches || p.prefix == "" && bytes.HasPrefix(stored, []byte(encryptedPrefix)):
		case p.transformer == nil:
			return stored, true
		default:
			// CBC is not authenticated: one wrong key in 256 yields valid padding.
			if object, _, err := p.transformer.TransformFromStorage(ctx, sealed, value.DefaultContext(key)); err == nil && isObject(object) {
				return object, true
			}
		}
	}
	return stored, false
}

// objectMagic starts an object in protobuf.
var objectMagic = []byte("k8s\x00")

// isObject knows protobuf, and the JSON that --storage-media-type may ask for.
func isObject(data []byte) bool { return bytes.HasPrefix(data, objectMagic) || json.Valid(data) }

// Seal returns what an API server would store under key for an object.
func (k Keys) Seal(ctx context.Context, resource, key string, object []byte) ([]byte, error) {
	p := k.of(resource)[0]
	if p.transformer == nil {
		return append([]byte(p.prefix), object...), nil
	}
	sealed, err := p.transformer.TransformToStorage(ctx, object, value.DefaultContext(key))
	return append([]byte(p.prefix), sealed...), err
}

// Reads reports whether k opens the Secrets that an API server with other's keys writes.
func (k Keys) Reads(ctx context.Context, other Keys) (bool, error) {
	const resource, key = "secrets", "/secrets/trial"
	stored, err := other.Seal(ctx, resource, key, objectMagic)
	_, readable := k.Open(ctx, resource, key, stored)
	return readable, err
}
