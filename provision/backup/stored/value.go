package stored

import (
	"bytes"
	"encoding/json"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
)

// protobufMagic begins a built-in object. Custom resources are JSON.
var protobufMagic = []byte("k8s\x00")

// unwrap returns the envelope of a built-in object.
func unwrap(value []byte) (envelope runtime.Unknown, ok bool) {
	data, ok := bytes.CutPrefix(value, protobufMagic)
	ok = ok && envelope.Unmarshal(data) == nil
	return envelope, ok
}

// Metadata returns the type and the metadata of a stored object. It reports false for a value that is encrypted.
func Metadata(value []byte) (m metav1.PartialObjectMetadata, ok bool) {
	envelope, wrapped := unwrap(value)
	if !wrapped {
		err := json.Unmarshal(value, &m)
		return m, err == nil
	}
	err := m.Unmarshal(envelope.Raw) // the metadata is the first field of every kind
	m.APIVersion, m.Kind = envelope.APIVersion, envelope.Kind
	return m, err == nil
}

// deletionBegan returns when somebody asked to delete an object that still exists, or the zero time.
func deletionBegan(m metav1.PartialObjectMetadata) time.Time {
	if m.DeletionTimestamp == nil {
		return time.Time{}
	}
	began := m.DeletionTimestamp.UTC()
	if grace := m.DeletionGracePeriodSeconds; grace != nil { // the timestamp is the end of that period
		began = began.Add(-time.Duration(*grace) * time.Second)
	}
	return began
}

// renewal returns when a Lease was renewed, or the zero time.
func renewal(value []byte) time.Time {
	var lease coordinationv1.Lease
	envelope, ok := unwrap(value)
	if !ok || lease.Unmarshal(envelope.Raw) != nil || lease.Spec.RenewTime == nil {
		return time.Time{}
	}
	return lease.Spec.RenewTime.UTC()
}
