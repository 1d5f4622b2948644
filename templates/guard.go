package templates

import (
	"fmt"
	"path"
)

// The programs that ask, while a host boots, whether its cluster has gone on without it.
const (
	KubeletGuardPath    = guardDir + "/guard-kubelet.sh"
	KeepalivedGuardPath = guardDir + "/guard-keepalived.pl"

	guardDir = "/usr/local/libexec/ha-install"
)

// HAProxyRoster is the backend that answers KeepalivedGuardPath.
const HAProxyRoster = "roster"

// guardDropIn asks only at a unit's first start of a boot. So no later start waits, and every verb can start
// a unit that stayed out. Only the code 75 skips the start: a guard that fails or hangs keeps no host out.
const guardDropIn = Header + `: a host that has left its cluster does not start this at boot.
[Service]
ExecCondition=/bin/sh -c '[ "$$(systemctl is-system-running)" = starting ] && mkdir /run/ha-install-asked-%s || exit 0; \
  timeout 5 %s %s; [ $$? != 75 ]'
`

// GuardDropInPath returns the drop-in by which a unit, such as "kubelet", runs its guard.
func GuardDropInPath(unit string) string {
	return systemdDir + unit + ".service.d/12-ha-install-guard.conf"
}

func guardFiles(unit, interpreter, program string) []File {
	return []File{
		embedded(path.Base(program), program),
		{Path: GuardDropInPath(unit), Mode: 0o644, Content: fmt.Appendf(nil, guardDropIn, unit, interpreter, program)},
	}
}
