package kube

import (
	"context"
	"fmt"
	"maps"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/util/retry"
)

// ConfigMapEdit is a change to the data or the annotations of one.
type ConfigMapEdit struct {
	Namespace, Name string
	Optional        bool // a missing one needs no change
	Edit            func(*corev1.ConfigMap) error
}

// EditKey returns the Edit for one value. edit returns the new value, or nil to keep it.
func EditKey(key string, edit func([]byte) ([]byte, error)) func(*corev1.ConfigMap) error {
	return func(cm *corev1.ConfigMap) error {
		content, err := edit([]byte(cm.Data[key]))
		if len(content) > 0 {
			cm.Data[key] = string(content)
		}
		return err
	}
}

func (m ConfigMapEdit) String() string { return "ConfigMap " + m.Namespace + "/" + m.Name }

// Pending returns what ConfigMaps would write, or nil.
func (m ConfigMapEdit) Pending(ctx context.Context, client kubernetes.Interface) (*corev1.ConfigMap, error) {
	was, err := client.CoreV1().ConfigMaps(m.Namespace).Get(ctx, m.Name, metav1.GetOptions{})
	if m.Optional && apierrors.IsNotFound(err) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	cm := was.DeepCopy()
	if err := m.Edit(cm); err != nil {
		return nil, fmt.Errorf("%s: %w", m, err)
	}
	if maps.Equal(cm.Data, was.Data) && maps.Equal(cm.Annotations, was.Annotations) {
		return nil, nil
	}
	return cm, nil
}

// EditConfigMaps makes the changes in their order, and stops at the first that fails.
func EditConfigMaps(ctx context.Context, client kubernetes.Interface, all ...ConfigMapEdit) error {
	for _, m := range all {
		err := retry.RetryOnConflict(retry.DefaultRetry, func() error {
			cm, err := m.Pending(ctx, client)
			if cm != nil {
				_, err = client.CoreV1().ConfigMaps(m.Namespace).Update(ctx, cm, metav1.UpdateOptions{})
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}
