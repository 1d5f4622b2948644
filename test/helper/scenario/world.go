package scenario

import (
	"bytes"
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/backup/schedule"
	"github.com/ha-install/ha-install/provision/check/gate"
	"github.com/ha-install/ha-install/provision/check/preflight/linkprobe"
	"github.com/ha-install/ha-install/provision/kube/netpolicy"
	"github.com/ha-install/ha-install/provision/machine/firewall"
	"github.com/ha-install/ha-install/provision/machine/haproxy"
	"github.com/ha-install/ha-install/provision/machine/hostfiles"
	"github.com/ha-install/ha-install/provision/machine/hostpkg"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/report/history"
	"github.com/ha-install/ha-install/provision/report/status"
	"github.com/ha-install/ha-install/provision/report/versions"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/run/state"
	"github.com/ha-install/ha-install/provision/software/distribution"
	"github.com/ha-install/ha-install/provision/step/controlplane"
	"github.com/ha-install/ha-install/provision/step/etcddata"
	"github.com/ha-install/ha-install/provision/step/node"
	"github.com/ha-install/ha-install/provision/step/podnetwork"
	"github.com/ha-install/ha-install/provision/step/snapshot"
	"github.com/ha-install/ha-install/provision/workflow/adopt"
	"github.com/ha-install/ha-install/provision/workflow/drill"
	"github.com/ha-install/ha-install/provision/workflow/members"
	"github.com/ha-install/ha-install/provision/workflow/reboot"
	"github.com/ha-install/ha-install/provision/workflow/recovery"
	"github.com/ha-install/ha-install/provision/workflow/renew"
	"github.com/ha-install/ha-install/provision/workflow/upgrade"
	"github.com/ha-install/ha-install/test/fake/sim"
)

// NewWorld returns bare hosts for c that understand the product's scripts.
func NewWorld(t testing.TB, c *inventory.Cluster) *sim.World {
	w := sim.New(t, c)
	w.Script(hostfiles.EntriesScript, func(h *sim.Host, args []string) ([]byte, error) { return []byte(h.Entries(args[0])), nil })
	w.Script(node.CleanPodNetworkScript, func(h *sim.Host, _ []string) ([]byte, error) { h.Rules, h.Bridge = 0, ""; return nil, nil })
	w.StepScript(controlplane.PrepareMasterScript, func(h *sim.Host, _ []string) []func() error { return []func() error{h.Certs, h.Kubeconfigs} })
	w.StepScript(controlplane.StartLearnerScript, func(h *sim.Host, args []string) []func() error {
		return []func() error{func() error { return h.EtcdManifest(args[0]) }, func() error { return h.KubeletStart(args[0]) }}
	})
	w.StepScript(controlplane.FirstEtcdScript, func(h *sim.Host, args []string) []func() error { return h.FirstEtcd(args[0], args[1]) })
	w.StepScript(controlplane.HardenFirstEtcdScript, func(h *sim.Host, args []string) []func() error { return h.HardenFirstEtcd(args[0]) })
	w.StepScript(controlplane.FinalManifestsScript, func(h *sim.Host, args []string) []func() error { return h.FinalManifests(args[0]) })
	teachJournals(w)
	teachPackages(w)
	teachHosts(w)
	teachAdoption(w)
	teachDiagnosis(w)
	teachDecay(w)
	teachSharing(w)
	w.Script(hostfiles.CopyScript, func(h *sim.Host, args []string) ([]byte, error) { return nil, h.Copy(args[0], args[1]) })
	w.Script(hostfiles.PackagedScript, (*sim.Host).Conffiles)
	w.StepScript(controlplane.FinishJoinScript, func(h *sim.Host, _ []string) []func() error { return []func() error{h.Mark} })
	w.StepScript(controlplane.SwapEtcdManifestScript, func(h *sim.Host, args []string) []func() error { return h.Swap(args[0], args[1]) })
	w.StepScript(controlplane.SwapFilesScript, func(h *sim.Host, args []string) []func() error {
		return h.SwapFiles(args[0], args[4:], layout.RestartOwedFile)
	})
	teachUpgrades(w)
	teachRenewals(w)
	teachReboots(w)
	w.StepScript(controlplane.GracefulShutdownScript, (*sim.Host).RestartAPIServerGracefully)
	teachRestores(w)
	w.Script(drill.StartCommand("")[2], func(h *sim.Host, args []string) ([]byte, error) {
		return nil, h.InjectFault(args[5:], drill.MaxFaultDuration)
	})
	w.Script(drill.EndCommand()[2], func(h *sim.Host, _ []string) ([]byte, error) {
		if h.EndFault() {
			return []byte(drill.Held + "\n"), nil
		}
		return nil, nil
	})
	w.Script(linkprobe.RoundTripScript, func(_ *sim.Host, args []string) ([]byte, error) {
		return bytes.Repeat([]byte("0.000200\n"), len(args)-1), nil
	})
	w.Script(haproxy.DrainScript, func(h *sim.Host, args []string) ([]byte, error) { return h.Drain(args) })
	w.Script(haproxy.EnableScript, func(h *sim.Host, args []string) ([]byte, error) { return h.Enable(args) })
	w.Talk(controlplane.PauseAPIServerScript, func(h *sim.Host, args []string, in io.Reader, out io.Writer) error { return h.Hold(args[1], in, out) })
	w.Script(status.HostProbeScript, func(h *sim.Host, args []string) ([]byte, error) { return h.StatusProbe(args), nil })
	w.Script(schedule.HoldingsScript, (*sim.Host).Holdings)
	w.Script(status.ScheduleStatusScript, func(h *sim.Host, args []string) ([]byte, error) { return h.Schedule(args), nil })
	w.Script(status.CertificatesScript, func(h *sim.Host, args []string) ([]byte, error) { return h.Certificates(args), nil })
	w.Script(versions.Script, func(h *sim.Host, args []string) ([]byte, error) { return h.Versions(args), nil })
	w.Script(controlplane.StaticPodsScript, (*sim.Host).StaticPods)
	w.Script(session.PreloadScript, (*sim.Host).Preload)
	w.Script(gate.LoadScript, (*sim.Host).Load)
	w.Script(controlplane.EtcdCommandScript, func(h *sim.Host, _ []string) ([]byte, error) { return h.EtcdCommand(), nil })
	return w
}

// teachJournals registers the script that lists journals.
func teachJournals(w *sim.World) {
	w.Script(history.JournalsScript, func(h *sim.Host, _ []string) ([]byte, error) {
		var b bytes.Buffer
		for id, lines := range h.Journals {
			fmt.Fprintf(&b, "= %s\n%s\n", id, strings.Join(lines, "\n"))
		}
		return b.Bytes(), nil
	})
}

// teachPackages registers the scripts that run apt and dpkg.
func teachPackages(w *sim.World) {
	w.Script(hostpkg.ControlsScript, (*sim.Host).Controls)
	w.Script(hostpkg.ConfigureScript, (*sim.Host).ConfigurePending)
	w.Script(hostpkg.RepositoriesScript, (*sim.Host).Repositories)
	w.Script(hostpkg.AptScript, (*sim.Host).Apt)
}

// teachHosts registers the scripts that ask what a host is, and what it had before.
func teachHosts(w *sim.World) {
	w.Script(session.PlatformScript, (*sim.Host).Platform)
	w.Script(hostfiles.OursScript, (*sim.Host).Ours)
	w.Script(podnetwork.DetachPodsCommand()[2], (*sim.Host).DetachPods)
	plugins := podnetwork.HostCommands("")
	w.Script(plugins.RemoveFlannel[2], (*sim.Host).RemoveFlannel)
	w.Script(plugins.RemoveCilium[2], (*sim.Host).RemoveCilium)
	w.Script(plugins.CiliumAddresses[2], func(*sim.Host, []string) ([]byte, error) { return nil, nil }) // none is ever stale
	w.Script(netpolicy.FlushCommand()[2], func(h *sim.Host, _ []string) ([]byte, error) { h.PolicyRules = false; return nil, nil })
	w.Script(node.LeftoversScript, (*sim.Host).Leftovers)
	w.Script(members.HadPeerURLScript, (*sim.Host).HadPeerURL)
	w.Script(firewall.ActiveScript, func(*sim.Host, []string) ([]byte, error) { return nil, nil })   // only the lab has firewalls
	w.Script(haproxy.SuperviseScript, func(*sim.Host, []string) ([]byte, error) { return nil, nil }) // sessions are not simulated
	w.Script(haproxy.SpareScript, func(*sim.Host, []string) ([]byte, error) { return nil, nil })
}

// teachAdoption registers the scripts for hosts that kubeadm set up.
func teachAdoption(w *sim.World) {
	w.Script(adopt.FactsScript, (*sim.Host).AdoptionFacts)
	w.Script(adopt.RenderScript, (*sim.Host).Render)
	w.StepScript(hostpkg.AptKubernetesScript, (*sim.Host).KubernetesPackages)
}

// teachUpgrades registers the scripts of an upgrade.
func teachUpgrades(w *sim.World) {
	w.Script(controlplane.CopyDirScript, func(h *sim.Host, args []string) ([]byte, error) { return nil, h.Copy(args[0], args[1]) })
	w.Script(hostpkg.OlderPackagesScript, func(h *sim.Host, args []string) ([]byte, error) { return h.Older(args), nil })
	w.StepScript(upgrade.UpgradeMasterScript, func(h *sim.Host, args []string) []func() error {
		return h.UpgradeMaster(args[0], args[1], args[5] == "restart")
	})
	w.StepScript(upgrade.UpgradeWorkerScript, func(h *sim.Host, args []string) []func() error {
		return h.UpgradeWorker(args[0], args[1] == "restart")
	})
	w.StepScript(upgrade.UploadConfigScript, func(h *sim.Host, args []string) []func() error {
		return []func() error{func() error { return h.UploadKubelet(args[0]) }, func() error { return h.InitToken(args[0]) }, func() error { return h.UploadConfig(args[0]) },
			func() error { return h.Keep(args[0], "stored/cluster.yaml") }}
	})
	w.StepScript(upgrade.AddonScript, func(h *sim.Host, args []string) []func() error {
		return []func() error{func() error { return h.Addon(args[0], args[1]) }, func() error { return h.Keep(args[0], "stored/"+args[1]+".yaml") }}
	})
}

// teachRenewals registers the scripts of a certificate renewal.
func teachRenewals(w *sim.World) {
	w.StepScript(renew.RenewScript, func(h *sim.Host, args []string) []func() error {
		var acts []func() error
		for _, name := range args[5:] {
			acts = append(acts, func() error { return h.Renew(name) })
		}
		if args[4] == renew.RenewFiles {
			return acts
		}
		return append(acts, h.RestartControlPlane(args[2] != "")...)
	})
	w.StepScript(renew.ReissueScript, func(h *sim.Host, args []string) (acts []func() error) {
		for _, name := range args[1:] {
			acts = append(acts, func() error { return h.Reissue(name) })
		}
		return acts
	})
	w.StepScript(renew.RestartControllersScript, func(h *sim.Host, args []string) []func() error { return h.RestartControllers(args[1:]) })
	w.StepScript(renew.RenewKubeletScript, func(h *sim.Host, args []string) []func() error { return h.AdoptKubelet(args[0], args[3]) })
}

// teachReboots registers the scripts of reboot.
func teachReboots(w *sim.World) {
	w.Script(reboot.InhibitorsScript, (*sim.Host).Inhibitors)
	w.Script(reboot.StateScript, (*sim.Host).BootState)
	w.StepScript(reboot.Script, func(h *sim.Host, args []string) []func() error { return h.Reboot(args[1] != "", reboot.ImminentFile) })
	w.StepScript(reboot.StopScript, func(h *sim.Host, args []string) []func() error { return h.StopComponents(args[0] != "") })
	updates := hostpkg.For(&distribution.Family{Format: distribution.Deb}).Updates()
	w.StepScript(updates.Refresh, func(*sim.Host, []string) []func() error { return nil })
	w.Script(updates.List, func(h *sim.Host, _ []string) ([]byte, error) { return h.Files[sim.PendingUpdates].Content, nil })
	w.StepScript(updates.Install, (*sim.Host).InstallUpdates)
}

// teachRestores registers the scripts of restore and recover.
func teachRestores(w *sim.World) {
	w.Script(state.RestoreProbeScript, func(h *sim.Host, _ []string) ([]byte, error) { return h.RestoreFacts(), nil })
	w.Script(etcddata.SwapDataScript, func(h *sim.Host, args []string) ([]byte, error) { return nil, h.SwapData(args[0]) })
	w.Script(kubehost.RemovePodNetworkCommand()[2], func(h *sim.Host, _ []string) ([]byte, error) { h.Bridge = ""; return nil, nil })
	w.StepScript(etcddata.UnpackScript, func(h *sim.Host, args []string) []func() error {
		return h.Unpack(args[0], args[1], args[2], args[3], args[5])
	})
	w.StepScript(recovery.OfflineSnapshotScript, func(h *sim.Host, _ []string) []func() error { return h.ReadData() })
	w.Script(recovery.LastTermScript, (*sim.Host).LastTerm)
	w.Script(snapshot.FileScript, (*sim.Host).SnapshotFiles)
	w.Talk(snapshot.FileScript, (*sim.Host).SnapshotStream)
	w.Script(snapshot.SurveyScript, (*sim.Host).SurveySnapshots)
	w.Script(snapshot.InspectScript, (*sim.Host).InspectSnapshot)
	w.Script(snapshot.MeasureScript, func(*sim.Host, []string) ([]byte, error) { return []byte("0\n"), nil }) // no work is under way between two calls
	w.Script(etcddata.RollBackScript, func(h *sim.Host, args []string) ([]byte, error) { return nil, h.RollBack(args[0], args[1]) })
	w.Script(etcddata.MarkKeptScript, func(h *sim.Host, args []string) ([]byte, error) { h.MarkKept(args[0]); return nil, nil })
	w.StepScript(etcddata.StopControlPlaneScript, func(h *sim.Host, args []string) []func() error { return h.StopControlPlane(args[0]) })
	w.StepScript(etcddata.StartEtcdScript, func(h *sim.Host, args []string) []func() error { return h.StartEtcdAlone(args[0]) })
	w.StepScript(etcddata.PlaceManifestsScript, func(h *sim.Host, args []string) []func() error { return h.Place(args[0], args[1], args[2:]) })
}
