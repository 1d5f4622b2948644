package kube

import (
	"bytes"
	"errors"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/ha-install/ha-install/inventory/usertext"
)

// DecodeFile is Decode for a file that a user wrote. The warnings are about
// what kubectl also accepts, but reads differently from how it looks.
func DecodeFile(data []byte) (objects []*unstructured.Unstructured, warnings []*usertext.Fault, err error) {
	text, err := usertext.Decode(data)
	if err != nil {
		return nil, nil, err
	}
	// A List is one document, and parsing a huge one takes gigabytes. So the objects are first estimated, with a wide margin.
	if bytes.Count(text, []byte("metadata")) > 10*usertext.MaxObjects {
		return nil, nil, usertext.ErrTooManyObjects
	}
	docs, syntax := usertext.YAML(text)
	if errors.Is(syntax, usertext.ErrTooLarge) {
		return nil, nil, syntax
	}
	// The Kubernetes decoder decides what is valid. Ours adds the cause and the line number.
	objects, err = Decode(text)
	keys, warnings := docs.Pasted()
	fault, broken := errors.AsType[*usertext.Fault](syntax)
	if broken && !bytes.HasPrefix(bytes.TrimSpace(text), []byte("{")) { // a stream of JSON objects is not YAML
		if err != nil {
			return nil, nil, fault
		}
		warnings = append(warnings, fault)
	}
	switch {
	case len(keys) > 0:
		return nil, nil, keys[0]
	case err != nil && len(warnings) > 0:
		return nil, nil, errors.New(err.Error() + "; " + warnings[0].Error())
	}
	if joined := docs.Joined(); joined != nil {
		warnings = append(warnings, joined)
	}
	for _, o := range objects {
		forgetOrigin(o)
	}
	return objects, warnings, err
}

// forgetOrigin removes what kubectl get adds to an object. The API server would reject another object's UID or
// version, and the garbage collector would delete an object whose owner has another UID.
func forgetOrigin(o *unstructured.Unstructured) {
	if o.GetUID() == "" && o.GetResourceVersion() == "" {
		return
	}
	delete(o.Object, "status")
	for _, field := range []string{"uid", "resourceVersion", "generation", "creationTimestamp", "managedFields", "ownerReferences", "selfLink"} {
		unstructured.RemoveNestedField(o.Object, "metadata", field)
	}
}
