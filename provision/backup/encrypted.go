package backup

import "regexp"

// encryptedValue matches what an API server puts before a value that it has encrypted: the provider,
// its version, and the name of the key or of the KMS plugin.
var encryptedValue = regexp.MustCompile(`^k8s:enc:\w+:v\d:([!-9;-~]{1,100}):`)

// EncryptionKeyOf returns the name of the key that has encrypted a value in etcd, or "" if none has.
func EncryptionKeyOf(stored []byte) string {
	if found := encryptedValue.FindSubmatch(stored[:min(len(stored), 128)]); found != nil {
		return string(found[1])
	}
	return ""
}
