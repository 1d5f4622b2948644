// Package memory ends a pod's container before its host runs out of memory.
//
// The kernel kills only when it can reclaim nothing more. Without swap, it first drops the programs' own code, and
// reads it back, for minutes. The API server stalls meanwhile, and so does the kubelet that should evict the pod.
package memory
