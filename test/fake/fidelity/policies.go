package fidelity

import (
	"context"
	"strings"

	"github.com/ha-install/ha-install/provision/kube/netpolicy"
)

// Scripts for the claim about the rules of network policies. One of the chains is somebody else's.
const (
	MakePolicyRules = `iptables-restore --noflush <<END
*filter
:KUBE-ROUTER-FORWARD - [0:0]
:KUBE-POD-FW-FIDELITY - [0:0]
:KUBE-NWPLCY-FIDELITY - [0:0]
:THEIRS - [0:0]
-A FORWARD -m comment --comment "kube-router netpol - FIDELITY" -j KUBE-ROUTER-FORWARD
-A FORWARD -j THEIRS
-A KUBE-ROUTER-FORWARD -d 10.244.255.1/32 -j KUBE-POD-FW-FIDELITY
-A KUBE-POD-FW-FIDELITY -j KUBE-NWPLCY-FIDELITY
-A KUBE-POD-FW-FIDELITY -j REJECT
COMMIT
END
`
	SeePolicyRules = `if iptables-save -t filter | grep -qE 'KUBE-(ROUTER|POD-FW|NWPLCY)'; then echo there; else echo gone; fi
`
	// RemoveTheirRules fails if they are gone already.
	RemoveTheirRules = `iptables -D FORWARD -j THEIRS && iptables -X THEIRS
`
)

func policyRulesEnd() Claim {
	flush, look := netpolicy.FlushCommand(), []string{"sh", "-c", SeePolicyRules}
	return Claim{"the rules of network policies are removed, also twice, and no others", []string{"sh ... " + flush[3]}, func(ctx context.Context, s *Scene) string {
		all := []string{s.run(ctx, "sh", "-c", MakePolicyRules), s.answers(ctx, look), s.run(ctx, flush...), s.answers(ctx, look), s.run(ctx, flush...)}
		return strings.Join(append(all, s.run(ctx, "sh", "-c", RemoveTheirRules)), ", ")
	}, "done, there, done, gone, done, done"}
}
