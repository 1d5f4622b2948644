package endpoint

import (
	"context"
	"fmt"
	"maps"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/run/state"
	"github.com/ha-install/ha-install/provision/step/repoint"
)

// oldClients has a line for each kind of client that may still use the old endpoint. It cannot see
// a client that is not connected at the moment, unless that is a workload or a Node.
func (m *move) oldClients(ctx context.Context) (lines []string, _ error) {
	if m.change.From.Endpoint != m.change.To.Endpoint {
		nodes, err := session.FetchUnlisted(ctx, m.Session)
		if err != nil {
			return nil, err
		}
		if len(nodes) > 0 {
			lines = append(lines, "Nodes that the inventory lacks, which "+beginCommand+" moves once it has them: "+nodes.String()+
				"; if their hosts are gone for good: kubectl delete node "+strings.Join(nodes.Names(), " "))
		}
		pods, err := m.oldPods(ctx)
		if err != nil {
			return nil, err
		}
		if len(pods) > 0 {
			lines = append(lines, "pods that were given the address: "+few(pods))
		}
		templates, err := session.AskPatiently(ctx, m.Session, "the list of workloads", func(ctx context.Context, client *kube.Client) ([]string, error) {
			return oldTemplates(ctx, client, m.change.From.Endpoint.Address())
		})
		if err != nil {
			return nil, err
		}
		if len(templates) > 0 {
			lines = append(lines, "workloads whose next pods get the address: "+few(templates))
		}
	}
	connected, err := m.connected(ctx)
	if len(connected) > 0 {
		lines = append(lines, "connected now: "+few(connected))
	}
	return lines, err
}

// few names the first ones.
func few(names []string) string {
	const most = 10
	if len(names) > most {
		names = append(names[:most:most], fmt.Sprint("and ", len(names)-most, " more"))
	}
	return strings.Join(names, ", ")
}

func (m *move) oldPods(ctx context.Context) (names []string, err error) {
	err = session.EachPod(ctx, m.Session, func(pod corev1.Pod) {
		if mentions(&pod, m.change.From.Endpoint.Address()) {
			names = append(names, pod.Namespace+"/"+pod.Name)
		}
	})
	return names, err
}

// mentions reports whether a live pod has a "host:port" in its variables or its command.
func mentions(pod *corev1.Pod, address string) bool {
	if pod.DeletionTimestamp != nil || pod.Status.Phase == corev1.PodSucceeded || pod.Status.Phase == corev1.PodFailed {
		return false
	}
	var texts []string
	for _, c := range slices.Concat(pod.Spec.InitContainers, pod.Spec.Containers) {
		texts = slices.Concat(texts, c.Command, c.Args)
		for _, v := range c.Env {
			texts = append(texts, v.Value)
		}
	}
	return repoint.Given(&pod.Spec, address) || slices.ContainsFunc(texts, func(text string) bool {
		return strings.Contains(text, address) && regexp.MustCompile(`(^|[^\w.-])`+regexp.QuoteMeta(address)+`(\D|$)`).MatchString(text)
	})
}

// oldListeners returns the addresses at which a connection can only be that of an old client.
func oldListeners(e *state.EndpointChange) (all []netip.AddrPort) {
	from, to := e.From, e.To
	addresses := from.LoadBalancer.VIPs()
	if ip, err := netip.ParseAddr(from.Endpoint.Host); err == nil && len(addresses) == 0 {
		addresses = append(addresses, ip)
	}
	_, err := netip.ParseAddr(to.Endpoint.Host)
	named := err != nil
	follow := named && from.Endpoint == to.Endpoint // see followersOfTheName
	for _, ip := range addresses {
		stays := ip.String() == to.Endpoint.Host || slices.Contains(to.LoadBalancer.VIPs(), ip) ||
			named && to.LoadBalancer.VIP == "" && from.LoadBalancer.VIP == "" // the name may be that of the same balancer
		if !follow && (!stays || from.Endpoint.Port != to.Endpoint.Port) {
			all = append(all, netip.AddrPortFrom(ip, uint16(from.Endpoint.Port)))
		}
		for _, f := range to.LoadBalancer.Frontends {
			if slices.Contains(lostVIPs(e), ip) {
				all = append(all, netip.AddrPortFrom(ip, uint16(f.Port)))
			}
		}
	}
	return all
}

// ConnectionsCommand lists the TCP connections from and to an address. HAProxy's own list would lack
// the clients that its process from before a reload still serves.
func ConnectionsCommand(ip netip.Addr) []string {
	at := netip.PrefixFrom(ip, ip.BitLen()).String()
	if ip.Is6() { // or ss takes its last group for a port
		at = "[" + ip.String() + "]"
	}
	return []string{"ss", "--no-header", "--tcp", "--numeric", "--processes", "state", "established", "src", at, "or", "dst", at}
}

// connected names the processes on the hosts, and the other machines, that have a connection to the old endpoint.
func (m *move) connected(ctx context.Context) ([]string, error) {
	listeners := oldListeners(m.change)
	if len(listeners) == 0 {
		return nil, nil
	}
	seen, err := session.Gather(ctx, m.Session, m.Cluster.Spec.Hosts, func(ctx context.Context, _ inventory.Host, h host.Host) (all string, _ error) {
		for i, at := range listeners {
			if i > 0 && at.Addr() == listeners[i-1].Addr() {
				continue
			}
			out, err := h.Query(ctx, ConnectionsCommand(at.Addr())...)
			if err != nil {
				return "", err
			}
			all += string(out) + "\n"
		}
		return all, nil
	})
	return clientsIn(seen, listeners, m.Cluster.Spec.Hosts), err
}

var processName = regexp.MustCompile(`users:\(\("([^"]*)"`)

// clientsIn reads the hosts' answers to ConnectionsCommand. A connection from a node that none of
// its processes has is a pod's, because pods leave their node under its address.
func clientsIn(answers map[string]string, listeners []netip.AddrPort, hosts []inventory.Host) []string {
	found, owned := map[string]bool{}, map[netip.AddrPort]bool{}
	var peers []netip.AddrPort
	for name, answer := range answers {
		for line := range strings.Lines(answer) {
			fields := strings.Fields(line) // two queues, the own address, the peer's, and processes
			if len(fields) < 4 {
				continue
			}
			own, peer := parseAddress(fields[2]), parseAddress(fields[3])
			if slices.Contains(listeners, own) {
				peers = append(peers, peer)
			} else if slices.Contains(listeners, peer) {
				process := "a process"
				if match := processName.FindStringSubmatch(line); match != nil {
					process = match[1]
				}
				found[process+" on "+name], owned[own] = true, true
			}
		}
	}
	for _, peer := range peers {
		switch i := slices.IndexFunc(hosts, func(ih inventory.Host) bool { return ih.IPOf(inventory.FamilyOf(peer.Addr())) == peer.Addr() }); {
		case owned[peer]:
		case i >= 0:
			found["a pod on "+hosts[i].Name] = true
		default:
			found[peer.Addr().String()] = true
		}
	}
	return slices.Sorted(maps.Keys(found))
}

func parseAddress(text string) netip.AddrPort {
	a, _ := netip.ParseAddrPort(text) // an invalid one equals no listener
	return netip.AddrPortFrom(a.Addr().Unmap(), a.Port())
}
