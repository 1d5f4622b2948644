package inventory

// NetworkPolicy says whether the cluster enforces the NetworkPolicies that its users write.
type NetworkPolicy string

const (
	NetworkPolicyEnforce NetworkPolicy = "enforce" // a program on every node applies them
	NetworkPolicyIgnore  NetworkPolicy = "ignore"  // they have no effect, because flannel does not enforce them
)
