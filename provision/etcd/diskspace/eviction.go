package diskspace

import (
	"strconv"
	"strings"

	"k8s.io/apimachinery/pkg/api/resource"
	"sigs.k8s.io/yaml"
)

// defaultEviction is the kubelet's threshold for images, which is the highest of its defaults.
const defaultEviction = "15%"

// Eviction is the free space below which a kubelet with that configuration file evicts pods, on a disk of
// total bytes. It assumes that the disk has both the pods and the images. Without a file, the defaults hold.
func Eviction(total int64, kubeletConfig []byte) (bytes int64) {
	var c struct {
		EvictionHard, EvictionSoft   map[string]string
		MergeDefaultEvictionSettings bool
	}
	_ = yaml.Unmarshal(kubeletConfig, &c) // a kubelet does not start with a broken one
	_, ownForImages := c.EvictionHard["imagefs.available"]
	if len(c.EvictionHard) == 0 || c.MergeDefaultEvictionSettings && !ownForImages {
		bytes = threshold(total, defaultEviction)
	}
	for _, signal := range []string{"nodefs.available", "imagefs.available"} {
		bytes = max(bytes, threshold(total, c.EvictionHard[signal]), threshold(total, c.EvictionSoft[signal]))
	}
	return bytes
}

// threshold reads a share or a quantity. For the kubelet, 100% turns a signal off.
func threshold(total int64, value string) int64 {
	if share, is := strings.CutSuffix(value, "%"); is {
		percent, err := strconv.ParseFloat(share, 64)
		if err != nil || percent >= 100 {
			return 0
		}
		return int64(float64(total) * percent / 100)
	}
	quantity, err := resource.ParseQuantity(value)
	if err != nil {
		return 0
	}
	return quantity.Value()
}
