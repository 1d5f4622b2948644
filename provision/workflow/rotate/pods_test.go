package rotate

import (
	"slices"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ha-install/ha-install/provision/kube/pki"
	"github.com/ha-install/ha-install/test/helper/casets"
)

func someRotation(t *testing.T) (cas *pki.Rotation, foreign []byte) {
	t.Helper()
	sets, err := casets.Pair()
	if err == nil {
		cas, err = pki.NewRotation(sets[0], nil, time.Now())
	}
	if err != nil {
		t.Fatal(err)
	}
	return cas, sets[1].CAPEM()
}

func TestWhichPodsPredateTheRotation(t *testing.T) {
	cas, _ := someRotation(t)
	published := metav1.Unix(1000, 0)
	bundle := func(namespace string, ca []byte) corev1.ConfigMap {
		return corev1.ConfigMap{
			ObjectMeta: metav1.ObjectMeta{Namespace: namespace, ManagedFields: []metav1.ManagedFieldsEntry{{Time: &published}}},
			Data:       map[string]string{rootCAKey: string(ca)},
		}
	}
	bundles := []corev1.ConfigMap{bundle("behind", cas.OldCAPEM()), bundle("shop", cas.Trust())}
	root := &corev1.ConfigMapProjection{LocalObjectReference: corev1.LocalObjectReference{Name: rootCAConfigMap}}
	token := corev1.VolumeSource{Projected: &corev1.ProjectedVolumeSource{Sources: []corev1.VolumeProjection{{}, {ConfigMap: root}}}}
	for _, row := range []struct {
		name, namespace string
		created         int64
		volume          corev1.VolumeSource
		phase           corev1.PodPhase
		want            bool
	}{
		{"created before", "shop", 999, token, corev1.PodRunning, true},
		{"created in the same second", "shop", 1000, token, corev1.PodRunning, false},
		{"created later, where the new CA has not arrived", "behind", 1001, token, corev1.PodRunning, true},
		{"it has no token", "shop", 999, corev1.VolumeSource{}, corev1.PodRunning, false},
		{"it has ended", "shop", 999, token, corev1.PodSucceeded, false},
	} {
		pod := corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: row.namespace, CreationTimestamp: metav1.Unix(row.created, 0)}}
		pod.Spec.Volumes, pod.Status.Phase = []corev1.Volume{{VolumeSource: row.volume}}, row.phase
		if got := predates(cas, pod, bundles); got != row.want {
			t.Errorf("%s: %t", row.name, got)
		}
	}
}

func TestOtherCAsInABundleStay(t *testing.T) {
	cas, foreign := someRotation(t)
	during, _ := trustIn(cas, slices.Concat(cas.OldCAPEM(), foreign))
	if _, again := trustIn(cas, during); again || string(during) != string(slices.Concat(cas.OldCAPEM(), cas.Next.CAPEM(), foreign)) {
		t.Errorf("during the rotation; changed again: %t\n%s", again, during)
	}
	cas.Finishing = true
	if after, _ := trustIn(cas, during); string(after) != string(slices.Concat(cas.Next.CAPEM(), foreign)) {
		t.Errorf("after it:\n%s", after)
	}
}
