package hostpkg

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/base/shell"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/software/distribution"
)

// Mode says how far UpgradeKubernetes goes.
type Mode string

// The modes. The scripts know their values.
const (
	Download Mode = "download"
	Install  Mode = "install"
)

var followFunction = shell.Script(scripts, "hostpkg/follow.sh", nil)
var aptKubernetesScript = shell.Script(scripts, "hostpkg/apt_kubernetes.sh", shell.Values{"FOLLOW": followFunction})
var dnfKubernetesScript = shell.Script(scripts, "hostpkg/dnf_kubernetes.sh", shell.Values{"FOLLOW": followFunction})

// UpgradeKubernetes gets one release, such as v1.36.8, of the named packages from the host's repositories.
func UpgradeKubernetes(ctx context.Context, h host.Host, family *distribution.Family, mode Mode, release string, names []string) error {
	script := aptKubernetesScript
	if family.Format == distribution.RPM {
		script = dnfKubernetesScript
	}
	argv := append([]string{"sh", "-c", script, "sh", string(mode), strings.TrimPrefix(release, "v")}, names...)
	err := kubehost.RunStep(ctx, h, "packages-"+string(mode), phase.Sayer(ctx), argv...)
	if errors.As(err, new(*kubehost.StepError)) {
		return fmt.Errorf("%w\nrun: give %s a repository with Kubernetes %s, or set spec.adopted.packages: false", err, h.Name(), release)
	}
	return err
}
