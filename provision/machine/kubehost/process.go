package kubehost

import "github.com/ha-install/ha-install/provision/base/shell"

// ProcessFunction defines the shell function "processes NAME ARGUMENT", which prints PIDs.
var ProcessFunction = shell.Script(scripts, "kubehost/processes.sh", nil)

// HoldsFunction defines the shell function "holds PID", which succeeds if that etcd has the database in /var/lib/etcd open.
var HoldsFunction = shell.Script(scripts, "kubehost/holds.sh", nil)
