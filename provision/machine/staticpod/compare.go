package staticpod

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"maps"
	"net"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/parallel"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/templates/timing"
)

const apiServer = "kube-apiserver"

// Differences has a sentence for each component whose process has other flags than its manifest.
// It leaves out their values, which may be secret, and the components named in except.
func (m Master) Differences(except ...string) (all []string) {
	for _, component := range inventory.StaticPods {
		manifest, known := m.Manifests[component]
		// A wrapper, such as a shell, may pass on any flags.
		if !known || slices.Contains(except, component) || len(manifest.command()) == 0 || path.Base(manifest.command()[0]) != component {
			continue
		}
		for _, p := range m.running(component) {
			if flags := differingFlags(manifest.command(), p.command); len(flags) > 0 {
				all = append(all, fmt.Sprintf("%s runs with other values than its manifest for %s", component, strings.Join(flags, ", ")))
				break
			}
		}
	}
	return all
}

// differingFlags names the flags that only one command has, or that have different values.
func differingFlags(wanted, running []string) (names []string) {
	want, is := flagsOf(wanted), flagsOf(running)
	both := maps.Clone(want)
	maps.Copy(both, is)
	for _, name := range slices.Sorted(maps.Keys(both)) {
		expanded := slices.ContainsFunc(want[name], func(value string) bool { return strings.Contains(value, "$(") || strings.Contains(value, "$$") })
		if expanded && len(want[name]) == len(is[name]) { // the kubelet fills in variables
			continue
		}
		if !slices.Equal(want[name], is[name]) {
			names = append(names, name)
		}
	}
	return names
}

// flagsOf returns the values of a command's flags, by their names with dashes.
func flagsOf(command []string) map[string][]string {
	flags := map[string][]string{}
	for _, arg := range command {
		if name, value, _ := strings.Cut(arg, "="); strings.HasPrefix(name, "-") {
			flags[name] = append(flags[name], value)
		}
	}
	return flags
}

// slack covers the kernel's boot time, which it reports in whole seconds.
const slack = 2 * time.Second

// UnreadFiles returns the audit and admission files that changed after the API server started.
// It reads them only then. A date in the future says nothing, and no restart would overtake it.
func (m Master) UnreadFiles() []string {
	keys := m.APIServerFlags()[EncryptionFlag] // only a rotation may restart it for those
	return slices.DeleteFunc(m.changedFiles(), func(file string) bool { return file == keys })
}

// ChangedSinceStart reports whether the running API server is older than one of the files that it has read.
func (m Master) ChangedSinceStart(file string) bool { return slices.Contains(m.changedFiles(), file) }

func (m Master) changedFiles() (paths []string) {
	for _, file := range slices.Sorted(maps.Keys(m.written)) {
		at := m.written[file]
		unread := func(p process) bool {
			return at.Sub(p.began) > slack && slices.ContainsFunc(p.command, func(arg string) bool { return strings.HasSuffix(arg, "="+file) })
		}
		if at.Sub(m.now) <= slack && slices.ContainsFunc(m.running(apiServer), unread) {
			paths = append(paths, file)
		}
	}
	return paths
}

// Age is how long a component's process has run; 0 if it has none.
func (m Master) Age(component string) (age time.Duration) {
	for _, p := range m.running(component) {
		age = max(age, m.now.Sub(p.began))
	}
	return age
}

// Probe sends the manifests' startup and readiness probes through d, all at once.
func (m Master) Probe(ctx context.Context, d kube.Dialer) error {
	errs := parallel.Map(inventory.StaticPods, func(component string) error {
		pod := m.Manifests[component].Pod
		pod.Name, pod.Status.PodIP = component+"-"+m.host.Name, m.host.IP().String()
		return kube.ProbePod(ctx, d, &pod)
	})
	return errors.Join(errs...)
}

// AllDifferences adds the containers' images and the served certificate to Differences.
func (m Master) AllDifferences(ctx context.Context, h host.Reader, except ...string) ([]string, error) {
	var images, certificate []string
	var imagesErr, certificateErr error
	var wg sync.WaitGroup
	wg.Go(func() { images, imagesErr = m.OtherImages(ctx, h, except...) })
	wg.Go(func() { certificate, certificateErr = m.otherCertificate(ctx, h) })
	wg.Wait()
	return slices.Concat(m.Differences(except...), images, certificate), errors.Join(imagesErr, certificateErr)
}

// OtherImages has a sentence for each component whose container was not made from its manifest's
// image. A component that does not run is an error. It leaves out those named in except.
func (m Master) OtherImages(ctx context.Context, h host.Reader, except ...string) (all []string, err error) {
	images, err := ctrColumn(ctx, h, "containers", 1)
	if failed, ran := errors.AsType[*host.RunError](err); ran { // an adopted host may have its socket elsewhere
		phase.Tell(ctx, m.host.Name+": did not compare the components' images with their manifests, because ctr fails: "+strings.TrimSpace(failed.Stderr))
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	// containerd records any one of an image's names.
	digests := sync.OnceValues(func() (map[string]string, error) { return ctrColumn(ctx, h, "images", 2) })
	for _, component := range inventory.StaticPods {
		if slices.Contains(except, component) {
			continue
		}
		manifest, known := m.Manifests[component]
		processes := m.running(component)
		if !known || len(processes) == 0 {
			return nil, fmt.Errorf("control plane of %s: %s (not running)", m.host.Name, component)
		}
		is, want := images[processes[0].container], manifest.Image()
		if is != "" && tagOf(is) == tagOf(want) {
			continue
		}
		digest, err := digests()
		if err != nil {
			return nil, err
		}
		if digest[is] == "" || digest[is] != digest[want] && !strings.HasSuffix(want, "@"+digest[is]) {
			all = append(all, fmt.Sprintf("%s runs the image %q, and its manifest has %q", component, is, want))
		}
	}
	return all, nil
}

func tagOf(image string) string { return image[strings.LastIndex(image, ":")+1:] }

// ctrColumn returns one column of a list of containerd's, by its first column.
func ctrColumn(ctx context.Context, h host.Reader, list string, column int) (map[string]string, error) {
	out, err := h.Query(ctx, "ctr", "-n", "k8s.io", list, "ls")
	values := map[string]string{}
	for line := range strings.Lines(string(out)) {
		if fields := strings.Fields(line); len(fields) > column {
			values[fields[0]] = fields[column]
		}
	}
	return values, err
}

// handshakeTimeout covers a few round trips on a slow link.
const handshakeTimeout = 5 * time.Second

// otherCertificate has a sentence if the API server presents another certificate than its manifest
// names. It has none if the answer depends on the name asked for, or the host has the file elsewhere.
func (m Master) otherCertificate(ctx context.Context, h host.Reader) ([]string, error) {
	manifest, known := m.Manifests[apiServer]
	if !known {
		return nil, fmt.Errorf("%s: %s is missing or damaged", m.host.Name, Path(apiServer))
	}
	flags := flagsOf(manifest.command())
	files := flags["--tls-cert-file"]
	if len(files) == 0 || len(flags["--tls-sni-cert-key"]) > 0 || !mountedInPlace(manifest, files[len(files)-1]) {
		return nil, nil
	}
	file := files[len(files)-1]
	stored, err := system.ReadCertificate(ctx, h, file)
	if err != nil {
		return nil, failure.OnHost(m.host.Name, err)
	}
	served, err := servedCertificate(ctx, h, m.host.IP().String())
	if err != nil || bytes.Equal(served.Raw, stored.Raw) {
		return nil, err
	}
	return []string{fmt.Sprintf("%s presents the certificate %x, and %s has %x", apiServer, served.SerialNumber, file, stored.SerialNumber)}, nil
}

// mountedInPlace reports whether a file has the same path on the host as in the container.
func mountedInPlace(m Manifest, file string) bool {
	for _, mount := range m.Pod.Spec.Containers[0].VolumeMounts {
		for _, v := range m.Pod.Spec.Volumes {
			if v.Name == mount.Name && strings.HasPrefix(file+"/", mount.MountPath+"/") && (v.HostPath == nil || v.HostPath.Path != mount.MountPath) {
				return false
			}
		}
	}
	return true
}

// servedCertificate trusts nobody, so the handshake ends with the certificate that it refused.
func servedCertificate(ctx context.Context, d kube.Dialer, ip string) (*x509.Certificate, error) {
	ctx, cancel := timing.WithTimeout(ctx, handshakeTimeout, timing.HandshakeTrips)
	defer cancel()
	raw, err := d.DialContext(ctx, "tcp", net.JoinHostPort(ip, layout.APIPort))
	if err != nil {
		return nil, err
	}
	conn := tls.Client(raw, &tls.Config{RootCAs: x509.NewCertPool(), ServerName: ip, MinVersion: tls.VersionTLS12})
	defer func() { _ = conn.Close() }() // nothing was sent
	err = conn.HandshakeContext(ctx)
	if refused, is := errors.AsType[*tls.CertificateVerificationError](err); is && len(refused.UnverifiedCertificates) > 0 {
		return refused.UnverifiedCertificates[0], nil
	}
	return nil, fmt.Errorf("%s presents no certificate: %w", ip, err)
}
