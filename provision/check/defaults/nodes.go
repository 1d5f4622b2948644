package defaults

import (
	"context"
	"embed"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	resourcehelper "k8s.io/component-helpers/resource"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/shell"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/templates/kubeadm"
)

//go:embed load.sh
var scripts embed.FS

var loadScript = shell.Script(scripts, "defaults/load.sh", shell.Values{"LIMITS": templates.KubeletLimitsScript()})

// load is the answer of load.sh. Memory is in MiB, CPU in millicores, and what is free on the disks in per cent.
type load struct {
	memory, reservedMemory, reservedCPU, podProcesses  int64
	availableMemory, busiestPod, freeSpace, freeInodes int64
}

func parseLoad(out []byte) (l load, err error) {
	_, err = fmt.Sscan(string(out), &l.memory, &l.reservedMemory, &l.reservedCPU, &l.podProcesses,
		&l.availableMemory, &l.busiestPod, &l.freeSpace, &l.freeInodes)
	return l, err
}

// readLoads fails if the run leaves a node out, because that node would get the defaults later, unchecked.
func readLoads(ctx context.Context, s *session.Session) (map[string]load, error) {
	loads, err := session.Gather(ctx, s, s.Cluster.Nodes(), func(ctx context.Context, _ inventory.Host, h host.Host) (load, error) {
		out, err := h.Query(ctx, "sh", "-c", loadScript, "ha-install-load")
		if err != nil {
			return load{}, err
		}
		return parseLoad(out)
	})
	for _, ih := range s.Cluster.Nodes() {
		if _, asked := loads[ih.Name]; !asked && err == nil {
			return nil, fmt.Errorf("this run leaves out %s", ih.Name)
		}
	}
	return loads, err
}

// The kubelet's highest thresholds of a disk, with five points to spare, in per cent.
const leastFreeSpace, leastFreeInodes = 20, 10

// fullDisks names the nodes that would begin to evict pods.
func (j *judge) fullDisks() (string, error) {
	dropped := strings.Join(kubeadm.DroppedEvictions(j.Cluster), " ")
	if dropped == "" {
		return "", nil
	}
	loads, err := j.loads()
	var full []string
	for name, l := range loads {
		if strings.Contains(dropped, ".available") && l.freeSpace < leastFreeSpace {
			full = append(full, fmt.Sprintf("a disk of %s has only %d %% free", name, l.freeSpace))
		}
		if strings.Contains(dropped, ".inodesFree") && l.freeInodes < leastFreeInodes {
			full = append(full, fmt.Sprintf("a disk of %s has only %d %% of its inodes free", name, l.freeInodes))
		}
	}
	return firstOf(full), err
}

// room is an amount of memory in bytes, and of CPU in millicores.
type room struct{ memory, cpu int64 }

func roomOf(list corev1.ResourceList) room {
	return room{list.Memory().Value(), list.Cpu().MilliValue()}
}

// fullNodes names the nodes whose kubelet would reject or evict a pod that it runs now.
func (j *judge) fullNodes(ctx context.Context) (string, error) {
	loads, err := j.loads()
	if err != nil {
		return "", err
	}
	nodes, err := session.FetchNodes(ctx, j.Session)
	if err != nil {
		return "", err
	}
	requested := map[string]room{}
	err = session.EachPod(ctx, j.Session, func(pod corev1.Pod) {
		on := pod.Spec.NodeName
		sum, own := requested[on], roomOf(futureRequests(&pod, loads[on].memory<<20))
		requested[on] = room{sum.memory + own.memory, sum.cpu + own.cpu}
	})
	var full []string
	for _, n := range nodes {
		ih, listed := j.Cluster.HostByName(n.Name)
		if !listed { // it gets none of the limits
			continue
		}
		l := loads[n.Name]
		if !templates.Reserves(j.Cluster, ih) {
			l.reservedMemory, l.reservedCPU = 0, 0
		}
		if !templates.LimitsProcesses(j.Cluster, ih) {
			l.busiestPod = 0
		}
		if why := l.shortage(requested[n.Name], roomOf(n.Status.Allocatable)); why != "" {
			full = append(full, "on "+n.Name+", "+why)
		}
	}
	return firstOf(full), err
}

// futureRequests returns what a pod will request on a node with that many bytes of memory.
func futureRequests(pod *corev1.Pod, memory int64) corev1.ResourceList {
	if slices.Contains([]corev1.PodPhase{corev1.PodSucceeded, corev1.PodFailed}, pod.Status.Phase) {
		return nil
	}
	_, static := pod.Annotations[corev1.MirrorPodAnnotationKey]
	if ours := kubeadm.Requests(pod.Labels["component"], memory); static && ours != nil {
		return ours
	}
	return resourcehelper.PodRequests(pod, resourcehelper.PodResourcesOptions{})
}

// spareMemory is the kubelet's threshold of eviction, twice, in MiB. With the reservation, it also exceeds what
// memory.Keeper keeps free.
const spareMemory = 200

// shortage says what a node would lack under the limits, or returns "".
func (l load) shortage(requested, allocatable room) string {
	memory, cpu := allocatable.memory>>20-l.reservedMemory, allocatable.cpu-l.reservedCPU
	switch {
	case requested.memory>>20 > memory:
		return fmt.Sprintf("the pods would request %d MiB of memory, and %d MiB would be left for them", requested.memory>>20, memory)
	case requested.cpu > cpu:
		return fmt.Sprintf("the pods would request %dm of CPU, and %dm would be left for them", requested.cpu, cpu)
	case l.reservedMemory > 0 && l.availableMemory < l.reservedMemory+spareMemory:
		return fmt.Sprintf("only %d MiB of memory are available, and %d MiB would be reserved", l.availableMemory, l.reservedMemory)
	case 2*l.busiestPod > l.podProcesses:
		return fmt.Sprintf("a pod has %d threads, which is more than half of the limit of %d", l.busiestPod, l.podProcesses)
	}
	return ""
}
