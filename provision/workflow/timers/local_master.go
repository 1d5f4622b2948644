package timers

import (
	"context"
	"os"
	"path/filepath"
	"regexp"

	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/run/gatekeeper"
	"github.com/ha-install/ha-install/provision/run/state"
	"github.com/ha-install/ha-install/provision/step/node"
	"github.com/ha-install/ha-install/templates"
)

// localFiles reads files on the local machine.
type localFiles struct{ root string }

func (l localFiles) ReadFile(_ context.Context, path string) ([]byte, error) {
	return os.ReadFile(filepath.Join(l.root, path))
}

// localMaster is the local master as the source of a backup.
type localMaster struct {
	localFiles
	cluster string
	carried *templates.Carried
}

func (m localMaster) CommonSecrets(ctx context.Context) (*node.Secrets, error) {
	secrets, err := node.ReadSecrets(ctx, m, m.cluster, m.carried)
	if err == nil {
		secrets.Carried = append(secrets.Carried, gatekeeper.Archived(ctx, m)...)
	}
	return secrets, err
}

func (m localMaster) CAFingerprint(ctx context.Context) string {
	seen, err := state.ReadMarker(ctx, m)
	if err != nil || seen.Cluster != m.cluster {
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

var prefixFlag = regexp.MustCompile(`--etcd-prefix=([^\s"']+)`)

// storagePrefix returns the prefix of the API server's keys in etcd.
func (m localMaster) storagePrefix(ctx context.Context) string {
	pod, _ := m.ReadFile(ctx, layout.APIServerManifest) // the default is the best guess without it
	if flag := prefixFlag.FindSubmatch(pod); flag != nil {
		return backup.CleanPrefix(string(flag[1]))
	}
	return backup.DefaultPrefix
}
