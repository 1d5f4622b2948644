package timers

import (
	"context"
	"crypto/tls"
	"regexp"

	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/run/gatekeeper"
	"github.com/ha-install/ha-install/provision/run/resident"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/run/state"
	"github.com/ha-install/ha-install/provision/step/node"
	"github.com/ha-install/ha-install/templates"
)

// localMaster is the local master as the source of a backup.
type localMaster struct {
	resident.Master
	carried *templates.Carried
}

func (m localMaster) CommonSecrets(ctx context.Context) (*node.Secrets, error) {
	secrets, err := node.ReadSecrets(ctx, m, m.Cluster, m.carried)
	if err == nil {
		secrets.Carried = append(secrets.Carried, gatekeeper.Archived(ctx, m)...)
	}
	return secrets, err
}

func (m localMaster) CAFingerprint(ctx context.Context) string {
	seen, err := state.ReadMarker(ctx, m)
	if err != nil || seen.Cluster != m.Cluster {
		return ""
	}
	return seen.CASHA256
}

func (m localMaster) RunningVersion(ctx context.Context, _ string) string {
	pod, err := m.ReadFile(ctx, layout.APIServerManifest)
	if err != nil {
		return ""
	}
	v, _ := state.ImageVersion(layout.APIServerManifest, pod)
	return v
}

// lastingTLS is for a client of etcd that reconnects by itself, for years. It reads its certificate for each connection.
func (m localMaster) lastingTLS(ctx context.Context) (*tls.Config, error) {
	cfg, err := session.EtcdClientTLS(ctx, m)
	if err != nil {
		return nil, err
	}
	cfg.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
		current, err := session.EtcdClientTLS(ctx, m)
		if err != nil {
			return nil, err
		}
		return &current.Certificates[0], nil
	}
	return cfg, nil
}

var prefixFlag = regexp.MustCompile(`--etcd-prefix=([^\s"']+)`)

// storagePrefix returns the prefix of the API server's keys in etcd.
func (m localMaster) storagePrefix(ctx context.Context) string {
	pod, _ := m.ReadFile(ctx, layout.APIServerManifest) // the default is the best guess without it
	if flag := prefixFlag.FindSubmatch(pod); flag != nil {
		return backup.CleanPrefix(string(flag[1]))
	}
	return backup.DefaultPrefix
}
