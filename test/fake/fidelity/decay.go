package fidelity

import (
	"context"
	"fmt"
	"regexp"
	"strings"

	"github.com/ha-install/ha-install/provision/base/shell"
)

var (
	podState   = regexp.MustCompile(`(?m)^-A P\w+ROUTING .* -j (KUBE-SERVICES|FLANNEL-POSTRTG)$|^listed$|^file /run/flannel/subnet.env$|^link flannel.1$|^clock `)
	dnsSandbox = regexp.MustCompile(`(?m)^sandbox [0-9a-f]{64} cbr0 kube-system/coredns-local-\S+ veth[0-9a-f]+ up - (10\.244\.[\d.]+), - [\d.,]+$`)
	podRoute   = regexp.MustCompile(`(?m)^route 00[0-9A-F]{2}F40A 00FFFFFF$`)
)

func podStateIsFound() Claim {
	calls := []string{"sh ... ha-install-pod-state", "sh ... ha-install-free-addresses", "sh ... ha-install-reserve-addresses"}
	return Claim{"a node has what its pods need, also after the repairs of its addresses", calls, func(ctx context.Context, s *Scene) string {
		const leases = "/var/lib/cni/networks/cbr0"
		repairs := s.ends(ctx, []string{"sh", "-c", shell.Text("decay/free.sh"), "ha-install-free-addresses", leases, "10.244.255.9"},
			[]string{"sh", "-c", shell.Text("decay/reserve.sh"), "ha-install-reserve-addresses", leases})
		out, end := s.query(ctx, "sh", "-c", shell.Text("declared/live.sh"), "ha-install-pod-state", "flannel", "4")
		dns := dnsSandbox.FindStringSubmatch(out)
		held := dns != nil && strings.Contains(out, "\nheld "+dns[1]+"\n")
		return fmt.Sprint(repairs, "; ", strings.Join(podState.FindAllString(out, -1), ", "), held, len(podRoute.FindAllString(out, -1)), " ", end)
	}, `done, done; -A PREROUTING -m comment --comment "kubernetes service portals" -j KUBE-SERVICES, ` +
		`-A POSTROUTING -m comment --comment "flanneld masq" -j FLANNEL-POSTRTG, ` +
		"listed, file /run/flannel/subnet.env, link flannel.1, clock true 4 done"}
}
