package settings

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/inventory"
)

const defaultRepository = "registry.k8s.io"

// Images warns once about each imageRepository that names images otherwise than the bundle
// does. It is not an error: hosts that reach that registry pull from it.
func Images(c *inventory.Cluster, bundled []string) []inventory.Issue {
	doc, ok := mergedConfiguration(c)
	if !ok {
		return nil
	}
	k := &checker{cluster: c}
	for _, image := range []string{apiServer.name, controllerManager.name, scheduler.name, "kube-proxy", "pause", etcd.name, "coredns"} {
		field, repository := doc.repositoryOf(image)
		var held []string
		for _, ref := range bundled {
			if dir, base := path.Split(ref); strings.HasPrefix(base, image+":") {
				held = append(held, path.Clean(dir))
			}
		}
		told := slices.ContainsFunc(k.warnings, func(i inventory.Issue) bool { return i.Path == field })
		if len(held) > 0 && !slices.Contains(held, repository) && !told {
			k.warnAt(field, fmt.Sprintf("the cluster asks for %s/%s, but the bundle holds %s/%[2]s, so every host must pull its images", repository, image, held[0]),
				"to use the bundle's, write imageRepository: "+held[0])
		}
	}
	return k.warnings
}

// repositoryOf follows kubeadm's GetEtcdImage and GetDNSImage.
func (d configuration) repositoryOf(image string) (field, repository string) {
	repository = cmp.Or(d.ImageRepository, defaultRepository)
	switch {
	case image == etcd.name && d.Etcd.Local.ImageRepository != "":
		return clusterField + ".etcd.local.imageRepository", d.Etcd.Local.ImageRepository
	case image == "coredns" && d.DNS.ImageRepository != "":
		field, repository = clusterField+".dns.imageRepository", d.DNS.ImageRepository
	default:
		field = clusterField + ".imageRepository"
	}
	if image == "coredns" && repository == defaultRepository {
		repository += "/coredns"
	}
	return field, repository
}
