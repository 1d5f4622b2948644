// Command kube-router runs kube-router's network policy controller alone, with
// upstream's flags. The service proxy and the BGP router are not linked: the
// advisories against the pinned release are about those two.
package main

import (
	"context"
	"errors"
	"log"
	"os/signal"
	"sync"
	"syscall"

	"github.com/cloudnativelabs/kube-router/v2/pkg/controllers/netpol"
	"github.com/cloudnativelabs/kube-router/v2/pkg/healthcheck"
	"github.com/cloudnativelabs/kube-router/v2/pkg/options"
	"github.com/spf13/pflag"
	"k8s.io/client-go/informers"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/cache"
)

func main() {
	config := options.NewKubeRouterConfig()
	config.AddFlags(pflag.CommandLine)
	pflag.Parse()
	if config.RunRouter || config.RunServiceProxy || config.RunLoadBalancer {
		log.Fatal("this build has only the firewall: pass --run-router=false --run-service-proxy=false")
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	if err := run(config, ctx.Done()); err != nil {
		log.Fatal(err)
	}
}

func run(config *options.KubeRouterConfig, stop <-chan struct{}) error {
	firewall, err := newFirewall(config, stop)
	if err != nil {
		return err
	}
	health, err := healthcheck.NewHealthController(config)
	if err != nil {
		return err
	}
	health.SetAlive()
	beats := make(chan *healthcheck.ControllerHeartbeat, 16)
	var running sync.WaitGroup
	running.Add(3)
	go health.RunServer(stop, &running)
	go health.RunCheck(beats, stop, &running)
	go firewall.Run(beats, stop, &running)
	running.Wait()
	return nil
}

// newFirewall returns the controller once it knows all pods and policies. With
// fewer, its first rules would allow what a policy denies.
func newFirewall(config *options.KubeRouterConfig, stop <-chan struct{}) (*netpol.NetworkPolicyController, error) {
	inCluster, err := rest.InClusterConfig()
	if err != nil {
		return nil, err
	}
	client, err := kubernetes.NewForConfig(inCluster)
	if err != nil {
		return nil, err
	}
	factory := informers.NewSharedInformerFactory(client, 0)
	pods := factory.Core().V1().Pods().Informer()
	namespaces := factory.Core().V1().Namespaces().Informer()
	policies := factory.Networking().V1().NetworkPolicies().Informer()
	factory.Start(stop)
	for _, synced := range factory.WaitForCacheSync(stop) {
		if !synced {
			return nil, errors.New("stopped before the API server answered")
		}
	}
	iptables, ipsets, err := netpol.NewIPTablesHandlers(config)
	if err != nil {
		return nil, err
	}
	if err := mendIPv6Sets(ipsets); err != nil {
		return nil, err
	}
	firewall, err := netpol.NewNetworkPolicyController(client, config, pods, policies, namespaces, new(sync.Mutex), iptables, ipsets)
	if err != nil {
		return nil, err
	}
	// Each event starts dozens of iptables processes on every node. Without a
	// policy that changes nothing, and the first policy syncs all pods.
	hasPolicies := func(any) bool { return len(policies.GetStore().ListKeys()) > 0 }
	_, podsErr := pods.AddEventHandler(cache.FilteringResourceEventHandler{FilterFunc: hasPolicies, Handler: firewall.PodEventHandler})
	_, namespacesErr := namespaces.AddEventHandler(cache.FilteringResourceEventHandler{FilterFunc: hasPolicies, Handler: firewall.NamespaceEventHandler})
	_, policiesErr := policies.AddEventHandler(firewall.NetworkPolicyEventHandler)
	return firewall, errors.Join(podsErr, namespacesErr, policiesErr)
}
