package advise

import (
	"slices"
	"strings"

	"github.com/ha-install/ha-install/provision/base/advice"
	"github.com/ha-install/ha-install/provision/machine/declared"
	"github.com/ha-install/ha-install/provision/machine/diagnose"
	"github.com/ha-install/ha-install/provision/report/status/facts"
)

const whatReplaceDoes = "replace drains the node if it can, and sets its container runtime up anew. The Node and its local volumes stay."

// decayCauses prefers whatever explains a failed sandbox to the failure itself.
func (d hostDiagnosis) decayCauses() []facts.Cause {
	if i := slices.IndexFunc(d.h.Decay.Gaps, func(g declared.LiveGap) bool { return !g.Harmless }); i >= 0 {
		return []facts.Cause{d.cause("node-decayed", d.h.Decay.Gaps[i].Text).FixedBy(facts.Apply)}
	}
	f := d.h.Decay.Failure
	if f == nil {
		return nil
	}
	cause := d.cause("sandbox-failed", "it starts no new pod")
	cause.LastWords = f.Words
	if i := slices.IndexFunc(d.h.Gaps, stopsSandboxes); i >= 0 {
		cause.Text += ": " + d.h.Gaps[i].Text
		return []facts.Cause{cause.FixedBy(facts.Apply)}
	}
	if f.ForeignNetwork {
		namespace, pod, _ := strings.Cut(f.Pod, "/")
		describe := advice.New("kubectl -n %s describe pod %s", namespace, pod)
		return []facts.Cause{cause.ShownBy(describe, "The pod network's plugin fails. Look at its pod on that Node.")}
	}
	gentler := advice.Say(whatReplaceDoes + " A restart may be enough, which this tries: ").Run(facts.Apply)
	return []facts.Cause{cause.FixedBy(advice.Replace(d.h.Name)).Advising(gentler)}
}

// stopsSandboxes matches the items of the declaration that containerd uses for each new pod.
func stopsSandboxes(g declared.Gap) bool {
	return slices.ContainsFunc([]string{"/cni/", "containerd", "runc", "iptables", "/pause"}, func(part string) bool {
		return g.Kind != declared.UnitKind && strings.Contains(g.Name, part)
	})
}

// uselessRuntime is for a containerd that runs, and whose log explains nothing.
func (d hostDiagnosis) uselessRuntime(symptom string) facts.Cause {
	cause := d.cause("not-answering", "containerd does not work: "+symptom).Running(diagnose.Containerd.LogCommand()).OnHost().Uncertain()
	return cause.Advising(advice.Say("If it has just started, wait a minute. Otherwise read its log. The last resort is ").Run(advice.Replace(d.h.Name)))
}

// lastResort is the remedy for a crash that has no gentler one.
func (d hostDiagnosis) lastResort(cause facts.Cause, f diagnose.Finding) facts.Cause {
	const unknown = "ha-install does not know this error. "
	replace, log := advice.Replace(d.h.Name), f.Component.LogCommand()
	switch {
	case f.Kind == diagnose.DamagedRuntime:
		return cause.FixedBy(replace).Noting(whatReplaceDoes)
	case f.Component == diagnose.Kubelet, f.Component == diagnose.Containerd:
		return cause.FixedBy(replace).Advising(advice.Say(unknown + whatReplaceDoes + " The log there may show a gentler way: ").Run(log))
	case f.Component.IsPod():
		// A pod that was killed, or lost what it needs, also ends with words that explain nothing.
		cause = cause.Uncertain().Running(log).OnHost()
		return cause.Advising(advice.Say(unknown + "The log may say more. The last resort is ").Run(replace))
	}
	return cause.ShownBy(log, unknown+"The log may say more.").OnHost()
}
