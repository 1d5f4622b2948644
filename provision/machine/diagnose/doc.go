// Package diagnose reads the last words of a component that crashes, and says what they mean.
//
// It needs only SSH: the logs of static pods are files on the host, and those of units are in
// the journal. So it works while the API server, the kubelet or containerd is down.
package diagnose
