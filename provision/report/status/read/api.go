package read

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/parallel"
	"github.com/ha-install/ha-install/provision/check/drift"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/kube/clusterdns"
	"github.com/ha-install/ha-install/provision/kube/netpolicy"
	"github.com/ha-install/ha-install/provision/report/status/facts"
	"github.com/ha-install/ha-install/provision/run/gatekeeper"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/node"
	"github.com/ha-install/ha-install/provision/step/podnetwork"
)

// apiState is what the API knows of the cluster.
type apiState struct {
	client    *kube.Client // that answered; nil if none did
	nodes     []corev1.Node
	static    []corev1.Pod
	leaders   []kube.Leader
	leaderErr error
	firewalls map[string]*corev1.Pod // by node
	proxies   map[string]*corev1.Pod // likewise
	dns       *clusterdns.Servers
	dnsErr    error
}

// queryAPIState asks the first ready API server, and the next one when that fails.
func queryAPIState(ctx context.Context, ready <-chan *kube.Client) apiState {
	last := errors.New("no API server is ready")
	for client := range ready {
		a, err := queryAPIServer(ctx, client)
		if err == nil {
			return a
		}
		last = err
	}
	return apiState{leaderErr: last}
}

func queryAPIServer(ctx context.Context, client *kube.Client) (apiState, error) {
	a := apiState{client: client}
	var nodesErr, podsErr, firewallsErr, proxiesErr error
	var wg sync.WaitGroup
	wg.Go(func() { a.leaders, a.leaderErr = client.Leaders(ctx) })
	wg.Go(func() { a.dns, a.dnsErr = clusterdns.Find(ctx, client) })
	wg.Go(func() { a.firewalls, firewallsErr = client.PodsByNode(ctx, netpolicy.Labels()) })
	wg.Go(func() { a.proxies, proxiesErr = client.PodsByNode(ctx, podnetwork.ProxyLabels()) })
	wg.Go(func() {
		var list *corev1.PodList
		if list, podsErr = client.CoreV1().Pods(metav1.NamespaceSystem).List(ctx, metav1.ListOptions{LabelSelector: "tier=control-plane"}); podsErr == nil {
			a.static = list.Items
		}
	})
	wg.Go(func() {
		var list *corev1.NodeList
		if list, nodesErr = client.CoreV1().Nodes().List(ctx, metav1.ListOptions{}); nodesErr == nil {
			a.nodes = list.Items
		}
	})
	wg.Wait()
	return a, errors.Join(nodesErr, podsErr, firewallsErr, proxiesErr)
}

// dnsStatus surveys the DNS servers that the API has named.
func dnsStatus(ctx context.Context, s *session.Session, a apiState) *clusterdns.Report {
	switch {
	case a.dnsErr != nil:
		return &clusterdns.Report{Err: facts.StatusText(a.dnsErr)}
	case a.dns == nil:
		return nil
	}
	return podnetwork.SurveyDNS(ctx, s, a.dns)
}

func (a apiState) fill(st *facts.Cluster, plugin inventory.CNIPlugin) {
	if a.leaderErr != nil {
		st.LeaderErr, st.LockedOut = facts.StatusText(a.leaderErr), gatekeeper.LockedOut(a.leaderErr)
	}
	for _, l := range a.leaders {
		st.Leaders = append(st.Leaders, facts.Leader{Component: l.Component, Node: l.Node})
	}
	for i := range st.Hosts {
		h := &st.Hosts[i]
		for j := range a.nodes {
			if n := &a.nodes[j]; n.Name == h.Name {
				h.Node, h.Version = kube.NodeState(n), n.Status.NodeInfo.KubeletVersion
				if plugin == inventory.CNINone && kube.LacksNetwork(n) {
					h.Node = "not ready: it lacks a pod network, which you must install: spec.network.cni.plugin is none"
				}
				h.Pods = a.staticPodsOn(n.Name)
			}
		}
		if h.SSH != facts.OK || h.Node != facts.NodeReady { // report the node's problem, not its effect on pods
			if st.DNS != nil {
				st.DNS.Omit(h.Name)
			}
			continue
		}
		if p := a.firewalls[h.Name]; p != nil {
			h.NetworkPolicy = cmp.Or(kube.PodTrouble(p), facts.OK)
		}
		if p := a.proxies[h.Name]; p != nil { // lookups pass through the rules that a dead one has left
			h.KubeProxy = cmp.Or(kube.PodTrouble(p), facts.OK)
		}
	}
}

// staticPodsOn returns their states by component, or nil.
func (a apiState) staticPodsOn(node string) (states map[string]string) {
	for i := range a.static {
		if p := &a.static[i]; p.Spec.NodeName == node {
			if states == nil {
				states = map[string]string{}
			}
			states[p.Labels["component"]] = kube.JudgePod(p).State
		}
	}
	return states
}

// APIServerStatus checks a master's API server and, if it is ready, sends its client to ready.
func APIServerStatus(ctx context.Context, s *session.Session, ih inventory.Host, ready chan<- *kube.Client) string {
	if _, err := s.Host(ih.Name); err != nil {
		return "" // already reported
	}
	client, err := s.API(ctx, ih)
	if err == nil {
		err = client.Readyz(ctx)
	}
	if err == nil {
		ready <- client
	}
	return facts.StatusText(err)
}

// editedConfigMaps passes over one that it cannot read: a cluster may do without kube-proxy, and other checks judge the API.
func editedConfigMaps(ctx context.Context, client *kube.Client, configs *drift.Configs) []drift.Finding {
	found := parallel.Map([]node.ComponentConfig{node.KubeletConfigMap, node.KubeProxyConfigMap}, func(m node.ComponentConfig) []drift.Finding {
		if cm, err := client.CoreV1().ConfigMaps(metav1.NamespaceSystem).Get(ctx, m.ConfigMap, metav1.GetOptions{}); err == nil {
			return configs.Beyond("the ConfigMap "+m.ConfigMap, m.Group, []byte(cm.Data[m.Key]))
		}
		return nil
	})
	return slices.Concat(found...)
}
