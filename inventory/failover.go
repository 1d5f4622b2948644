package inventory

// Failover says how soon the control plane gives up on a silent leader.
type Failover string

const (
	FailoverStandard Failover = "standard" // the timeouts of etcd and Kubernetes; the default
	FailoverFast     Failover = "fast"     // about half of them; a stall of half a second can cost an election
)

// ProbesEtcd reports whether the balancers avoid an API server as soon as its etcd is silent. Other
// people's balancers would mark all API servers down during an election. Asked by every node,
// the question would cost the API servers too much.
func (c *Cluster) ProbesEtcd() bool {
	return c.Spec.Failover == FailoverFast && c.Spec.LoadBalancer.Mode != BalancerExternal && !c.BalancesLocally()
}

func (v *validator) failover() {
	if v.Given("spec.failover") {
		oneOf(v, "spec.failover", v.c.Spec.Failover, FailoverStandard, FailoverFast)
	}
}
