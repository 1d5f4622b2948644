package advise

import (
	"slices"
	"strings"

	"github.com/ha-install/ha-install/provision/base/advice"
	"github.com/ha-install/ha-install/provision/check/drift"
	"github.com/ha-install/ha-install/provision/machine/diagnose"
	"github.com/ha-install/ha-install/provision/report/status/facts"
)

// changedFileCauses name the files that explain a component which itself says nothing that we know.
func (d hostDiagnosis) changedFileCauses() []facts.Cause {
	if gaps := d.verdict.ChangedFiles[d.h.Name]; len(gaps) > 0 {
		var texts []string
		for _, g := range gaps {
			texts = append(texts, g.Text)
		}
		note := advice.Say("That writes the file again. To see the difference first: ").Run(advice.New("ha-install plan INVENTORY"))
		return []facts.Cause{d.cause("file-changed", strings.Join(texts, "; ")).FixedBy(facts.Apply).Advising(note)}
	}
	for _, c := range diagnose.ControlPlane {
		f, manifest := d.h.Finding(c), drift.ManifestOf(string(c))
		edited := slices.ContainsFunc(d.h.Edits, func(e drift.Finding) bool { return e.Where == manifest })
		if edited && d.st.Symptom(d.h, c) != "" && f.Crashing && f.Kind == diagnose.Unknown {
			cause := d.cause("file-changed", manifest+" was edited by hand, and "+f.What())
			cause.Component, cause.LastWords = string(c), f.Words
			return []facts.Cause{d.rewriteManifests(cause)}
		}
	}
	return nil
}

// outOfMemory blames a static pod's own limit, unless the host itself has less than that to give.
func (d hostDiagnosis) outOfMemory(cause facts.Cause, c diagnose.Component) facts.Cause {
	limit := d.h.MemoryLimits[string(c)]
	cause.Text += "; " + d.h.Memory.Beside(limit)
	if limit > 0 && limit < d.h.Memory.Available {
		return d.rewriteManifests(cause)
	}
	return cause.ShownBy(advice.New("ps -eo rss,comm --sort=-rss | head"), "Give the host more memory, or move away what takes it.").OnHost()
}
