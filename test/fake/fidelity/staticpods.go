package fidelity

import (
	"context"
	"encoding/base64"
	"path"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/provision/base/shell"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
)

// staticPods returns the claim about the script that gates use instead of mirror pods.
func staticPods() Claim {
	return Claim{"each manifest has a process, in a container of its image; the kubelet's hidden files do not count", []string{"ctr -n k8s.io containers ls"}, func(ctx context.Context, s *Scene) string {
		const hidden = kubehost.ManifestDir + "/.fidelity"
		s.put(ctx, hidden, 0o600, "nothing\n")
		defer s.run(ctx, "rm", "-f", hidden)
		out, _ := s.query(ctx, "sh", "-c", shell.Text("staticpod/observe.sh"), "sh", kubehost.ManifestDir)
		containers, end := s.query(ctx, "ctr", "-n", "k8s.io", "containers", "ls")
		var all []string
		for line := range strings.Lines(out) {
			switch f := strings.Fields(line); f[0] {
			case "manifest", "written":
				all = append(all, path.Base(f[2]))
			case "process":
				command, _ := base64.StdEncoding.DecodeString(f[3]) // an empty name fails the claim
				program, _, _ := strings.Cut(string(command), "\x00")
				_, row, _ := strings.Cut(containers, f[2])
				image, _, _ := strings.Cut(strings.TrimSpace(row), ":")
				all = append(all, path.Base(program)+"<"+path.Base(image))
			}
		}
		slices.Sort(all)
		return strings.Join(all, " ") + "; " + end
	}, "admission.yaml audit-policy.yaml encryption.yaml etcd.yaml etcd<etcd " +
		"kube-apiserver.yaml kube-apiserver<kube-apiserver kube-controller-manager.yaml " +
		"kube-controller-manager<kube-controller-manager kube-scheduler.yaml kube-scheduler<kube-scheduler; done"}
}
