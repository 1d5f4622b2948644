// Package timers installs and removes the jobs that the masters do by themselves, with a copy of this program.
// It also has the backup timer's job and the recorder of the log. Package schedule decides which master takes each
// backup, and package renew has the job that renews certificates and defragments etcd. The recorder shares its
// process with the watcher of package watch; see Resident.
//
// Work that can share a timer's tick needs only a field in that timer's configuration, and a call in its Run, as
// the defragmentation has in renew.Timer. A job with units of its own needs five parts:
//
//  1. Its configuration and units in package templates, and their set in package declared.
//  2. A node.Timer in that package's list. The survey then finds the job, and reset removes it.
//  3. A timer and a removal here, as in renewal_timer.go, and their stages in Lacks.
//  4. Its Run and Check, which use resident.Load and resident.Master.
//  5. A hidden verb from cli.OnMaster. The installation runs it as "VERB turn --check" before it starts the units.
package timers
