//go:build e2e

package settings

import (
	"errors"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"
)

// serves starts a program and proves that it does its job.
func (n *node) serves(t *testing.T, of program) error {
	p, admin := n.start(t, of), n.client(t, "super-admin")
	if err := p.ready(); err != nil {
		return err
	}
	switch of.name {
	case apiServer.name:
		_, asKubelet := n.client(t, "kubelet").CoreV1().Services("").List(t.Context(), metav1.ListOptions{})
		proxy := &corev1.PodTemplate{ObjectMeta: metav1.ObjectMeta{GenerateName: "proxy-"}}
		proxy.Template.Spec.Containers = []corev1.Container{{Name: "proxy", Image: "proxy", SecurityContext: &corev1.SecurityContext{Privileged: ptr.To(true)}}}
		_, write := admin.CoreV1().PodTemplates("kube-system").Create(t.Context(), proxy, metav1.CreateOptions{})
		return errors.Join(asKubelet, write)
	case controllerManager.name:
		return p.await(func() error {
			_, err := admin.CoreV1().ServiceAccounts("default").Get(t.Context(), "default", metav1.GetOptions{})
			return err
		})
	case scheduler.name:
		return p.await(func() error {
			_, err := admin.CoordinationV1().Leases("kube-system").Get(t.Context(), of.name, metav1.GetOptions{})
			return err
		})
	}
	return nil
}

func TestAcceptedSettingsWork(t *testing.T) {
	rows := working[:1]
	if *long {
		rows = working
	}
	eachRelease(t, func(t *testing.T, n *node) {
		for _, row := range rows {
			t.Run(row.name, func(t *testing.T) {
				n.configure(t, row.setup)
				for _, p := range []program{etcd, apiServer, controllerManager, scheduler} {
					must(t, n.serves(t, p))
				}
				must(t, n.kubelet(t))
			})
		}
	})
}

func TestRefusedSettingsFail(t *testing.T) {
	rows := broken[:3]
	if *long {
		rows = broken
	}
	eachRelease(t, func(t *testing.T, n *node) {
		try := func(of func(setup) string, run func(*testing.T) error) {
			for _, row := range rows {
				row = row.in(n.release)
				if of(row.setup) == "" || row.real == "" {
					continue
				}
				t.Run(row.String(), func(t *testing.T) {
					n.configure(t, row.setup)
					if err := run(t); err == nil || !strings.Contains(err.Error(), row.real) {
						t.Errorf("want a failure with %q, got %v", row.real, err)
					}
				})
			}
			n.configure(t, setup{})
		}
		try(func(s setup) string { return s.kubelet }, n.kubelet)
		try(func(s setup) string { return s.etcd }, func(t *testing.T) error { return n.serves(t, etcd) })
		must(t, n.serves(t, etcd))
		try(func(s setup) string { return s.api + s.volumes }, func(t *testing.T) error { return n.serves(t, apiServer) })
		if *long {
			must(t, n.serves(t, apiServer))
			try(func(s setup) string { return s.manager }, func(t *testing.T) error { return n.serves(t, controllerManager) })
			try(func(s setup) string { return s.scheduler }, func(t *testing.T) error { return n.serves(t, scheduler) })
		}
	})
}
