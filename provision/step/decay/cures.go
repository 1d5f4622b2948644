package decay

import (
	"bytes"
	"context"
	"embed"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/netip"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ha-install/ha-install/provision/base/advice"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/base/shell"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/kube/workload"
	"github.com/ha-install/ha-install/provision/machine/declared"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/session"
)

//go:embed *.sh
var scripts embed.FS

// The scripts that repair a node's pod network in place.
var (
	freeScript    = shell.Script(scripts, "decay/free.sh", nil)
	reserveScript = shell.Script(scripts, "decay/reserve.sh", nil)
	bridgeScript  = shell.Script(scripts, "decay/bridge.sh", nil)
	portsScript   = shell.Script(scripts, "decay/ports.sh", nil)
)

func (r repair) cure(ctx context.Context, client *kube.Client, g declared.LiveGap) error {
	switch g.Cure {
	case declared.FreeAddresses:
		return r.freeAddresses(ctx, client, g.Leaked)
	case declared.ReserveAddresses:
		return r.reserveAddresses(ctx, g.Sandboxes)
	case declared.RaiseBridge:
		return r.raiseBridge(ctx, g.Sandboxes)
	case declared.MapHostPorts:
		return r.mapHostPorts(ctx, g.Sandboxes)
	case declared.EvictPods:
		return r.evict(ctx, client, g.Sandboxes)
	}
	return r.restart(ctx, client, g.Owner)
}

func (r repair) explainCure(g declared.LiveGap) phase.Change {
	switch g.Cure {
	case declared.FreeAddresses: // their number changes with each pod, and would make a saved plan stale
		return phase.Change{Kind: phase.ChangeClean, Name: declared.LeaseDirectory, Text: "the addresses that no sandbox has are freed"}
	case declared.ReserveAddresses:
		return phase.Change{Kind: phase.ChangeRun, Name: declared.LeaseDirectory, Text: "the addresses of running pods are reserved again"}
	case declared.RaiseBridge:
		return phase.Change{Kind: phase.ChangeRun, Name: g.Name, Text: "is set up again, and its pods are connected to it; they keep running"}
	case declared.MapHostPorts:
		return phase.Change{Kind: phase.ChangeRun, Name: "portmap", Text: "these pods get their host ports back, and keep running: " + podNames(g.Sandboxes)}
	case declared.EvictPods:
		return phase.Change{Kind: phase.ChangeObject, Name: "pods", Text: "these have no link, and are evicted as budgets allow: " + podNames(g.Sandboxes)}
	}
	if g.Kind == declared.RouteKind { // Cilium brings them back node by node, so their names would make the plan stale
		g.Text = "it has lost routes to the pods on other nodes"
	}
	return phase.Change{Kind: phase.ChangeRestart, Name: daemonOf(r.Cluster, g.Owner).title, Text: g.Text}
}

func podNames(of []declared.Sandbox) string {
	var names []string
	for _, s := range of {
		names = append(names, s.Pod)
	}
	return strings.Join(slices.Sorted(slices.Values(names)), ", ")
}

// freeAddresses keeps those that the API gives a pod, whatever the host says.
func (r repair) freeAddresses(ctx context.Context, client *kube.Client, leaked []netip.Addr) error {
	pods, err := podsOn(ctx, client, r.node)
	if err != nil {
		return err
	}
	argv := []string{"sh", "-c", freeScript, "ha-install-free-addresses", declared.LeaseDirectory}
	for _, a := range leaked {
		has := func(p corev1.Pod) bool {
			return !hasEnded(&p) && slices.Contains(p.Status.PodIPs, corev1.PodIP{IP: a.String()})
		}
		if !slices.ContainsFunc(pods, has) {
			argv = append(argv, a.String())
		}
	}
	return system.RunAll(ctx, r.On(r.node), argv)
}

func (r repair) reserveAddresses(ctx context.Context, of []declared.Sandbox) error {
	argv := []string{"sh", "-c", reserveScript, "ha-install-reserve-addresses", declared.LeaseDirectory}
	for _, s := range of {
		for _, a := range s.Unreserved {
			argv = append(argv, s.ID, a.String())
		}
	}
	return system.RunAll(ctx, r.On(r.node), argv)
}

func (r repair) raiseBridge(ctx context.Context, loose []declared.Sandbox) error {
	n, err := session.FetchNode(ctx, r.Session, r.node)
	if err != nil {
		return err
	}
	var gateways []string
	for _, subnet := range subnetsOf(r.Cluster, n) {
		gateways = append(gateways, netip.PrefixFrom(subnet.Addr().Next(), subnet.Bits()).String())
	}
	argv := []string{"sh", "-c", bridgeScript, "ha-install-raise-bridge", strings.Join(gateways, " ")}
	for _, s := range loose {
		argv = append(argv, s.Link)
	}
	return system.RunAll(ctx, r.On(r.node), argv)
}

func (r repair) mapHostPorts(ctx context.Context, of []declared.Sandbox) error {
	h := r.On(r.node)
	for _, s := range of {
		file := "/var/lib/cni/results/" + s.Network + "-" + s.ID + "-eth0"
		stored, err := h.ReadFile(ctx, file)
		if errors.Is(err, fs.ErrNotExist) { // the pod has ended
			continue
		}
		if err != nil {
			return err
		}
		netns, input, err := portmapInput(stored)
		if err != nil {
			return fmt.Errorf("%s: %w", file, err)
		}
		argv := []string{"sh", "-c", portsScript, "ha-install-map-ports", s.ID, netns, file}
		if _, err := h.Run(ctx, host.Command{Argv: argv, Stdin: bytes.NewReader(input), Stdout: io.Discard}); err != nil {
			return fmt.Errorf("mapping the host ports of %s: %w", s.Pod, err)
		}
	}
	return nil
}

// portmapInput builds from libcni's cached result what libcni gave the plugin when the pod started.
func portmapInput(stored []byte) (netns string, input []byte, err error) {
	var cached struct {
		Config         []byte
		NetNS          string
		CapabilityArgs struct {
			PortMappings json.RawMessage `json:"portMappings"`
		}
		Result json.RawMessage
	}
	var list struct {
		Name, CNIVersion json.RawMessage
		Plugins          []map[string]json.RawMessage
	}
	if err := json.Unmarshal(stored, &cached); err != nil {
		return "", nil, err
	}
	if err := json.Unmarshal(cached.Config, &list); err != nil {
		return "", nil, err
	}
	i := slices.IndexFunc(list.Plugins, func(p map[string]json.RawMessage) bool { return string(p["type"]) == `"portmap"` })
	if i < 0 {
		return "", nil, errors.New("the pod's network has no plugin portmap")
	}
	plugin := list.Plugins[i]
	plugin["name"], plugin["cniVersion"], plugin["prevResult"] = list.Name, list.CNIVersion, cached.Result
	if plugin["runtimeConfig"], err = json.Marshal(cached.CapabilityArgs); err != nil {
		return "", nil, err
	}
	input, err = json.Marshal(plugin)
	return cached.NetNS, input, err
}

// restart deletes the pod that an owner has on the node, if any, and waits for its successor.
func (r repair) restart(ctx context.Context, client *kube.Client, o declared.Owner) error {
	d := daemonOf(r.Cluster, o)
	pods, err := d.pods(ctx, client, r.node)
	old := pods[r.node]
	if old == nil || err != nil {
		return err
	}
	if err := deletePod(ctx, client, old); err != nil {
		return err
	}
	return r.await(ctx, d.title+" on "+r.node, func(ctx context.Context, client *kube.Client) error {
		pods, err := d.pods(ctx, client, r.node)
		switch p := pods[r.node]; {
		case err != nil:
			return err
		case p == nil || p.UID == old.UID:
			return errors.New("it has no new pod yet")
		case !workload.Ready(p):
			return errors.New(kube.PodTrouble(p))
		}
		return nil
	})
}

func deletePod(ctx context.Context, client *kube.Client, p *corev1.Pod) error {
	return unlessGone(client.CoreV1().Pods(p.Namespace).Delete(ctx, p.Name, metav1.DeleteOptions{Preconditions: metav1.NewUIDPreconditions(string(p.UID))}))
}

func unlessGone(err error) error {
	if apierrors.IsNotFound(err) || apierrors.IsConflict(err) {
		return nil
	}
	return err
}

// evict leaves a pod that nothing would recreate to its owner, and names it.
func (r repair) evict(ctx context.Context, client *kube.Client, of []declared.Sandbox) error {
	pods, err := podsOn(ctx, client, r.node)
	if err != nil {
		return err
	}
	var kept []string
	for _, p := range pods {
		name := p.Namespace + "/" + p.Name
		if !slices.ContainsFunc(of, func(s declared.Sandbox) bool { return s.Pod == name }) {
			continue
		}
		if by := metav1.GetControllerOf(&p); by == nil || by.Kind == "Node" { // a static pod's mirror belongs to its Node
			kept = append(kept, name)
			continue
		}
		eviction := &policyv1.Eviction{
			ObjectMeta:    metav1.ObjectMeta{Namespace: p.Namespace, Name: p.Name},
			DeleteOptions: &metav1.DeleteOptions{Preconditions: metav1.NewUIDPreconditions(string(p.UID))},
		}
		err := r.await(ctx, "the eviction of "+name, func(ctx context.Context, client *kube.Client) error {
			return unlessGone(client.PolicyV1().Evictions(p.Namespace).Evict(ctx, eviction))
		})
		if err != nil {
			return err
		}
	}
	if len(kept) > 0 {
		return fmt.Errorf("did not evict %s\nwhy: no controller would recreate it\nrun: delete and create it yourself; or %s, which restarts it in place",
			strings.Join(kept, ", "), advice.Replace(r.node))
	}
	return nil
}
