package kube

import (
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
)

func TestAnInitContainerIsJudgedLikeAnyOther(t *testing.T) {
	for _, row := range []struct {
		reason, message string
		restarts        int32
		want            PodObstacle
	}{
		{"ContainerCreating", "", 0, None},
		{"CrashLoopBackOff", "", 1, None},
		{"CrashLoopBackOff", "", 2, Crashing},
		{"ErrImagePull", "i/o timeout", 0, Blocked},
		{"ImagePullBackOff", "manifest unknown", 5, NoImage},
		{"CreateContainerConfigError", `secret "a" not found`, 0, Blocked},
	} {
		containers := []corev1.ContainerStatus{{Name: "fine", Ready: true, RestartCount: 9}, {
			Name: "c", RestartCount: row.restarts,
			State:                corev1.ContainerState{Waiting: &corev1.ContainerStateWaiting{Reason: row.reason, Message: row.message}},
			LastTerminationState: corev1.ContainerState{Terminated: &corev1.ContainerStateTerminated{Message: "starting\nno route\n"}},
		}}
		for _, status := range []corev1.PodStatus{{InitContainerStatuses: containers}, {ContainerStatuses: containers}} {
			v := JudgePod(&corev1.Pod{Status: status})
			if v.Obstacle != row.want || (v.Container == "c") != (row.want != None) || !strings.HasSuffix(v.Trouble(), `"no route"`) {
				t.Errorf("%+v: %+v", row, v)
			}
		}
	}
}
