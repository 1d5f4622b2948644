package session

// ObjectChanges is what a restore does to the cluster's objects.
type ObjectChanges struct {
	// NotCompared says why the backup was not compared with the cluster. The other fields are then empty.
	NotCompared string `json:"notCompared,omitempty"`
	// OtherHistory means that the revisions of the two do not compare. No object then counts as changed.
	OtherHistory bool          `json:"otherHistory,omitempty"`
	Counts       []ObjectCount `json:"counts,omitempty"` // sorted by kind and namespace
	// Access names the objects that grant access, and that return or change. The most powerful kinds come first.
	Access []AccessObject `json:"access,omitempty"`
}

// ObjectCount counts the objects of one kind in one namespace.
type ObjectCount struct {
	Kind      string `json:"kind"` // as kubectl takes it: "deployments", "clusters.postgresql.cnpg.io"
	Namespace string `json:"namespace,omitempty"`
	Return    int    `json:"return"` // only the backup has them
	Change    int    `json:"change"` // they were written since the backup
	Go        int    `json:"go"`     // only the cluster has them
}

// AccessObject is an object that grants access.
type AccessObject struct {
	Kind      string `json:"kind"`
	Namespace string `json:"namespace,omitempty"`
	Name      string `json:"name"`
	Returns   bool   `json:"returns"` // otherwise it changes
}
