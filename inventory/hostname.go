package inventory

import (
	"fmt"
	"strings"

	"k8s.io/apimachinery/pkg/api/validate/content"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/ha-install/ha-install/inventory/strictyaml"
)

// hostName reports a name that a Node cannot have.
func (v *validator) hostName(path, name string) {
	const most = content.LabelValueMaxLength
	switch usual := strings.TrimSuffix(strings.ToLower(name), "."); {
	case strings.Contains(name, ".") && allDigits.MatchString(name):
		v.err(path, strictyaml.Quote(name)+" is an address, not a name", "want a name such as cp-1 or cp-1.example.com")
	case len(usual) > most:
		v.err(path, fmt.Sprintf("the name has %d characters, and the Node's label kubernetes.io/hostname holds %d", len(usual), most),
			"shorten it, or leave the domain out; address may keep the full name")
	case len(validation.IsDNS1123Subdomain(usual)) > 0:
		v.err(path, strictyaml.Quote(name)+" is not a host name", `want a-z, 0-9 and "-", with or without a domain: cp-1 or cp-1.example.com`)
	case usual != name:
		v.err(path, "a Node's name has no capitals and no final dot", "write "+usual)
	}
}

// HasHostname says whether hostname is the host's name in any letter case.
// One of the two may lack the domain; two different domains do not match.
func (h Host) HasHostname(hostname string) bool {
	ours, theirs := h.Name+".", strings.TrimSuffix(strings.ToLower(hostname), ".")+"."
	return strings.HasPrefix(ours, theirs) || strings.HasPrefix(theirs, ours)
}

// SuggestHost returns " (did you mean cp-1.example.com?)" for a name that
// differs from a host's only in domain or case, else "". Commands that destroy
// take host names, so they suggest and do not guess.
func (c *Cluster) SuggestHost(name string) string {
	var names []string
	for _, h := range c.Spec.Hosts {
		if h.Name != name && h.HasHostname(name) {
			names = append(names, h.Name)
		}
	}
	if len(names) == 0 {
		return ""
	}
	return " (did you mean " + strings.Join(names, " or ") + "?)"
}
