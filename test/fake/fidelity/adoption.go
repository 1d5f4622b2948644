package fidelity

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/provision/base/shell"
	_ "github.com/ha-install/ha-install/provision/workflow/adopt" // for its scripts
)

// adoption returns the claims about what adopt reads from a master.
func adoption() []Claim {
	podName := regexp.MustCompile(`(?m)^  name: (\S+)$`)
	return []Claim{
		{"a node tells its kubeadm, its kubelet's flags and its manifests", []string{"sh ... adoption-facts"}, func(ctx context.Context, s *Scene) string {
			out, end := s.query(ctx, "sh", "-c", shell.Text("adopt/facts.sh"), "adoption-facts")
			told := []string{end}
			for line := range strings.Lines(strings.ReplaceAll(out, s.Cluster.Spec.Kubernetes.Version, "VERSION")) {
				fact := strings.TrimSpace(line)
				if key, value, _ := strings.Cut(fact, "="); value != "" && (key == "start" || key == "flags") {
					fact = key
				}
				told = append(told, fact)
			}
			slices.Sort(told)
			return strings.Join(told, " ")
		}, "done flags kubeadm=VERSION manifest=etcd.yaml manifest=kube-apiserver.yaml manifest=kube-controller-manager.yaml manifest=kube-scheduler.yaml start"},
		{"kubeadm renders four static pods, and touches none", []string{"sh ... render"}, func(ctx context.Context, s *Scene) string {
			const manifest = "/etc/kubernetes/manifests/etcd.yaml"
			before := s.read(ctx, manifest)
			out, end := s.query(ctx, "sh", "-c", shell.Text("adopt/render.sh"), "render", s.read(ctx, "/var/lib/ha-install/kubeadm/init.yaml"))
			told := []string{end}
			for _, match := range podName.FindAllStringSubmatch(out, -1) {
				told = append(told, match[1])
			}
			if s.read(ctx, manifest) != before {
				told = append(told, "changed")
			}
			slices.Sort(told)
			return strings.Join(told, " ")
		}, "done etcd kube-apiserver kube-controller-manager kube-scheduler"},
		{"kubeadm renders one phase of a record, or names its release", []string{"sh ... ha-install-render"}, func(ctx context.Context, s *Scene) string {
			var told []string
			for _, phases := range [][]string{nil, {"etcd local"}, {"control-plane all"}} {
				out, end := s.query(ctx, append([]string{"sh", "-c", shell.Text("drift/render.sh"), "ha-install-render", "/var/lib/ha-install/kubeadm/init.yaml"}, phases...)...)
				first, _, _ := strings.Cut(out, ":")
				told = append(told, fmt.Sprint(end, " ", first == "kubernetesVersion", len(podName.FindAllString(out, -1))))
			}
			return strings.Join(told, ", ")
		}, "done true 0, done false 1, done false 3"},
	}
}
