package safeguard

import (
	"fmt"
	"slices"
)

const (
	encryptionFlag = "encryption-provider-config"
	policyFlag     = "audit-policy-file"
	logFlag        = "audit-log-path"
	webhookFlag    = "audit-webhook-config-file"
	admissionFlag  = "admission-control-config-file"
	pluginsFlag    = "enable-admission-plugins"

	encryptionAtRest = "encryption at rest"
	inExtraArgs      = "apiServer.extraArgs of spec.kubeadm.clusterConfiguration"
)

// loss is a safeguard that some masters would lose.
type loss struct {
	what, why, run string
	hosts          []string
}

// losses compares every master with the wanted API server. One master that has a safeguard is
// enough: the others may have lost it in an interrupted run.
func losses(wanted wish, running []master) (all []loss) {
	for _, m := range running {
		for _, l := range lossesOf(wanted, m) {
			i := slices.IndexFunc(all, func(o loss) bool { return o.why == l.why })
			if i < 0 {
				i, all = len(all), append(all, l)
			}
			all[i].hosts = append(all[i].hosts, m.name)
		}
	}
	return all
}

func lossesOf(wanted wish, m master) (all []loss) {
	keep := func(flag string) string {
		return fmt.Sprintf("keep {name: %s, value: %s} in %s", flag, m.flags[flag], inExtraArgs)
	}
	switch {
	case m.flags[encryptionFlag] != "" && wanted.flags[encryptionFlag] == "":
		all = append(all, loss{what: encryptionAtRest, why: "without --" + encryptionFlag + ", an API server cannot read the encrypted Secrets, and never gets ready",
			run: keep(encryptionFlag)})
	case m.keysLost != "":
		all = append(all, loss{what: encryptionAtRest, why: m.keysLost,
			run: "on every master, give the new file all providers and keys of the current one, with an encrypting provider first; or " + keep(encryptionFlag)})
	}
	// A flag with an empty value is the operator's explicit statement.
	dropped := func(flag string) bool { _, stated := wanted.flags[flag]; return m.flags[flag] != "" && !stated }
	add := func(what, flag, effect string) {
		all = append(all, loss{what: what, why: "without --" + flag + ", " + effect, run: keep(flag) + `, or turn it off there with value: ""`})
	}
	stillLogs := wanted.flags[logFlag] != "" || wanted.flags[webhookFlag] != ""
	_, policyStated := wanted.flags[policyFlag]
	if dropped(policyFlag) {
		add("the audit log", policyFlag, "no request is audited")
	}
	for _, backend := range []string{logFlag, webhookFlag} {
		if turnedOff := policyStated && wanted.flags[policyFlag] == ""; dropped(backend) && !stillLogs && !turnedOff {
			add("the audit log", backend, "audit events go nowhere")
		}
	}
	if dropped(admissionFlag) {
		add("admission control", admissionFlag, "Pod Security and other admission plugins lose their configuration")
	}
	if wanted.emptied && dropped(pluginsFlag) && m.flags[pluginsFlag] != "NodeRestriction" { // kubeadm sets that one
		add("admission control", pluginsFlag, "only the default admission plugins run")
	}
	return all
}

// encryptsAlone refuses a new master that would encrypt in a cluster that does not.
func encryptsAlone(wanted wish, running []master) []loss {
	l := loss{
		what: "the cluster's Secrets",
		why:  "a new master would encrypt Secrets, which API servers without --" + encryptionFlag + " cannot read",
		run:  `add {name: ` + encryptionFlag + `, value: ""} to ` + inExtraArgs + " until all masters have joined; then remove it, and run ha-install apply INVENTORY",
	}
	for _, m := range running {
		if wanted.flags[encryptionFlag] != "" && m.flags[encryptionFlag] == "" {
			l.hosts = append(l.hosts, m.name)
		}
	}
	if len(l.hosts) == 0 || len(l.hosts) < len(running) { // with some that encrypt, the new one must too
		return nil
	}
	return []loss{l}
}
