// Package volume runs a StatefulSet on the lab whose volume can be attached to only one Node at a time.
//
// The kubelet and the controller that attaches and detaches are the real ones. The storage is a stand-in that holds no
// data and answers at once, so a real one adds its own time.
package volume

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/kubernetes"

	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/test/lab"
)

const (
	driverName = "disks.lab.example"
	program    = "/usr/local/bin/lab-disks"
	attachPoll = 500 * time.Millisecond
)

// StartDriver runs the driver on these nodes until their next boot.
func StartDriver(ctx context.Context, l *lab.Lab, nodes ...string) error {
	built := filepath.Join(l.Dir, filepath.Base(program))
	build := exec.CommandContext(ctx, "env", "CGO_ENABLED=0", "go", "build", "-C", l.Root, "-ldflags=-s", "-o", built, "./test/lab/volume/driver")
	if out, err := build.CombinedOutput(); err != nil {
		return fmt.Errorf("building the driver: %w\n%s", err, out)
	}
	content, err := os.ReadFile(built)
	if err != nil {
		return err
	}
	for _, node := range nodes {
		if err := l.Send(ctx, node, program, bytes.NewReader(content)); err != nil {
			return err
		}
		if _, err := l.Exec(ctx, node, "sh", "-c", `chmod 755 "$0" && systemd-run "$0" "$@"`, program, driverName, node); err != nil {
			return err
		}
	}
	return nil
}

// Attach confirms each attachment that the controller asks for, until ctx ends.
func Attach(ctx context.Context, client kubernetes.Interface) {
	attachments := client.StorageV1().VolumeAttachments()
	wait.UntilWithContext(ctx, func(ctx context.Context) {
		list, err := attachments.List(ctx, metav1.ListOptions{})
		if err != nil {
			return
		}
		for _, a := range list.Items {
			if a.Spec.Attacher == driverName && !a.Status.Attached {
				a.Status.Attached = true
				_, _ = attachments.UpdateStatus(ctx, &a, metav1.UpdateOptions{}) // the next round tries again
			}
		}
	}, attachPoll)
}

// Deploy creates a workload as a StatefulSet with such a volume. Its pod starts only while Attach runs.
func Deploy(ctx context.Context, client kubernetes.Interface, w kube.Workload) error {
	create, named := metav1.CreateOptions{}, metav1.ObjectMeta{Name: w.Name}
	size := corev1.ResourceList{corev1.ResourceStorage: resource.MustParse("1Gi")}
	oneNode := []corev1.PersistentVolumeAccessMode{corev1.ReadWriteOnce}
	driver := &storagev1.CSIDriver{ObjectMeta: metav1.ObjectMeta{Name: driverName}, Spec: storagev1.CSIDriverSpec{AttachRequired: new(true)}}
	disk := &corev1.PersistentVolume{ObjectMeta: named, Spec: corev1.PersistentVolumeSpec{
		Capacity: size, AccessModes: oneNode,
		PersistentVolumeSource: corev1.PersistentVolumeSource{CSI: &corev1.CSIPersistentVolumeSource{Driver: driverName, VolumeHandle: w.Name}},
	}}
	claim := &corev1.PersistentVolumeClaim{ObjectMeta: named, Spec: corev1.PersistentVolumeClaimSpec{
		VolumeName: w.Name, StorageClassName: new(""), AccessModes: oneNode, Resources: corev1.VolumeResourceRequirements{Requests: size},
	}}
	_, driverErr := client.StorageV1().CSIDrivers().Create(ctx, driver, create)
	_, diskErr := client.CoreV1().PersistentVolumes().Create(ctx, disk, create)
	_, claimErr := client.CoreV1().PersistentVolumeClaims(w.Namespace).Create(ctx, claim, create)
	_, setErr := client.AppsV1().StatefulSets(w.Namespace).Create(ctx, withClaim(w.StatefulSet(), w.Name), create)
	return errors.Join(driverErr, diskErr, claimErr, setErr)
}

func withClaim(set *appsv1.StatefulSet, claim string) *appsv1.StatefulSet {
	pod := &set.Spec.Template.Spec
	source := corev1.VolumeSource{PersistentVolumeClaim: &corev1.PersistentVolumeClaimVolumeSource{ClaimName: claim}}
	pod.Volumes = append(pod.Volumes, corev1.Volume{Name: "data", VolumeSource: source})
	pod.Containers[0].VolumeMounts = append(pod.Containers[0].VolumeMounts, corev1.VolumeMount{Name: "data", MountPath: "/data"})
	return set
}
