package fidelity

import (
	"context"
	"strings"

	"github.com/ha-install/ha-install/provision/workflow/rotate"
)

// tokenHeaders returns the claim about the program that finds old tokens.
func tokenHeaders() Claim {
	return Claim{"awk prints the header of each token that exists, and nothing of the rest", []string{"awk"}, func(ctx context.Context, s *Scene) string {
		const first, second = "/tmp/fidelity-token", "/tmp/fidelity token=2"
		s.put(ctx, first, 0o600, "one.claims.signature")
		s.put(ctx, second, 0o600, "two.claims.signature")
		defer s.run(ctx, "rm", "-f", first, second)
		out, end := s.query(ctx, "awk", rotate.TokenHeaders, first, "/tmp/fidelity-none", second)
		return strings.Join(strings.Fields(out), " ") + "; " + end
	}, "1 one 3 two; done"}
}
