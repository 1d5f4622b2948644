package inventory

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/inventory/strictyaml"
)

// PackagesOf returns the sorted names of the system packages that the inventory asks for on these hosts.
func (c *Cluster) PackagesOf(hosts ...Host) (names []string) {
	for _, h := range hosts {
		names = append(names, h.Packages...)
		if i := slices.Index(c.GroupNames(), h.Group); i >= 0 {
			names = append(names, c.Spec.Groups[i].Packages...)
		}
		if h.Role != RoleLoadBalancer {
			names = append(names, c.Spec.Packages...)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// packageName excludes what apt or dnf would read as an option, a version, a pattern or a file. apt
// removes a package whose name is given with a final dash.
var packageName = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9_+.-]*[A-Za-z0-9+]$`)

// clashingPackages bring a second kubelet or container runtime, with a unit of the same name as ours.
var clashingPackages = []string{"kubeadm", "kubelet", "containerd", "containerd.io", "cri-o"}

func (v *validator) packages(path string, names []string) {
	for i, name := range names {
		switch at := fmt.Sprintf("%s[%d]", path, i); {
		case v.HasError(at):
		case !packageName.MatchString(name), strings.HasSuffix(name, ".deb"), strings.HasSuffix(name, ".rpm"):
			v.err(at, strictyaml.Quote(name)+" is not the name of a package", "want one name in each entry, without a version, such as open-iscsi")
		case slices.Contains(clashingPackages, name):
			v.err(at, name+" would replace a program that the cluster runs on", "remove it; spec.software says where those come from")
		}
	}
}
