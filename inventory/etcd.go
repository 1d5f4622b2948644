package inventory

// Etcd configures the upkeep of etcd that the masters do by themselves.
type Etcd struct {
	// When the masters may defragment their etcd members, in UTC, such as "Sun 03:00-05:00". They take
	// turns, and each restarts its API server for that. It needs three masters or more.
	// Default: only when a database nears its quota.
	DefragmentWindow string `json:"defragmentWindow,omitempty"`
}

// fewestToDefragment is the number of masters from which the others keep quorum while one is blocked.
const fewestToDefragment = 3

func (v *validator) etcd() {
	const path = "spec.etcd.defragmentWindow"
	text := v.c.Spec.Etcd.DefragmentWindow
	if text == "" {
		return
	}
	if v.window(path, text) && len(v.c.ControlPlanes()) < fewestToDefragment {
		v.warn(path, "has no effect with fewer than three masters, because a defragmentation would stop the API", "add masters, or remove the field")
	}
}
