package inventory

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/inventory/serverurl"
)

// Signed lists the values of spec.software.skipSignatures.
var Signed = []string{"all", "kubeadm", "kubelet", "kubectl", "containerd", "runc", "packages",
	"kube-apiserver", "kube-controller-manager", "kube-scheduler", "kube-proxy", "etcd", "coredns", "pause", "busybox",
	"images", "flannel", "kube-router", "cilium"}

const softwarePath = "spec.software"

func (v *validator) software() {
	s := v.c.Spec.Software
	oneOf(v, softwarePath+".source", s.Source, SourceUpstream, SourceBundle, SourceInstalled)
	switch {
	case v.HasError(softwarePath + ".source"):
		return
	case s.Source == SourceBundle:
		v.required(softwarePath+".bundle", s.Bundle, "want the path of the bundle, or source: installed when the hosts have the software")
	case v.Given(softwarePath + ".bundle"):
		v.err(softwarePath+".bundle", "no bundle is used with source "+string(s.Source), "remove it, or set source: bundle")
	}
	if s.Source == SourceUpstream {
		v.mirror(s.Mirror)
		v.mirrorFor(s.MirrorFor)
		v.downloads(s)
		return
	}
	for _, field := range []string{".mirror", ".mirrorFor", ".trust", ".extraTrust", ".skipSignatures", ".versions"} {
		if v.Given(softwarePath + field) {
			v.err(softwarePath+field, "nothing is downloaded with source "+string(s.Source), "remove it, or use source: upstream")
		}
	}
}

func (v *validator) mirror(m Mirror) {
	const path = softwarePath + ".mirror"
	if u, err := serverurl.Mirror(m.Files); m.Files != "" && err != nil {
		v.err(path+".files", err.Error(), "want a URL such as https://mirror.example.com/files")
	} else if err == nil && u.User != nil {
		v.err(path+".files", "the URL holds a login", "remove the field, and put the URL into HA_INSTALL_MIRROR_FILES")
	}
	if _, err := serverurl.ImageMirror(m.Images); err != nil {
		v.err(path+".images", err.Error(), "want a registry such as registry.example.com:5000")
	}
}

func (v *validator) mirrorFor(mirrors map[string]string) {
	const path = softwarePath + ".mirrorFor"
	for _, source := range slices.Sorted(maps.Keys(mirrors)) {
		if _, err := serverurl.SourceMirror(source, mirrors[source]); err != nil {
			v.err(path, err.Error(), "want an entry such as ghcr.io: registry.example.com/ghcr")
		} else if u, _ := serverurl.Mirror(mirrors[source]); u.User != nil {
			v.err(path, source+": the URL holds a login", "remove the entry, and put it into HA_INSTALL_MIRROR_FOR")
		}
		v.noEscapedControl(path, mirrors[source])
	}
}

var componentVersion = regexp.MustCompile(`^[vV]?[0-9]+\.[0-9]+\.[0-9]+$`)

// Check returns what is wrong with the versions, by field name.
func (s SoftwareVersions) Check() map[string]error {
	wrong := map[string]error{}
	for field, version := range map[string]string{"containerd": s.Containerd, "runc": s.Runc, "cniPlugins": s.CNIPlugins} {
		switch {
		case version == "":
		case !componentVersion.MatchString(version):
			wrong[field] = fmt.Errorf("%q is not a release with three numbers", version)
		case field == "containerd" && strings.HasPrefix(strings.TrimLeft(version, "vV"), "1."):
			wrong[field] = fmt.Errorf("%s is too old: the configuration needs containerd 2", version)
		}
	}
	return wrong
}

func (v *validator) downloads(s Software) {
	for i, name := range s.SkipSignatures {
		if !slices.Contains(Signed, strings.ToLower(name)) {
			oneOf(v, fmt.Sprintf("%s.skipSignatures[%d]", softwarePath, i), name, Signed...)
		}
	}
	for field, err := range s.Versions.Check() {
		v.err(softwarePath+".versions."+field, err.Error(), "remove it to get the tested version")
	}
}
