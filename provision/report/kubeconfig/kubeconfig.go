package kubeconfig

import (
	"context"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"path"
	"slices"
	"time"

	"k8s.io/client-go/tools/clientcmd"
	clientcmdapi "k8s.io/client-go/tools/clientcmd/api"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/kube/pki"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/run/state"
	"github.com/ha-install/ha-install/templates/timing"
)

// Admin fetches the administrator's kubeconfig from the first master that
// has one and names its cluster, user and context after the cluster, so that
// it can be merged with others.
func Admin(ctx context.Context, s *session.Session) (*clientcmdapi.Config, error) {
	var seen []error
	for _, ih := range s.Cluster.ControlPlanes() {
		data, err := s.On(ih.Name).ReadFile(ctx, kubehost.AdminConf)
		if err == nil {
			config, err := renameKubeconfig(data, entryName(ctx, s), "https://"+s.Endpoint())
			if err == nil {
				leadToMasters(config, s.Cluster, ih)
				err = outlastRotation(ctx, s, config)
			}
			return config, err
		}
		seen = append(seen, failure.OnHost(ih.Name, err))
	}
	return nil, fmt.Errorf("could not read a kubeconfig from any master; check the cluster with `ha-install status INVENTORY`, or create it with apply:\n%w", phase.Join(seen...))
}

// outlastRotation gives a login of the old CA a certificate of the new one. A master that has joined, or
// was upgraded, during a rotation has such a login, and --finish would end it.
func outlastRotation(ctx context.Context, s *session.Session, config *clientcmdapi.Config) error {
	rotation, err := readRotation(ctx, s)
	if rotation == nil {
		return err
	}
	current := config.Contexts[config.CurrentContext]
	user, cluster := config.AuthInfos[current.AuthInfo], config.Clusters[current.Cluster]
	if !rotation.OfOldCA(user.ClientCertificateData) {
		return nil
	}
	user.ClientCertificateData, user.ClientKeyData, err = rotation.Reissue(user.ClientCertificateData, user.ClientKeyData, time.Now())
	others, _ := rotation.WithoutOld(cluster.CertificateAuthorityData)
	for _, c := range config.Clusters { // with local balancers, there is one for each master
		c.CertificateAuthorityData = slices.Concat(rotation.Trust(), others)
	}
	return err
}

// readRotation asks all masters that answer: one that an earlier release has joined has no record.
func readRotation(ctx context.Context, s *session.Session) (*pki.Rotation, error) {
	for _, ih := range s.Connected(s.Cluster.ControlPlanes()) {
		if rotation, err := state.RotationRecord.Read(ctx, s.On(ih.Name)); rotation != nil || err != nil {
			return rotation, failure.OnHost(ih.Name, err)
		}
	}
	return nil, nil
}

// Issued is a user's kubeconfig. It is a secret.
type Issued struct {
	Config   *clientcmdapi.Config
	NotAfter time.Time // of its certificate
}

// ForUser has the cluster sign a user certificate through the first ready API
// server. It then checks from that master that the endpoint authenticates the user. It
// changes no host and needs no lock: it only creates a temporary signing request, and adds to the ledger.
func ForUser(ctx context.Context, s *session.Session, user string, groups []string, ttl time.Duration) (Issued, error) {
	var seen []error
	for _, ih := range s.Cluster.ControlPlanes() {
		client, err := s.API(ctx, ih)
		if err == nil {
			err = client.Readyz(ctx)
		}
		if err != nil {
			seen = append(seen, failure.OnHost(ih.Name, err))
			continue
		}
		issued, err := issueKubeconfig(ctx, s, ih, client, user, groups, ttl)
		return issued, failure.OnHost(ih.Name, err)
	}
	return Issued{}, fmt.Errorf("cannot sign the certificate: no API server is ready; check the cluster with `ha-install status INVENTORY`:\n%w", phase.Join(seen...))
}

func issueKubeconfig(ctx context.Context, s *session.Session, ih inventory.Host, client *kube.Client, user string, groups []string, ttl time.Duration) (Issued, error) {
	h := s.On(ih.Name)
	ca, cert, key, err := signUser(ctx, s, h, client, user, groups, ttl)
	if err != nil {
		return Issued{}, err
	}
	issued, err := newUserKubeconfig(s.Cluster.Metadata.Name, "https://"+s.Endpoint(), user, ca, cert, key)
	if err != nil {
		return Issued{}, err
	}
	if err := verifyIdentity(ctx, s, h, issued.Config, user, groups); err != nil {
		return Issued{}, fmt.Errorf("discarded the signed certificate of %s: %w; check the endpoint with `ha-install status INVENTORY`", user, err)
	}
	if err := record(ctx, client, cert, s.Operation.Operator); err != nil {
		return Issued{}, fmt.Errorf("discarded the signed certificate of %s, because the cluster did not record it: %w", user, err)
	}
	leadToMasters(issued.Config, s.Cluster, ih)
	return issued, nil
}

// signUser returns the CAs that a user trusts, and a certificate with its key. During a rotation
// the cluster still signs with the old CA, so the new one signs here.
func signUser(ctx context.Context, s *session.Session, h state.FileReader, client *kube.Client, user string, groups []string, ttl time.Duration) (ca, cert, key []byte, err error) {
	rotation, err := readRotation(ctx, s)
	if err != nil {
		return nil, nil, nil, err
	}
	if rotation != nil {
		cert, key, err = rotation.ClientCertificate(time.Now(), user, groups, ttl)
		return rotation.Trust(), cert, key, err
	}
	if ca, err = h.ReadFile(ctx, path.Join(kubehost.PKIDir, "ca.crt")); err == nil {
		cert, key, err = client.IssueUser(ctx, user, groups, ttl)
	}
	return ca, cert, key, err
}

// verifyIdentity checks from a host that the endpoint authenticates config as user and groups.
func verifyIdentity(ctx context.Context, s *session.Session, from kube.Dialer, config *clientcmdapi.Config, user string, groups []string) error {
	data, err := clientcmd.Write(*config)
	if err != nil {
		return err
	}
	client, err := kube.NewClientOver(timing.LinkOf(ctx), from, s.Endpoint(), data, nil)
	if err != nil {
		return err
	}
	name, in, err := client.WhoAmI(ctx)
	if err != nil {
		return fmt.Errorf("the endpoint %s: %w", s.Endpoint(), err)
	}
	missing := slices.DeleteFunc(slices.Clone(groups), func(g string) bool { return slices.Contains(in, g) })
	if name != user || len(missing) > 0 {
		return fmt.Errorf("the endpoint %s authenticates it as %q in groups %q", s.Endpoint(), name, in)
	}
	return nil
}

func newUserKubeconfig(cluster, server, user string, ca, cert, key []byte) (Issued, error) {
	block, _ := pem.Decode(cert)
	if block == nil {
		return Issued{}, fmt.Errorf("the cluster did not return a PEM certificate")
	}
	parsed, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		return Issued{}, err
	}
	name := user + "@" + cluster // cannot collide with the administrator's entry
	config := clientcmdapi.NewConfig()
	config.Clusters[cluster] = &clientcmdapi.Cluster{Server: server, CertificateAuthorityData: ca}
	config.AuthInfos[name] = &clientcmdapi.AuthInfo{ClientCertificateData: cert, ClientKeyData: key}
	config.Contexts[name] = &clientcmdapi.Context{Cluster: cluster, AuthInfo: name}
	config.CurrentContext = name
	return Issued{config, parsed.NotAfter}, nil
}

func renameKubeconfig(data []byte, name, server string) (*clientcmdapi.Config, error) {
	config, err := clientcmd.Load(data)
	if err != nil {
		return nil, err
	}
	current := config.Contexts[config.CurrentContext]
	if current == nil || config.Clusters[current.Cluster] == nil || config.AuthInfos[current.AuthInfo] == nil {
		return nil, fmt.Errorf("the kubeconfig has no current context")
	}
	cluster, user := config.Clusters[current.Cluster], config.AuthInfos[current.AuthInfo]
	cluster.Server = server
	out := clientcmdapi.NewConfig()
	admin := name + "-admin"
	out.Clusters[name], out.AuthInfos[admin] = cluster, user
	out.Contexts[name] = &clientcmdapi.Context{Cluster: name, AuthInfo: admin}
	out.CurrentContext = name
	return out, nil
}
