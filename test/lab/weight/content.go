// Package weight gives the lab a full cluster: a large database, many objects, and slow links between
// the masters. The suites and the benchmark share it. Package slowline is the operator's line.
package weight

import (
	"bytes"
	"crypto/rand"
	"fmt"
	"iter"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/serializer/protobuf"
	"k8s.io/apimachinery/pkg/util/uuid"
	"k8s.io/client-go/kubernetes/scheme"
)

// The objects of a full cluster. They take about 100 MB. Values that the API servers never read make up the
// rest of the database, because three API servers with gigabytes of objects would not fit into the machine.
const (
	Namespaces = 1_000
	ConfigMaps = 50_000
	Pods       = 10_000
)

// Compressed is the share of a filled database that is left after compression, as of a real one.
const Compressed = 0.2

// Label marks the objects.
const Label = "ha-install.io/weight"

const configMapBytes = 1 << 10

// Namespace returns the name of the nth namespace, from 0. All have equally many ConfigMaps and pods.
func Namespace(n int) string { return fmt.Sprintf("weight-%04d", n) }

// content returns that many bytes, of which the share Compressed is random.
func content(size int) []byte {
	const text = `{"apiVersion":"v1","kind":"Pod","metadata":{"labels":{"app":"shop"}}},`
	data := bytes.Repeat([]byte(text), size/len(text)+1)[:size]
	_, _ = rand.Read(data[:int(Compressed*float64(size))]) // it never fails
	return data
}

// objects yields each object with its key in etcd. A namespace comes before its objects.
func objects() iter.Seq2[string, runtime.Object] {
	return func(yield func(string, runtime.Object) bool) {
		for n := range Namespaces {
			if !yield("/registry/namespaces/"+Namespace(n), namespace(Namespace(n))) {
				return
			}
		}
		for n := range ConfigMaps {
			o := &corev1.ConfigMap{
				ObjectMeta: meta(Namespace(n%Namespaces), fmt.Sprint("settings-", n/Namespaces)),
				BinaryData: map[string][]byte{"content": content(configMapBytes)},
			}
			if !yield("/registry/configmaps/"+o.Namespace+"/"+o.Name, o) {
				return
			}
		}
		for n := range Pods {
			if !yield(podKey(n), pendingPod(Namespace(n%Namespaces), podName(n))) {
				return
			}
		}
	}
}

func podName(n int) string { return fmt.Sprint("waiting-", n/Namespaces) }

func podKey(n int) string { return "/registry/pods/" + Namespace(n%Namespaces) + "/" + podName(n) }

func meta(namespace, name string) metav1.ObjectMeta {
	return metav1.ObjectMeta{Namespace: namespace, Name: name, UID: uuid.NewUUID(), CreationTimestamp: metav1.Now(), Labels: map[string]string{Label: "true"}}
}

func namespace(name string) *corev1.Namespace {
	return &corev1.Namespace{
		ObjectMeta: meta("", name),
		Spec:       corev1.NamespaceSpec{Finalizers: []corev1.FinalizerName{corev1.FinalizerKubernetes}},
		Status:     corev1.NamespaceStatus{Phase: corev1.NamespaceActive},
	}
}

// pendingPod has a scheduling gate, so the scheduler spends no time on it.
func pendingPod(namespace, name string) *corev1.Pod {
	return &corev1.Pod{
		ObjectMeta: meta(namespace, name),
		Spec: corev1.PodSpec{
			SchedulingGates: []corev1.PodSchedulingGate{{Name: Label}},
			Containers:      []corev1.Container{{Name: "main", Image: "localhost/never-pulled:1"}},
		},
		Status: corev1.PodStatus{Phase: corev1.PodPending, QOSClass: corev1.PodQOSBestEffort, Conditions: []corev1.PodCondition{
			{Type: corev1.PodScheduled, Status: corev1.ConditionFalse, Reason: corev1.PodReasonSchedulingGated},
		}},
	}
}

// storage encodes an object as an API server stores it.
var storage = scheme.Codecs.WithoutConversion().EncoderForVersion(protobuf.NewSerializer(scheme.Scheme, scheme.Scheme), corev1.SchemeGroupVersion)
