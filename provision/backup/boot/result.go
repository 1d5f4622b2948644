package boot

import (
	"fmt"

	"github.com/ha-install/ha-install/provision/base/units"
)

// Result describes what the API server served from the backup.
type Result struct {
	Backup     string        `json:"backup"`
	Kubernetes string        `json:"kubernetesVersion"` // of the API server that was started
	Etcd       string        `json:"etcdVersion"`
	Revision   int64         `json:"revision"` // of the backup
	Keys       int64         `json:"keys"`     // in etcd
	Objects    int64         `json:"objects"`  // through the API
	Kinds      []Kind        `json:"kinds"`
	Unread     []Unread      `json:"unread"`
	Restore    units.Seconds `json:"restoreSeconds"` // duration of the snapshot restore
	Ready      units.Seconds `json:"readySeconds"`   // from the API server's start until /readyz passed
	Took       units.Seconds `json:"tookSeconds"`
	// Stored is the number of the backup's objects in etcd. Unserved are those of them that were not listed.
	Stored   int64      `json:"stored"`
	Unserved []Unserved `json:"unserved"`
	// Aggregated names those of Unread that pods serve, and that a backup of etcd does not hold.
	Aggregated []string `json:"aggregated,omitempty"`
	Settings   []string `json:"settings,omitempty"` // the cluster's own flags that the API server got
}

// Unread is a resource that the API server could not list.
type Unread struct {
	Resource string `json:"resource"`
	Why      string `json:"why"`
}

// Error is a component's failure, with the tail of its log.
type Error struct {
	Component string
	Err       error
	Log       string
}

func (e *Error) Error() string {
	text := fmt.Sprintf("%s: %v", e.Component, e.Err)
	if e.Log != "" {
		text += "\nits last lines:\n" + e.Log
	}
	return text
}

func (e *Error) Unwrap() error { return e.Err }

// Kind is the object count of one resource.
type Kind struct {
	Resource string `json:"resource"` // "deployments.apps"
	Kind     string `json:"kind"`
	Objects  int64  `json:"objects"`
	// Namespaces has the count per namespace; nil for cluster-scoped resources.
	Namespaces map[string]int64 `json:"namespaces,omitempty"`
}
