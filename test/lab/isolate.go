package lab

import (
	"context"
	"strings"
)

// OlderCilium is the patch from which the tests upgrade Cilium.
const OlderCilium = "1.20.5"

// isolateUnit covers the two settings that Cilium changes for the whole kernel with plain files. One
// of them cannot be set back. LXC already gives each host its own cgroup and BPF file system.
const isolateUnit = `[Unit]
Before=containerd.service kubelet.service
[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=sh -ec 'cd /proc/sys/kernel; for s in unprivileged_bpf_disabled timer_migration; do cat $$s >/run/$$s; mount --bind /run/$$s $$s; done'
[Install]
WantedBy=multi-user.target
`

// IsolateKernel lets Cilium run on hosts without changing this machine. That survives a reboot, but not Recreate.
func (l *Lab) IsolateKernel(ctx context.Context, hosts ...string) error {
	for _, name := range hosts {
		if err := l.enableUnit(ctx, name, "ha-lab-isolate.service", isolateUnit); err != nil {
			return err
		}
	}
	return nil
}

func (l *Lab) enableUnit(ctx context.Context, host, unit, content string) error {
	if err := l.Send(ctx, host, "/etc/systemd/system/"+unit, strings.NewReader(content)); err != nil {
		return err
	}
	_, err := l.Exec(ctx, host, "systemctl", "enable", "--now", unit)
	return err
}
