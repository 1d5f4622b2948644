package kube

import (
	"context"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/util/retry"
)

// notes is the ConfigMap in kube-system that records what we have verified.
const notes = "ha-install"

// NoteDataPath is the key for the set of nodes whose data path was verified.
const NoteDataPath = "data-path"

// Noted reads a note, "" when there is none.
func (c *Client) Noted(ctx context.Context, key string) (string, error) {
	cm, err := c.CoreV1().ConfigMaps(metav1.NamespaceSystem).Get(ctx, notes, metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		return "", nil
	}
	if err != nil {
		return "", err
	}
	return cm.Data[key], nil
}

// Note writes a note.
func (c *Client) Note(ctx context.Context, key, value string) error {
	maps := c.CoreV1().ConfigMaps(metav1.NamespaceSystem)
	return retry.RetryOnConflict(retry.DefaultRetry, func() error {
		cm, err := maps.Get(ctx, notes, metav1.GetOptions{})
		if apierrors.IsNotFound(err) {
			_, err = maps.Create(ctx, &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Name: notes}, Data: map[string]string{key: value}}, metav1.CreateOptions{})
			return err
		}
		if err != nil {
			return err
		}
		if cm.Data == nil {
			cm.Data = map[string]string{}
		}
		cm.Data[key] = value
		_, err = maps.Update(ctx, cm, metav1.UpdateOptions{})
		return err
	})
}
