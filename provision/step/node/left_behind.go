package node

import (
	"context"
	"maps"
	"net/url"
	"path"
	"slices"

	"k8s.io/client-go/tools/clientcmd"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/kube/pki"
	"github.com/ha-install/ha-install/provision/machine/hostfacts"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/session"
)

// ClusterCAFile is the CA that a node trusts.
const ClusterCAFile = kubehost.PKIDir + "/" + pki.CACert

// KeptBeforeRotation is where a master keeps /etc/kubernetes as it was under a former CA set.
func KeptBeforeRotation(fingerprint string) string {
	return path.Join(layout.PreUpgradeRoot, "certs-ca-"+fingerprint[:min(12, len(fingerprint))])
}

// lineage returns the CA sets that rotations connect with the given one, including itself. A host
// knows only the rotations that it took part in, so it asks all markers.
func lineage(c *inventory.Cluster, facts map[string]HostFacts, fingerprint string) []string {
	known := map[string]bool{fingerprint: true}
	for size := 0; size < len(known); {
		size = len(known)
		for _, f := range facts {
			if cas := f.Marker.CAs(); f.Marker.Cluster == c.Metadata.Name && slices.ContainsFunc(cas, func(ca string) bool { return known[ca] }) {
				for _, ca := range cas {
					known[ca] = true
				}
			}
		}
	}
	return slices.Sorted(maps.Keys(known))
}

// LeftBehind returns the workers that still have a CA that a rotation has replaced.
func (k *Kit) LeftBehind() []inventory.Host {
	return slices.DeleteFunc(k.Cluster.Workers(), func(ih inventory.Host) bool { return !k.Facts[ih.Name].leftBehind })
}

// findLeftBehind sets leftBehind in facts. It reads nothing unless the cluster has had a rotation,
// and a worker's marker lacks the result.
func findLeftBehind(ctx context.Context, s *session.Session, facts map[string]HostFacts) error {
	c := s.Cluster
	masters := slices.DeleteFunc(c.ControlPlanes(), func(ih inventory.Host) bool { return !facts[ih.Name].Marker.Established })
	if len(masters) == 0 {
		return nil
	}
	current := facts[masters[0].Name].Marker.CASHA256
	former := slices.DeleteFunc(lineage(c, facts, current), func(ca string) bool { return ca == current })
	suspects := slices.DeleteFunc(c.Workers(), func(ih inventory.Host) bool {
		f := facts[ih.Name]
		return !f.Node || f.Marker.CASHA256 == current || f.Marker.Cluster != "" && f.Marker.Cluster != c.Metadata.Name
	})
	if len(former) == 0 || len(suspects) == 0 {
		return nil
	}
	cas, err := readClusterCAs(ctx, s, masters, former)
	if err != nil {
		return err
	}
	behind, err := session.GatherOrLeaveOut(ctx, s, suspects, func(ctx context.Context, ih inventory.Host, h host.Host) (bool, error) {
		ca, server, err := readWorkerTrust(ctx, h)
		if err != nil || server != s.Endpoint() { // whatever its marker says, it may have joined another cluster by hand
			return false, err
		}
		if slices.Contains(cas.current, ca) {
			return system.Exists(ctx, h, layout.RestartOwedFile) // its return was interrupted
		}
		return slices.Contains(former, facts[ih.Name].Marker.CASHA256) || slices.Contains(cas.kept, ca), nil
	})
	for name, f := range facts {
		f.leftBehind = behind[name]
		facts[name] = f
	}
	return err
}

// clusterCAs are fingerprints of ca.crt on the masters: in use, and kept from before rotations.
type clusterCAs struct{ current, kept []string }

func readClusterCAs(ctx context.Context, s *session.Session, masters []inventory.Host, former []string) (cas clusterCAs, _ error) {
	paths := []string{ClusterCAFile}
	for _, set := range former {
		paths = append(paths, path.Join(KeptBeforeRotation(set), "pki", pki.CACert))
	}
	all, err := session.Gather(ctx, s, masters, func(ctx context.Context, _ inventory.Host, h host.Host) (map[string][]byte, error) {
		return system.ReadAll(ctx, h, paths...) // a master that joined later has kept nothing
	})
	for _, files := range all {
		for file, ca := range files {
			if file == ClusterCAFile {
				cas.current = append(cas.current, hostfacts.Fingerprint(ca))
			} else {
				cas.kept = append(cas.kept, hostfacts.Fingerprint(ca))
			}
		}
	}
	return cas, err
}

// readWorkerTrust returns the fingerprint of a worker's CA, and the "host:port" that its kubelet
// talks to. server is "" if the worker has not joined a cluster.
func readWorkerTrust(ctx context.Context, h host.Reader) (ca, server string, _ error) {
	files, err := system.ReadAll(ctx, h, ClusterCAFile, kubehost.KubeletConf)
	certificate, kubeconfig := files[ClusterCAFile], files[kubehost.KubeletConf]
	if certificate == nil || kubeconfig == nil {
		return "", "", err
	}
	if config, invalid := clientcmd.Load(kubeconfig); invalid == nil && len(config.Clusters) == 1 {
		for _, cluster := range config.Clusters {
			if u, invalid := url.Parse(cluster.Server); invalid == nil {
				server = u.Host
			}
		}
	}
	return hostfacts.Fingerprint(certificate), server, nil
}
