package scenario

import (
	"regexp"
	"strings"

	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/machine/certs"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/run/state"
	"github.com/ha-install/ha-install/templates"
)

// AppliedFile is the masters' record of the last applied inventory.
const AppliedFile = kubehost.ConfigDir + "/inventory.json"

// Placeholder returns a placeholder for a file that contains random keys or IDs, else "". Pass it
// to World.Snapshot to compare two worlds.
func Placeholder(p string) string {
	switch {
	case strings.HasPrefix(p, "/etc/kubernetes/") && strings.HasSuffix(p, ".conf"):
		return "a kubeconfig"
	case strings.HasPrefix(p, certs.KubeletDir):
		return "a kubelet's certificate"
	case strings.HasPrefix(p, "/var/lib/kubelet/pods/"):
		return "a pod's token"
	case strings.HasPrefix(p, layout.EtcdMemberDir):
		return "a member's data"
	case p == AppliedFile:
		return "the record of the inventory"
	case p == state.RestoreRecord.Path:
		return "a restore's note"
	}
	return secretPlaceholder(p)
}

// secretPlaceholder returns a placeholder for a file of cluster-wide random data, else "".
func secretPlaceholder(p string) string {
	switch {
	case strings.HasPrefix(p, kubehost.PKIDir+"/"), p == templates.HAProxyCAPath, p == state.RotationRecord.Path:
		return "of the CA set"
	case p == templates.EncryptionConfigPath:
		return "the encryption key"
	case p == backup.IdentityPath:
		return "the cluster's identity"
	case p == layout.MarkerFile:
		return "the cluster's marker"
	}
	return ""
}

// normalize drops from a snapshot what varies between runs: step records, files that were moved
// aside, restart times, lease holders, and the revisions of Cilium's release, which count the attempts.
func normalize(snapshot string) string {
	var kept []string
	for line := range strings.Lines(snapshot) {
		if before, _, held := strings.Cut(line, `"holderIdentity"`); held {
			line = before + "\n"
		}
		if strings.Contains(line, "/sh.helm.release.v1.cilium.") {
			continue
		}
		if strings.Contains(line, "/kubeadm/column-renew.yaml ") { // the input of a step that a boot can make needless
			continue
		}
		line = varying.ReplaceAllString(line, "varies")
		if !strings.Contains(line, "/var/lib/ha-install/steps/") && !strings.Contains(line, ".ha-install-") && !strings.Contains(line, layout.PreUpgradeRoot+"/certs-") {
			kept = append(kept, line)
		}
	}
	return strings.Join(kept, "")
}

// varying matches the annotation of a rollout restart, a Node's boot ID, an owner's UID, and the record with that revision.
var varying = regexp.MustCompile(`"(kubectl.kubernetes.io/restartedAt|bootID)":"[^"]*"|"uid":"[^"]*"}]|/ha-install-addon-cilium .*`)
