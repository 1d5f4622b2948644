package apply

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/check/drift"
	"github.com/ha-install/ha-install/provision/machine/hostfiles"
	"github.com/ha-install/ha-install/provision/machine/kubeletflags"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/machine/staticpod"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/node"
	"github.com/ha-install/ha-install/templates"
)

// reportDrift reports what the cluster runs with although neither the inventory nor the masters'
// files say so any more. That is not an error, because replacing a master may be urgent.
func reportDrift(k *node.Kit) phase.Check {
	return phase.Check{Name: "what the cluster runs with", Run: func(ctx context.Context) error {
		var fields, processes, kubelets, edits []string
		var fieldsErr, processesErr, kubeletsErr, editsErr error
		var wg sync.WaitGroup
		wg.Go(func() { fields, fieldsErr = droppedFields(ctx, k) })
		wg.Go(func() { processes, processesErr = outdatedProcesses(ctx, k) })
		wg.Go(func() { kubelets, kubeletsErr = outdatedKubelets(ctx, k) })
		wg.Go(func() { edits, editsErr = editsOnNodes(ctx, k) })
		wg.Wait()
		if len(edits) > 0 {
			phase.Tell(ctx, "apply leaves these settings alone, but an upgrade would drop them:\n  "+strings.Join(edits, "\n  "))
		}
		const rollOut = "\nha-install upgrade INVENTORY rolls that out, even without a version change, one master at a time"
		if len(fields) > 0 {
			phase.Tell(ctx, "the cluster has other values for these fields than the inventory now gives them, and apply does not change them on existing nodes:\n  "+
				strings.Join(fields, "\n  ")+rollOut)
		}
		if len(processes) > 0 {
			phase.Tell(ctx, "these components need a restart, and apply does not restart them:\n  "+strings.Join(processes, "\n  ")+rollOut)
		}
		if len(kubelets) > 0 {
			phase.Tell(ctx, "these kubelets run with other settings than their host or group has, and apply does not restart them:\n  "+
				strings.Join(kubelets, "\n  ")+"\nha-install upgrade INVENTORY rolls that out, even without a version change, one node at a time")
		}
		if err := phase.Join(fieldsErr, processesErr, kubeletsErr, editsErr); err != nil && ctx.Err() == nil {
			phase.Tell(ctx, "did not compare all that the cluster runs with the inventory: "+err.Error())
		}
		return ctx.Err()
	}}
}

// droppedFields returns the fields that the inventory does not set, and that an upgrade would change.
func droppedFields(ctx context.Context, k *node.Kit) (all []string, err error) {
	own := k.Cluster.Spec.Kubeadm
	for _, m := range []struct {
		node.ComponentConfig
		section string
		own     map[string]any
	}{
		{node.ComponentConfig{ConfigMap: layout.KubeadmConfigMap, Key: layout.KubeadmConfigKey}, "clusterConfiguration", nil},
		{node.KubeletConfigMap, "kubeletConfiguration", own.KubeletConfiguration},
		{node.KubeProxyConfigMap, "kubeProxyConfiguration", own.KubeProxyConfiguration},
	} {
		cm, err := session.FetchConfigMap(ctx, k.Session, m.ConfigMap)
		if apierrors.IsNotFound(err) { // a cluster may do without kube-proxy
			continue
		}
		if err != nil {
			return all, err
		}
		var paths []string
		if running := []byte(cm.Data[m.Key]); m.Group == "" {
			paths, err = drift.ControlPlane(k.Cluster, running)
		} else {
			paths, err = drift.Component(k.Cluster, m.Group, m.own, running)
		}
		if err != nil {
			return all, err
		}
		for _, path := range paths {
			all = append(all, "spec.kubeadm."+m.section+"."+path)
		}
	}
	return all, nil
}

// outdatedProcesses has a line for each component that runs with other flags than its manifest, or
// with an audit or admission file that has changed, or that this run changes.
func outdatedProcesses(ctx context.Context, k *node.Kit) (all []string, err error) {
	running, _ := k.SplitByInService(k.Cluster.ControlPlanes())
	found, err := session.Gather(ctx, k.Session, running, func(ctx context.Context, ih inventory.Host, h host.Host) ([]string, error) {
		m, err := staticpod.Read(ctx, h, ih)
		if err != nil {
			return nil, err
		}
		_, files, err := node.Files(ctx, k, ih)
		if err != nil {
			return nil, err
		}
		changing, err := hostfiles.Differing(ctx, h, slices.DeleteFunc(files, func(f host.File) bool {
			return f.Path != templates.AuditPolicyPath && f.Path != templates.AdmissionConfigPath
		}))
		lines := m.Differences()
		for _, path := range slices.Compact(slices.Sorted(slices.Values(append(changing, m.UnreadFiles()...)))) {
			lines = append(lines, "kube-apiserver runs with an earlier "+path)
		}
		return lines, err
	})
	for _, name := range slices.Sorted(maps.Keys(found)) {
		for _, line := range found[name] {
			all = append(all, name+": "+line)
		}
	}
	return all, err
}

// outdatedKubelets has a line for each set of nodes whose own kubelet settings differ in the same fields.
func outdatedKubelets(ctx context.Context, k *node.Kit) (all []string, err error) {
	running, _ := k.SplitByInService(k.Connected(k.Remaining(k.Cluster.Nodes())))
	changes, err := session.Gather(ctx, k.Session, running, func(ctx context.Context, ih inventory.Host, h host.Host) (string, error) {
		flags, err := kubeletflags.Read(ctx, h, ih)
		return strings.Join(flags.Changes(), ", "), err
	})
	return byText(changes), err
}

// editsOnNodes has a line for each set of nodes with the same edits.
func editsOnNodes(ctx context.Context, k *node.Kit) ([]string, error) {
	running, _ := k.SplitByInService(k.Connected(k.Remaining(k.Cluster.Nodes())))
	configs := drift.Configs{Cluster: k.Cluster}
	edits, err := session.Gather(ctx, k.Session, running, func(ctx context.Context, ih inventory.Host, h host.Host) (string, error) {
		found, err := configs.OnNode(ctx, h, ih)
		var texts []string
		for _, f := range found {
			texts = append(texts, f.String())
		}
		return strings.Join(texts, "\n    "), err
	})
	return byText(edits), err
}

// byText has a line for each text but the empty one, which begins with the nodes that have it.
func byText(texts map[string]string) (all []string) {
	nodes := map[string][]string{}
	for name, text := range texts {
		if text != "" {
			nodes[text] = append(nodes[text], name)
		}
	}
	for text, names := range nodes {
		all = append(all, strings.Join(slices.Sorted(slices.Values(names)), ", ")+": "+text)
	}
	slices.Sort(all)
	return all
}
