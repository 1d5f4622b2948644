package scenario

import (
	"bytes"
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/workflow/drill"
	"github.com/ha-install/ha-install/provision/workflow/reboot"
	"github.com/ha-install/ha-install/provision/workflow/renew"
	"github.com/ha-install/ha-install/test/fake/sim"
)

// NewWorld returns bare hosts for c that understand the product's scripts.
func NewWorld(t testing.TB, c *inventory.Cluster) *sim.World {
	w := sim.New(t, c)
	w.Script("hostfiles/entries.sh", func(h *sim.Host, args []string) ([]byte, error) { return []byte(h.Entries(args[0])), nil })
	w.Script("node/clean_pod_network.sh", func(h *sim.Host, _ []string) ([]byte, error) { h.Rules, h.Bridge = 0, ""; return nil, nil })
	w.StepScript("controlplane/prepare_master.sh", func(h *sim.Host, _ []string) []func() error { return []func() error{h.Certs, h.Kubeconfigs} })
	w.StepScript("controlplane/start_learner.sh", func(h *sim.Host, args []string) []func() error {
		return []func() error{func() error { return h.EtcdManifest(args[0]) }, func() error { return h.KubeletStart(args[0]) }}
	})
	w.StepScript("controlplane/first_etcd.sh", func(h *sim.Host, args []string) []func() error { return h.FirstEtcd(args[0], args[1]) })
	w.StepScript("controlplane/harden_first_etcd.sh", func(h *sim.Host, args []string) []func() error { return h.HardenFirstEtcd(args[0]) })
	w.StepScript("controlplane/final_manifests.sh", func(h *sim.Host, args []string) []func() error { return h.FinalManifests(args[0]) })
	teachJournals(w)
	teachPackages(w)
	teachHosts(w)
	teachAdoption(w)
	teachDiagnosis(w)
	teachDecay(w)
	teachSharing(w)
	w.Script("hostfiles/copy.sh", func(h *sim.Host, args []string) ([]byte, error) { return nil, h.Copy(args[0], args[1]) })
	w.Script("hostfiles/packaged.sh", (*sim.Host).Conffiles)
	w.StepScript("controlplane/finish_join.sh", func(h *sim.Host, _ []string) []func() error { return []func() error{h.Mark} })
	w.StepScript("controlplane/swap_etcd_manifest.sh", func(h *sim.Host, args []string) []func() error { return h.Swap(args[0], args[1]) })
	w.StepScript("controlplane/swap_files.sh", func(h *sim.Host, args []string) []func() error {
		return h.SwapFiles(args[0], args[4:], layout.RestartOwedFile)
	})
	teachUpgrades(w)
	teachRenewals(w)
	teachReboots(w)
	w.StepScript("controlplane/graceful_shutdown.sh", (*sim.Host).RestartAPIServerGracefully)
	teachRestores(w)
	w.Script("drill/scripts/start.sh", func(h *sim.Host, args []string) ([]byte, error) {
		return nil, h.InjectFault(args[5:], drill.MaxFaultDuration)
	})
	w.Script("drill/scripts/end.sh", func(h *sim.Host, _ []string) ([]byte, error) {
		if h.EndFault() {
			return []byte(drill.Held + "\n"), nil
		}
		return nil, nil
	})
	w.Script("linkprobe/round_trip.pl", func(_ *sim.Host, args []string) ([]byte, error) {
		return bytes.Repeat([]byte("0.000200\n"), len(args)-1), nil
	})
	w.Script("haproxy/drain.sh", func(h *sim.Host, args []string) ([]byte, error) { return h.Drain(args) })
	w.Script("haproxy/enable.sh", func(h *sim.Host, args []string) ([]byte, error) { return h.Enable(args) })
	w.Talk("controlplane/pause_api_server.sh", func(h *sim.Host, args []string, in io.Reader, out io.Writer) error { return h.Hold(args[1], in, out) })
	w.Script("read/host_probe.sh", func(h *sim.Host, args []string) ([]byte, error) { return h.StatusProbe(args), nil })
	w.Script("schedule/holdings.sh", (*sim.Host).Holdings)
	w.Script("read/schedule_status.sh", func(h *sim.Host, args []string) ([]byte, error) { return h.Schedule(args), nil })
	w.Script("read/certificates.sh", func(h *sim.Host, args []string) ([]byte, error) { return h.Certificates(args), nil })
	w.Script("versions/versions.sh", func(h *sim.Host, args []string) ([]byte, error) { return h.Versions(args), nil })
	w.Script("staticpod/observe.sh", (*sim.Host).StaticPods)
	w.Script("session/preload.sh", (*sim.Host).Preload)
	w.Script("gate/load.sh", (*sim.Host).Load)
	w.Script("controlplane/etcd_command.sh", func(h *sim.Host, _ []string) ([]byte, error) { return h.EtcdCommand(), nil })
	return w
}

// teachJournals registers the script that lists journals.
func teachJournals(w *sim.World) {
	w.Script("history/journals.sh", func(h *sim.Host, _ []string) ([]byte, error) {
		var b bytes.Buffer
		for id, lines := range h.Journals {
			fmt.Fprintf(&b, "= %s\n%s\n", id, strings.Join(lines, "\n"))
		}
		return b.Bytes(), nil
	})
}

// teachPackages registers the scripts that run apt and dpkg.
func teachPackages(w *sim.World) {
	w.Script("hostpkg/dpkg_controls.sh", (*sim.Host).Controls)
	w.Script("hostpkg/dpkg_configure.sh", (*sim.Host).ConfigurePending)
	w.Script("hostpkg/apt_repositories.sh", (*sim.Host).Repositories)
	w.Script("hostpkg/apt.sh", (*sim.Host).Apt)
}

// teachHosts registers the scripts that ask what a host is, and what it had before.
func teachHosts(w *sim.World) {
	w.Script("session/platform.sh", (*sim.Host).Platform)
	w.Script("defaults/load.sh", (*sim.Host).NodeLoad)
	w.Script("hostfiles/ours.sh", (*sim.Host).Ours)
	w.Script("wipe/find.sh", (*sim.Host).FindForWipe)
	w.Script("wipe/delete.sh", (*sim.Host).Wipe)
	w.Script("wipe/sizes.sh", (*sim.Host).Sizes)
	w.Script("members/runtime_space.sh", (*sim.Host).RuntimeSpace)
	w.Script("netplugin/flannel_detach.sh", (*sim.Host).DetachPods)
	w.Script("netplugin/flannel_remove.sh", (*sim.Host).RemoveFlannel)
	w.Script("netplugin/cilium_remove.sh", (*sim.Host).RemoveCilium)
	w.Script("netplugin/cilium_addresses.sh", func(*sim.Host, []string) ([]byte, error) { return nil, nil }) // none is ever stale
	w.Script("netpolicy/flush.sh", func(h *sim.Host, _ []string) ([]byte, error) { h.PolicyRules = false; return nil, nil })
	w.Script("node/leftovers.sh", (*sim.Host).Leftovers)
	w.Script("members/had_peer_url.sh", (*sim.Host).HadPeerURL)
	w.Script("firewall/active.sh", func(*sim.Host, []string) ([]byte, error) { return nil, nil })   // only the lab has firewalls
	w.Script("haproxy/supervise.sh", func(*sim.Host, []string) ([]byte, error) { return nil, nil }) // sessions are not simulated
	w.Script("haproxy/spare.sh", func(*sim.Host, []string) ([]byte, error) { return nil, nil })
}

// teachAdoption registers the scripts for hosts that kubeadm set up.
func teachAdoption(w *sim.World) {
	w.Script("adopt/facts.sh", (*sim.Host).AdoptionFacts)
	w.Script("adopt/render.sh", (*sim.Host).Render)
	w.StepScript("hostpkg/apt_kubernetes.sh", (*sim.Host).KubernetesPackages)
}

// teachUpgrades registers the scripts of an upgrade.
func teachUpgrades(w *sim.World) {
	w.Script("controlplane/copy_dir.sh", func(h *sim.Host, args []string) ([]byte, error) { return nil, h.Copy(args[0], args[1]) })
	w.Script("hostpkg/dpkg_older.sh", func(h *sim.Host, args []string) ([]byte, error) { return h.Older(args), nil })
	w.StepScript("upgrade/master.sh", func(h *sim.Host, args []string) []func() error {
		return h.UpgradeMaster(args[0], args[1], args[5] == "restart")
	})
	w.StepScript("upgrade/worker.sh", func(h *sim.Host, args []string) []func() error {
		return h.UpgradeWorker(args[0], args[1] == "restart")
	})
	w.StepScript("upgrade/upload_config.sh", func(h *sim.Host, args []string) []func() error {
		return []func() error{func() error { return h.UploadKubelet(args[0]) }, func() error { return h.InitToken(args[0]) }, func() error { return h.UploadConfig(args[0]) },
			func() error { return h.Keep(args[0], "stored/cluster.yaml") }}
	})
	w.StepScript("upgrade/addon.sh", func(h *sim.Host, args []string) []func() error {
		return []func() error{
			func() error { return h.UpgradeAddon(args[0], args[1]) },
			func() error { return h.Keep(args[0], "stored/"+args[1]+".yaml") },
		}
	})
}

// teachRenewals registers the scripts of a certificate renewal.
func teachRenewals(w *sim.World) {
	w.StepScript("renew/renew.sh", func(h *sim.Host, args []string) []func() error {
		var acts []func() error
		for _, name := range args[5:] {
			acts = append(acts, func() error { return h.Renew(name) })
		}
		if args[4] == renew.RenewFiles {
			return acts
		}
		return append(acts, h.RestartControlPlane(args[2] != "")...)
	})
	w.StepScript("renew/reissue.sh", func(h *sim.Host, args []string) (acts []func() error) {
		for _, name := range args[1:] {
			acts = append(acts, func() error { return h.Reissue(name) })
		}
		return acts
	})
	w.StepScript("renew/controllers.sh", func(h *sim.Host, args []string) []func() error { return h.RestartControllers(args[1:]) })
	w.StepScript("renew/kubelet.sh", func(h *sim.Host, args []string) []func() error { return h.AdoptKubelet(args[0], args[3]) })
}

// teachReboots registers the scripts of reboot.
func teachReboots(w *sim.World) {
	w.Script("reboot/list_inhibitors.sh", (*sim.Host).Inhibitors)
	w.Script("reboot/state.sh", (*sim.Host).BootState)
	w.StepScript("reboot/reboot.sh", func(h *sim.Host, args []string) []func() error { return h.Reboot(args[1] != "", reboot.ImminentFile) })
	w.StepScript("reboot/stop.sh", func(h *sim.Host, args []string) []func() error { return h.StopComponents(args[0] != "") })
	w.StepScript("hostpkg/apt_refresh.sh", func(*sim.Host, []string) []func() error { return nil })
	w.Script("hostpkg/apt_list.sh", func(h *sim.Host, _ []string) ([]byte, error) { return h.Files[sim.PendingUpdates].Content, nil })
	w.StepScript("hostpkg/apt_upgrade.sh", (*sim.Host).InstallUpdates)
}

// teachRestores registers the scripts of restore and recover.
func teachRestores(w *sim.World) {
	w.Script("state/restore_probe.sh", func(h *sim.Host, _ []string) ([]byte, error) { return h.RestoreFacts(), nil })
	w.Script("etcddata/swap_data.sh", func(h *sim.Host, args []string) ([]byte, error) { return nil, h.SwapData(args[0]) })
	w.Script("kubehost/remove_links.sh", func(h *sim.Host, _ []string) ([]byte, error) { h.Bridge = ""; return nil, nil })
	w.StepScript("etcddata/unpack.sh", func(h *sim.Host, args []string) []func() error {
		return h.Unpack(args[0], args[1], args[2], args[3], args[5])
	})
	w.StepScript("recovery/offline_snapshot.sh", func(h *sim.Host, _ []string) []func() error { return h.ReadData() })
	w.Script("recovery/last_term.pl", (*sim.Host).LastTerm)
	w.Script("ferry/ferry.sh", (*sim.Host).SnapshotFiles)
	w.Talk("ferry/ferry.sh", (*sim.Host).SnapshotStream)
	w.Script("ferry/survey.sh", (*sim.Host).SurveySnapshots)
	w.Script("ferry/inspect.sh", (*sim.Host).InspectSnapshot)
	w.Script("ferry/measure.sh", func(*sim.Host, []string) ([]byte, error) { return []byte("0\n"), nil }) // no work is under way between two calls
	w.Script("etcddata/roll_back.sh", func(h *sim.Host, args []string) ([]byte, error) { return nil, h.RollBack(args[0], args[1]) })
	w.Script("etcddata/mark_kept.sh", func(h *sim.Host, args []string) ([]byte, error) { h.MarkKept(args[0]); return nil, nil })
	w.StepScript("etcddata/stop_control_plane.sh", func(h *sim.Host, args []string) []func() error { return h.StopControlPlane(args[0]) })
	w.StepScript("etcddata/start_etcd.sh", func(h *sim.Host, args []string) []func() error { return h.StartEtcdAlone(args[0]) })
	w.StepScript("etcddata/place_manifests.sh", func(h *sim.Host, args []string) []func() error { return h.Place(args[0], args[1], args[2:]) })
}
