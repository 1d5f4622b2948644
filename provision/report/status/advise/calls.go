package advise

import (
	"slices"
	"strings"

	"github.com/ha-install/ha-install/provision/base/advice"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/kube/reach"
	"github.com/ha-install/ha-install/provision/machine/diagnose"
	"github.com/ha-install/ha-install/provision/report/status/facts"
	"github.com/ha-install/ha-install/provision/report/status/judge"
)

// blockingRules is for what preflight cannot find. That dials no Service, and takes a refusal for an open port.
var blockingRules = advice.New("ip route; iptables-save | grep -E 'DROP|REJECT'")

// callCauses has one cause for each command.
func (c *diagnosis) callCauses() (all []facts.Cause) {
	for _, f := range c.verdict.FailedCalls {
		cause := c.callCause(f)
		if !slices.ContainsFunc(all, func(known facts.Cause) bool { return known.Command == cause.Command }) {
			all = append(all, cause)
		}
	}
	return all
}

func (c *diagnosis) callCause(f facts.FailedCall) facts.Cause {
	cause := facts.Cause{Kind: "call-fails", Text: judge.CallText(f)}
	othersReach := slices.ContainsFunc(c.st.Hosts, func(h facts.Host) bool { return h.APIServer == facts.OK && !slices.Contains(f.From, h.Name) })
	if othersReach {
		cause.Host = f.From[0]
	}
	switch {
	case f.Callee == facts.KubeletAPI:
		cause.Kind = "kubelet-unreachable"
		return kubeletRemedy(cause, f)
	case f.Callee == facts.AuthenticationWebhook, f.Callee == facts.AuthorizationWebhook:
		cause.Host = f.From[0]
		return cause.ShownBy(diagnose.APIServer.LogCommand(), "Start that server, or correct its kubeconfig on the master.").OnHost()
	case f.Callee == facts.AggregatedAPI && f.Reason == reach.Unauthorized:
		return cause.ShownBy(advice.New("kubectl describe apiservice %s", f.Name), "It rejects the front proxy's certificate. Restart its pods.")
	case othersReach:
		return cause.ShownBy(blockingRules, "The other API servers reach it. Check this master's routes, firewall and kube-proxy.").OnHost()
	case f.Callee == facts.AggregatedAPI:
		return cause.ShownBy(advice.New("kubectl describe apiservice %s", f.Name), "Repair the pods behind its Service.")
	case f.Callee == facts.ConversionWebhook:
		return cause.ShownBy(advice.New("kubectl get crd %s -o jsonpath={.spec.conversion}", f.Name),
			"Start that webhook, or correct its caBundle. Until then nobody can read these objects, and no namespace can be deleted.")
	case f.Webhook.FailsOpen() && !f.Suspect:
		cause.Kind = "webhook-hangs"
		return cause.FixedBy(f.Webhook.Removal()).
			Noting("Requests wait for it, and then pass without it. This removes it and keeps a copy. Apply that again when the webhook works.")
	case !f.Suspect && (f.Reason == reach.Expired || f.Reason == reach.Untrusted): // which does not pass by itself
		return cause.FixedBy(f.Webhook.Removal()).
			Noting("Its requests are rejected. If you can, renew its certificate or correct its caBundle. " +
				"Otherwise this removes it and keeps a copy. Requests then pass without its checks and changes, until you apply that again.")
	}
	note := advice.Say("Repair that webhook, or its caBundle. To do without it: ").Run(f.Webhook.Removal())
	return cause.Running(advice.New("kubectl describe %s %s", strings.ToLower(f.Webhook.Kind), f.Webhook.Configuration)).Advising(note)
}

func kubeletRemedy(cause facts.Cause, f facts.FailedCall) facts.Cause {
	if cause.Host == "" {
		cause.Host = f.Name
	}
	switch f.Reason {
	case reach.Expired:
		return cause.FixedBy(facts.Renew)
	case reach.Untrusted:
		return cause.FixedBy(facts.Apply).Advising(advice.Say("That signs a certificate that the kubelet has made. For any other, run: ").
			Run(facts.RenewAll))
	case reach.Forbidden:
		const bind = "kubectl create clusterrolebinding %s --clusterrole system:kubelet-api-admin --user kube-apiserver-kubelet-client"
		return cause.FixedBy(advice.New(bind, kube.KubeletAccessBinding))
	case reach.Unauthorized:
		return cause.FixedBy(facts.RenewAll)
	}
	note := advice.Say("kubectl logs and exec fail there. Let port 10250 pass from the masters to that node. ").
		Say("To find a firewall between them: ").Run(facts.Preflight)
	return cause.Running(blockingRules).Advising(note).OnHost()
}

// stallCauses follow the webhooks, which may be what holds a controller up.
func (c *diagnosis) stallCauses() (all []facts.Cause) {
	for _, s := range c.verdict.Stalls {
		note := advice.Say("A reboot restarts it, and the API server then makes its missing roles again. ").
			Say("To see first what it waits for, run on " + s.Master + ": ").Run(diagnose.Component(s.Component).LogCommand())
		all = append(all, facts.Cause{Kind: "controller-stalled", Host: s.Master, Component: s.Component, Text: judge.StallText(s)}.
			FixedBy(advice.Reboot(s.Master)).Advising(note))
	}
	return all
}

// ownSettingsCauses blame this machine for the hosts that it has not even tried to reach.
func (c *diagnosis) ownSettingsCauses() (all []facts.Cause) {
	for _, h := range c.st.Hosts {
		if h.BadSSHSettings == "" {
			continue
		}
		cause := facts.Cause{Kind: "ssh-settings", Text: "this machine's settings for SSH cannot be used: " + h.BadSSHSettings}.
			ShownBy(advice.New("ssh -G %s", h.SSHAddress), "The hosts may all work. Correct ~/.ssh/config, or the inventory's section ssh.")
		if !slices.ContainsFunc(all, func(known facts.Cause) bool { return known.Text == cause.Text }) {
			all = append(all, cause)
		}
	}
	return all
}
