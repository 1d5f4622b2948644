package kube

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
)

// PodObstacle is what keeps a pod from becoming ready.
type PodObstacle int

// The obstacles.
const (
	None          PodObstacle = iota // it is ready, or on its way
	AwaitsPlace                      // preemption, or a volume that is being provisioned, will make room for it
	Unschedulable                    // it fits on no node
	Crashing                         // a container has restarted again and again
	NoImage                          // its image does not exist
	Blocked                          // a pull has failed, or a Secret is missing; that may pass
)

// The states of a pod whose containers all run.
const (
	Ready    = "ready"
	Starting = "starting"  // not ready, but younger than PodStartsWithin
	Unready  = "not ready" // and should be by now
)

// PodStartsWithin is how long a kubelet may take to mark a healthy pod ready. It probes
// kubeadm's pods 10 s after they start, then every 10 s.
const PodStartsWithin = time.Minute

// loopRestarts is how often a container restarts before that counts as a loop.
const loopRestarts = 2

// PodVerdict is what a pod's status says.
type PodVerdict struct {
	// State is Ready, or else a word or two, such as the kubelet's reason.
	State     string
	Obstacle  PodObstacle
	Container string // that has the obstacle
	Message   string // of the scheduler or the kubelet
	Restarts  int    // of all its containers
	// Ended is the last end of a crashing container; nil while that makes another attempt.
	Ended *corev1.ContainerStateTerminated
	// Output is the newest termination message.
	Output string
}

// noSuchImage matches the pull errors that do not pass by themselves.
var noSuchImage = regexp.MustCompile(`not found|no such host|manifest unknown|pull access denied`)

// JudgePod judges a pod. Of several obstacles it takes the first container's, beginning with the init containers.
func JudgePod(p *corev1.Pod) PodVerdict {
	v := PodVerdict{State: stateOf(p)}
	if c := condition(p, corev1.PodScheduled); c.Reason == corev1.PodReasonUnschedulable {
		if v.Obstacle = Unschedulable; p.Status.NominatedNodeName != "" || strings.Contains(c.Message, "unbound immediate") {
			v.Obstacle = AwaitsPlace
		}
		v.Message, _, _ = strings.Cut(c.Message, " preemption: ")
	}
	for _, s := range slices.Concat(p.Status.InitContainerStatuses, p.Status.ContainerStatuses) {
		if v.Restarts += int(s.RestartCount); s.Ready && s.State.Terminated != nil { // an init container that has done its work
			continue
		}
		for _, end := range []*corev1.ContainerStateTerminated{s.LastTerminationState.Terminated, s.State.Terminated} {
			if end != nil {
				v.Output = cmp.Or(strings.TrimSpace(end.Message), v.Output)
			}
		}
		if v.Obstacle == None && !s.Ready {
			v.judge(s)
		}
	}
	return v
}

func (v *PodVerdict) judge(s corev1.ContainerStatus) {
	waiting := cmp.Or(s.State.Waiting, &corev1.ContainerStateWaiting{})
	switch pulling := waiting.Reason == "ErrImagePull" || waiting.Reason == "ImagePullBackOff"; {
	case waiting.Reason == "InvalidImageName", waiting.Reason == "ErrImageNeverPull", pulling && noSuchImage.MatchString(waiting.Message):
		v.Obstacle = NoImage
	case pulling, waiting.Reason == "CreateContainerConfigError":
		v.Obstacle = Blocked
	case s.RestartCount >= loopRestarts:
		if v.Obstacle = Crashing; s.State.Terminated != nil || waiting.Reason == "CrashLoopBackOff" || waiting.Reason == "RunContainerError" {
			v.Ended = cmp.Or(s.State.Terminated, s.LastTerminationState.Terminated, &corev1.ContainerStateTerminated{Reason: waiting.Reason})
		}
	default:
		return
	}
	v.Container, v.Message = s.Name, waiting.Message
}

func stateOf(p *corev1.Pod) string {
	young := false
	for _, s := range p.Status.ContainerStatuses {
		switch {
		case s.State.Waiting != nil:
			return s.State.Waiting.Reason
		case s.State.Terminated != nil:
			return "terminated: " + s.State.Terminated.Reason
		case s.State.Running != nil:
			young = young || time.Since(s.State.Running.StartedAt.Time) < PodStartsWithin
		}
	}
	switch {
	case PodIsReady(p):
		return Ready
	case len(p.Status.ContainerStatuses) == 0:
		return "pending"
	case young:
		return Starting
	}
	return Unready
}

// PodIsReady reports whether the kubelet has marked a pod ready.
func PodIsReady(p *corev1.Pod) bool {
	return condition(p, corev1.PodReady).Status == corev1.ConditionTrue
}

func condition(p *corev1.Pod, of corev1.PodConditionType) corev1.PodCondition {
	for _, c := range p.Status.Conditions {
		if c.Type == of {
			return c
		}
	}
	return corev1.PodCondition{}
}

// Trouble is the state with the last line of the output; "" for a ready pod.
func (v PodVerdict) Trouble() string {
	switch {
	case v.State == Ready:
		return ""
	case v.Output != "":
		return fmt.Sprintf("%s; last output: %q", v.State, v.Output[strings.LastIndex(v.Output, "\n")+1:])
	}
	return v.State
}

// LastEnd returns the container that has restarted last, and how its former process ended; nil if none has restarted.
func LastEnd(p *corev1.Pod) (container string, end *corev1.ContainerStateTerminated) {
	for _, s := range p.Status.ContainerStatuses {
		if t := s.LastTerminationState.Terminated; t != nil && (end == nil || t.FinishedAt.After(end.FinishedAt.Time)) {
			container, end = s.Name, t
		}
	}
	return container, end
}
