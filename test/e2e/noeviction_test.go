//go:build e2e

package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

const (
	deaths = 20
	// untilUnreachable outlasts the election of a new controller manager, and its whole wait for a silent Node.
	untilUnreachable = 55 * time.Second
	// untilEvicted adds the pods' toleration of an unreachable Node.
	untilEvicted  = untilUnreachable + time.Minute
	withoutQuorum = 10 * time.Minute
)

// deathsMarkNoOtherNode pulls the plug of etcd's leader, the controllers' leader and the VIP's holder in turn.
func deathsMarkNoOtherNode(t *testing.T, path string) {
	for i := range deaths {
		s, _ := statusOf(t, path)
		victim := []string{s.Quorum.Leader, vipHolderIn(s), controllersLeader(t), vipHolderIn(s)}[i%4]
		if !t.Run(fmt.Sprint(i+1, " ", victim), func(t *testing.T) { deathMarksOnly(t, path, victim) }) {
			return
		}
	}
}

func deathMarksOnly(t *testing.T, path, victim string) {
	before := readinessChanges(t)
	power(t, victim, false)
	time.Sleep(untilUnreachable)
	power(t, victim, true)
	awaitFaultless(t, path, 4*time.Minute)
	for node, changed := range readinessChanges(t) {
		if marked := changed != before[node]; marked != (node == victim) {
			t.Errorf("%s was marked: %t; its readiness had changed at %s, and now at %s", node, marked, before[node], changed)
		}
	}
}

func controllersLeader(t *testing.T) string {
	holder := kubectl(t, "--namespace", "kube-system", "get", "lease", "kube-controller-manager", "-o", "jsonpath={.spec.holderIdentity}")
	host, _, _ := strings.Cut(holder, "_")
	return host
}

// readinessChanges returns when each Node's readiness last changed. Unlike a watch, that misses nothing during a failover.
func readinessChanges(t *testing.T) map[string]string {
	const each = `jsonpath={range .items[*]}{.metadata.name}={.status.conditions[?(@.type=="Ready")].lastTransitionTime} {end}`
	changes := map[string]string{}
	for item := range strings.FieldsSeq(kubectl(t, "get", "nodes", "-o", each)) {
		node, at, _ := strings.Cut(item, "=")
		changes[node] = at
	}
	return changes
}

// lostQuorumEvictsNothing lets every Node's lease grow far older than the wait for a dead Node.
func lostQuorumEvictsNothing(t *testing.T, path string) {
	kubectl(t, "create", "deployment", "stays", "--image", echoImage, "--replicas", "3")
	kubectl(t, "run", "bare", "--image", echoImage)
	kubectl(t, "rollout", "status", "deployment/stays", "--timeout", "90s")
	before := livingPods(t)
	power(t, "cp-2", false)
	power(t, "cp-3", false)
	time.Sleep(withoutQuorum)
	turnOn(t, "cp-2", "cp-3")
	awaitFaultless(t, path, 5*time.Minute)
	time.Sleep(untilEvicted)
	after := livingPods(t)
	for _, pod := range before {
		if !slices.Contains(after, pod) {
			t.Errorf("%s was evicted", pod)
		}
	}
	kubectl(t, "delete", "deployment/stays", "pod/bare")
}

// livingPods returns the name and UID of each pod that is not static. A pod that is being deleted gets another text.
func livingPods(t *testing.T) []string {
	const each = `jsonpath={range .items[*]}{.metadata.name}/{.metadata.uid}{.metadata.deletionTimestamp} {end}`
	return strings.Fields(kubectl(t, "get", "pods", "--all-namespaces", "--selector", "tier!=control-plane", "-o", each))
}
