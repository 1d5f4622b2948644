package facts

import (
	"slices"
	"strings"
)

// Values of Host.Node.
const (
	NodeReady   = "Ready"
	NodeMissing = "missing: the cluster has no Node of this name"
)

// ControlPlaneRole is the key of the label, and of the taint.
const ControlPlaneRole = "node-role.kubernetes.io/control-plane"

// NodeFacts is what a Node says beyond being ready.
type NodeFacts struct {
	LacksRole, LacksTaint, LacksNetwork, Cordoned bool
	ReportsFault                                  bool // its kubelet itself says that it is not ready
	MissedRestore                                 bool
	OtherAddress                                  string // its internal address, if that is not the inventory's
}

// MissingMarks names what a control plane node's Node lacks, or is "".
func (f NodeFacts) MissingMarks() string {
	switch {
	case f.LacksRole && f.LacksTaint:
		return "the label and the taint " + ControlPlaneRole
	case f.LacksRole:
		return "the label " + ControlPlaneRole
	case f.LacksTaint:
		return "the taint " + ControlPlaneRole
	}
	return ""
}

// Cordons is what our own cordons do to the cluster.
type Cordons struct {
	// Stale has the Nodes whose cordon has outlived its operation. Owner is that operation, of the first Node.
	// It is "" if they only have our taint out-of-service.
	Stale []string
	Owner string
	// StopAll means that no Node takes ordinary pods, and that one would without a cordon of ours.
	StopAll bool
}

func (o Cordons) String() string {
	names := o.Stale
	if len(names) > FewHosts {
		names = append(slices.Clone(names[:FewHosts]), "others")
	}
	if o.Owner == "" {
		return "an earlier run has left the taint out-of-service on " + strings.Join(names, ", ")
	}
	return "an earlier " + o.Owner + " has left a cordon on " + strings.Join(names, ", ")
}

// Condition is a condition of a Node that should not hold.
type Condition struct {
	Type    string `json:"type"` // "DiskPressure"
	Message string `json:"message"`
}

func (c Condition) String() string { return c.Type + ": " + c.Message }
