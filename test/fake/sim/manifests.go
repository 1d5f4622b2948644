package sim

import (
	"cmp"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/kubernetes/cmd/kubeadm/app/apis/kubeadm/v1beta4"
	"sigs.k8s.io/yaml"
)

// Manifests writes the static pods; kubeadm's own init gives etcd no state.
func (h *Host) Manifests(config string) error {
	if err := h.EtcdManifest(config); err != nil {
		return err
	}
	return h.ControlPlane(config)
}

// EtcdManifest simulates `kubeadm init phase etcd local`.
func (h *Host) EtcdManifest(config string) error {
	command := []string{"etcd", "--name=" + h.name}
	document := string(h.Files[config].Content)
	if etcdArg(document, "initial-cluster-state") == "existing" {
		command = append(command, "--initial-cluster-state=existing")
	}
	members := etcdArg(document, "initial-cluster")
	if members == "" {
		members = h.name + "=" + h.peerURL
	}
	var of v1beta4.ClusterConfiguration
	if err := yaml.Unmarshal([]byte(h.document(config, "ClusterConfiguration")), &of); err != nil {
		return err
	}
	tag := h.kubeadmsEtcd(h.versionIn(config))
	if local := of.Etcd.Local; local != nil && local.ImageTag != "" {
		tag = local.ImageTag
	}
	return h.manifest(config, "etcd", append(command, "--initial-advertise-peer-urls="+h.peerURL, "--initial-cluster="+members), tag)
}

// etcdArg is an argument for etcd in kubeadm's configuration; "" for none.
func etcdArg(document, name string) string {
	_, rest, _ := strings.Cut(document, "- name: "+name+"\n")
	value, found := strings.CutPrefix(strings.TrimSpace(rest), "value: ")
	value, _, _ = strings.Cut(value, "\n")
	if !found {
		return ""
	}
	return value
}

// ControlPlane simulates `kubeadm init phase control-plane all`.
func (h *Host) ControlPlane(config string) error {
	return h.writeManifests(config, controlPlaneComponents...)
}

func (h *Host) writeManifests(config string, components ...string) error {
	var of v1beta4.ClusterConfiguration
	if err := yaml.Unmarshal([]byte(h.document(config, "ClusterConfiguration")), &of); err != nil {
		return err
	}
	for component, extra := range map[string]v1beta4.ControlPlaneComponent{
		"kube-apiserver": of.APIServer.ControlPlaneComponent, "kube-controller-manager": of.ControllerManager, "kube-scheduler": of.Scheduler,
	} {
		if !slices.Contains(components, component) {
			continue
		}
		command := []string{component}
		switch component {
		case "kube-apiserver":
			command = append(command, "--advertise-address="+h.address, "--service-account-key-file="+pkiDir+"/sa.pub", "--service-account-signing-key-file="+pkiDir+"/sa.key")
		case "kube-controller-manager":
			command = append(command, "--service-account-private-key-file="+pkiDir+"/sa.key", rootCAFlag+pkiDir+"/ca.crt")
		}
		command = append(command, networkFlags(component, of.Networking)...)
		for _, arg := range extra.ExtraArgs {
			command = append(command, "--"+arg.Name+"="+arg.Value)
		}
		if err := h.manifest(config, component, command, h.versionIn(config), extra.ExtraVolumes...); err != nil {
			return err
		}
	}
	return nil
}

// versionIn returns the Kubernetes version in a kubeadm configuration. kubeadm must have the
// same version.
func (h *Host) versionIn(config string) string {
	_, version, _ := strings.Cut(string(h.Files[config].Content), "kubernetesVersion: ")
	version, _, _ = strings.Cut(version, "\n")
	if is := h.programVersion("kubeadm"); is != version {
		h.w.t.Errorf("sim: %s: kubeadm %s writes manifests of %q", h.name, is, version)
	}
	return version
}

// programVersion is the version of a program of the bundle: "the program NAME VERSION".
func (h *Host) programVersion(name string) string {
	return strings.TrimPrefix(string(h.Files["/usr/local/bin/"+name].Content), "the program "+name+" ")
}

func (h *Host) manifest(config, component string, command []string, version string, volumes ...v1beta4.HostPathMount) error {
	pod := corev1.Pod{TypeMeta: metav1.TypeMeta{APIVersion: "v1", Kind: "Pod"}, ObjectMeta: metav1.ObjectMeta{Name: component}}
	pod.Spec.Containers = []corev1.Container{{Name: component, Image: "registry.k8s.io/" + component + ":" + version, Command: command}}
	for _, v := range volumes {
		if v.MountPath != v.HostPath { // the others change no path
			pod.Spec.Volumes = append(pod.Spec.Volumes, corev1.Volume{Name: v.Name, VolumeSource: corev1.VolumeSource{HostPath: &corev1.HostPathVolumeSource{Path: v.HostPath}}})
			pod.Spec.Containers[0].VolumeMounts = append(pod.Spec.Containers[0].VolumeMounts, corev1.VolumeMount{Name: v.Name, MountPath: v.MountPath})
		}
	}
	if component == "etcd" || component == "kube-apiserver" {
		if err := h.addProbes(&pod.Spec.Containers[0], config); err != nil {
			return err
		}
	}
	data, err := yaml.Marshal(pod)
	if err != nil {
		return err
	}
	h.Put("/etc/kubernetes/manifests/"+component+".yaml", 0o600, string(data))
	return nil
}

// addProbes gives a container the limits of kubeadm's probes, and those of the first patch that the documents name.
func (h *Host) addProbes(c *corev1.Container, config string) error {
	c.StartupProbe, c.LivenessProbe = &corev1.Probe{FailureThreshold: 24}, &corev1.Probe{FailureThreshold: 8}
	_, directory, patched := strings.Cut(h.document(config, "InitConfiguration"), "patches:\n  directory: ")
	if !patched {
		return nil
	}
	directory, _, _ = strings.Cut(directory, "\n")
	if len(h.under(directory)) == 0 {
		return h.failure([]string{"kubeadm"}, 1, "could not list patch files for path "+directory)
	}
	first, _, _ := strings.Cut(string(h.Files[directory+"/"+c.Name+"+strategic.yaml"].Content), "---\n")
	var patch corev1.Pod
	if err := yaml.Unmarshal([]byte(first), &patch); err != nil {
		return err
	}
	for _, own := range patch.Spec.Containers {
		if own.StartupProbe != nil && own.LivenessProbe != nil {
			c.StartupProbe.FailureThreshold = cmp.Or(own.StartupProbe.FailureThreshold, c.StartupProbe.FailureThreshold)
			c.LivenessProbe.FailureThreshold = cmp.Or(own.LivenessProbe.FailureThreshold, c.LivenessProbe.FailureThreshold)
		}
	}
	return nil
}

// imageTag is the tag of a static pod's image.
func imageTag(manifest []byte) string {
	var pod corev1.Pod
	if yaml.Unmarshal(manifest, &pod) != nil || len(pod.Spec.Containers) != 1 {
		return ""
	}
	image := pod.Spec.Containers[0].Image
	return image[strings.LastIndex(image, ":")+1:]
}

// EtcdCommand is the command line of the etcd that runs; empty when none does.
func (h *Host) EtcdCommand() []byte {
	var pod corev1.Pod
	if h.serving() == nil || yaml.Unmarshal(h.Files[etcdManifest].Content, &pod) != nil {
		return nil
	}
	return []byte(strings.Join(pod.Spec.Containers[0].Command, " ") + "\n")
}

// document returns the document of the given kind from a kubeadm configuration, or "".
func (h *Host) document(config, kind string) string {
	for document := range strings.SplitSeq(string(h.Files[config].Content), "---\n") {
		if strings.Contains(document, "kind: "+kind+"\n") {
			return document
		}
	}
	return ""
}

// Keep stores a copy of a kubeadm configuration under another name.
func (h *Host) Keep(config, name string) error {
	h.Put("/var/lib/ha-install/kubeadm/"+name, 0o600, string(h.Files[config].Content))
	return nil
}
