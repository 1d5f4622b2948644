package preflight

import "fmt"

// masterSize is what Kubernetes' own scripts give the master of a cluster of more than above nodes
// (get-master-size in cluster/gce/config-common.sh). We have no measurements of our own.
type masterSize struct{ above, cores, memoryGB int }

var masterSizes = []masterSize{{0, 2, 8}, {10, 4, 16}, {50, 8, 32}, {100, 16, 64}, {500, 32, 128}}

// sizeFor returns the advised size of a master in a cluster of that many nodes.
func sizeFor(nodes int) (size masterSize) {
	for _, s := range masterSizes {
		if nodes > s.above {
			size = s
		}
	}
	return size
}

// least returns the cores and memory below which preflight warns: half of the advice, as three
// masters share the load of upstream's one. The smallest clusters need only kubeadm's minimums.
func (s masterSize) least() (cores, memoryGB int) {
	if s.above == 0 {
		return 0, 0
	}
	return s.cores / 2, s.memoryGB / 2
}

// usableMBPerGB allows for what the firmware and the kernel keep of a machine's nominal memory.
const usableMBPerGB = 900

func coresForSize(cores, nodes int) []verdict {
	size := sizeFor(nodes)
	if least, _ := size.least(); cores < least {
		return warn(count(cores, "core"), fmt.Sprintf("%d cores or more, and best %d, on a master of %d nodes", least, size.cores, nodes), "add cores")
	}
	return ok("%s", count(cores, "core"))
}

func memoryForSize(mb int64, nodes int) []verdict {
	size := sizeFor(nodes)
	if _, least := size.least(); mb < int64(least)*usableMBPerGB {
		return warn(fmt.Sprintf("%d MB", mb), fmt.Sprintf("%d GB or more, and best %d GB, on a master of %d nodes", least, size.memoryGB, nodes), "add memory")
	}
	return ok("%d MB", mb)
}
