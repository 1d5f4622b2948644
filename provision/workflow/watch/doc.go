// Package watch is the masters' watcher. It runs beside the recorder of the log, and tells the receivers of spec.alerts.
//
// Each master looks at the cluster every ten seconds, and at its own disks, certificates and timers every minute (look.go).
// The judges of status turn that into faults (faults.go). The masters publish their own faults in etcd, each under a
// lease, and the one with the oldest lease sends for all (shared.go). A master that cannot read etcd sends by itself.
// Package alert decides when a fault is told, and its ledger lies in etcd and on every master.
//
// A master whose etcd has foreign data shuts its clients out (fence.go). Without alerts, only that part runs (guard.go).
//
// A message may arrive twice, if its sender dies before it has noted the delivery. None is lost.
package watch
