package judge

import (
	"slices"

	"github.com/ha-install/ha-install/provision/check/agreement"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/report/status/facts"
	"github.com/ha-install/ha-install/provision/run/gatekeeper"
)

// Disagreements are the masters that differ from the others.
type Disagreements struct {
	Files  []agreement.Odd
	Flags  []agreement.Odd
	Loaded []agreement.Odd // the files agree, but a running API server has other keys
}

// sharedFlags decide who a client is, what it may do, and what is stored. A difference in any of them makes the
// answer to a request depend on the master that gets it.
var sharedFlags = []string{
	"anonymous-auth", "api-audiences", "authentication-config", "authentication-token-webhook-config-file", "client-ca-file",
	"enable-bootstrap-token-auth", "oidc-client-id", "oidc-groups-claim", "oidc-groups-prefix", "oidc-issuer-url",
	"oidc-username-claim", "oidc-username-prefix", "requestheader-allowed-names", "requestheader-client-ca-file",
	"service-account-issuer", "service-account-key-file", "service-account-signing-key-file", "token-auth-file",
	"authorization-config", "authorization-mode", "authorization-webhook-config-file",
	"admission-control-config-file", "allow-privileged", "disable-admission-plugins", "enable-admission-plugins",
	"encryption-provider-config", "etcd-prefix", "feature-gates", "runtime-config", "service-cluster-ip-range", "service-node-port-range",
}

const loadedKeys = "the keys for tokens that its API server has loaded"

// agreement compares the voters. A run changes them one by one, and an unfinished one leaves them so.
func (c *evaluation) agreement() {
	if len(c.st.Running) > 0 {
		return
	}
	found := c.st.Found
	interrupted := slices.ContainsFunc(found.Findings, func(f gatekeeper.Finding) bool { return f.State.Interrupted() })
	rollsOut := interrupted || found.Has(gatekeeper.ReversibleUpgrade) || found.Unapplied != ""
	files, flags, loaded := map[string]agreement.Values{}, map[string]agreement.Values{}, map[string]agreement.Values{}
	for _, h := range c.st.Hosts {
		if m, _ := c.st.Member(h.Name); m.Role != quorum.Voter || h.SSH != facts.OK || !c.speaksForCluster(h.Name) {
			continue
		}
		files[h.Name] = agreement.Settled(h.Name, h.SharedFiles, found)
		for _, damage := range c.st.DamageOn(h) {
			delete(files[h.Name], damage.File)
		}
		if h.APIServer == facts.OK && h.Flags != nil && !rollsOut {
			flags[h.Name] = agreement.Values{}
			for _, name := range sharedFlags {
				flags[h.Name]["--"+name] = h.Flags[name]
			}
		}
		if keys := c.st.Paths.Servers[h.Name].TokenKeys; keys != "" && !interrupted && !found.Has(gatekeeper.TokenKey) {
			loaded[h.Name] = agreement.Values{loadedKeys: keys}
		}
	}
	voters := c.st.Quorum.Voters
	c.Odd = Disagreements{Files: agreement.Compare(files, voters), Flags: agreement.Compare(flags, voters)}
	if len(c.Odd.Files)+len(c.Odd.Flags) == 0 {
		c.Odd.Loaded = agreement.Compare(loaded, voters)
	}
	for _, odd := range slices.Concat(c.Odd.Files, c.Odd.Flags, c.Odd.Loaded) {
		c.problem("%s", odd)
	}
}
