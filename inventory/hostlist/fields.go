package hostlist

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"k8s.io/apimachinery/pkg/api/validate/content"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/inventory/usertext"
)

var (
	dnsName     = regexp.MustCompile(`^[A-Za-z0-9_]([\w.-]{0,251}[A-Za-z0-9.])?$`)
	userName    = regexp.MustCompile(`^\w[\w.$-]{0,63}$`)
	keyPath     = regexp.MustCompile(`^[^\pC]+$`)
	placeholder = regexp.MustCompile(`\{\{|\{%|\$\{|^\$\w`)
)

func isAddress(text string) bool { return isIP(text) || dnsName.MatchString(text) }

func isIP(text string) bool {
	ip, err := netip.ParseAddr(text)
	return err == nil && ip.Zone() == ""
}

func isPort(text string) bool {
	port, err := strconv.ParseUint(text, 10, 16)
	return err == nil && port > 0
}

func isNetwork(text string) bool {
	_, err := netip.ParsePrefix(text)
	return err == nil
}

// maxKeyPath is no part of keyPath, because a counted class of that size takes 10 MB at every start of the program.
const maxKeyPath = 255

// isKeyPath rejects a key that stands in the place of its path, also in base64.
func isKeyPath(text string) bool {
	return utf8.RuneCountInString(text) <= maxKeyPath && keyPath.MatchString(text) && !strings.Contains(text, "PRIVATE KEY") && !strings.HasPrefix(text, "LS0tLS1")
}

// whyUnusable says why a value is not text of the wanted form, or "" if it is.
func whyUnusable(v *value, valid func(string) bool) string {
	switch {
	case v.kind == encrypted:
		return "is encrypted"
	case placeholder.MatchString(v.text):
		return "is a template, which ha-install does not evaluate"
	case v.kind != scalar || !valid(v.text):
		return "is not valid"
	}
	return ""
}

// optional returns a value's text if it is valid. Otherwise it notes that what is not carried over.
func (r *reader) optional(v *value, what string, valid func(string) bool) string {
	if v.isEmpty() {
		return ""
	}
	if why := whyUnusable(v, valid); why != "" {
		r.note(v.place, what+" "+why, "it is not carried over")
		return ""
	}
	return v.text
}

// address is optional for a value that decides which machine is reached. Without it, another might be.
func (r *reader) address(v *value, what string, valid func(string) bool) string {
	if v = withoutPrefix(v); v.isEmpty() {
		return ""
	}
	if why := whyUnusable(v, valid); why != "" {
		r.fail(v.place, what+" "+why+addressFault(v), "write the plain value")
		return ""
	}
	return v.text
}

// withoutPrefix reads 192.0.2.11/24, as hypervisors give an interface's address. A network stays as it is.
func withoutPrefix(v *value) *value {
	if !v.is(scalar) {
		return v
	}
	text := strings.TrimSpace(v.text)
	if p, err := netip.ParsePrefix(text); err == nil && (p != p.Masked() || p.Bits() >= p.Addr().BitLen()-1) {
		text, _, _ = strings.Cut(text, "/")
	}
	return &value{text: text, place: v.place}
}

// addressFault names the usual causes of an invalid address, as the end of a sentence.
func addressFault(v *value) string {
	_, port, hasPort := strings.Cut(v.text, ":")
	switch {
	case placeholder.MatchString(v.text):
	case v.kind == list || strings.ContainsAny(v.text, ", \t\n"):
		return ": it has several values"
	case v.kind == mapping:
		return ": it is an object"
	case isNetwork(v.text):
		return ": it is a network"
	case strings.Contains(v.text, "://"):
		return ": it is a URL"
	case strings.Contains(v.text, "@"):
		return ": it includes a user"
	case hasPort && isPort(port):
		return ": it includes a port"
	case usertext.Lookalike(v.text) != "":
		return ": it has " + usertext.Lookalike(v.text)
	}
	return ""
}

func (r *reader) port(v *value, what string) int {
	if v.plain() == "0" { // Terraform's modules write it for the default
		return 0
	}
	port, _ := strconv.Atoi(r.address(v, what, isPort)) // 0 if there is none
	return port
}

func (r *reader) user(v *value) string { return r.optional(v, "the SSH user", userName.MatchString) }

// identity returns the path of a key as the inventory needs it.
func (r *reader) identity(v *value) []string {
	path := r.optional(v, "the path of the SSH key", isKeyPath)
	switch {
	case path == "":
		return nil
	case filepath.IsAbs(path) || strings.HasPrefix(path, "~"):
		return []string{path}
	}
	beside, working := filepath.Join(r.source.Dir, path), filepath.Join(r.source.work, path)
	exists := func(name string) bool {
		_, err := os.Stat(filepath.Join(r.source.base, name))
		return err == nil
	}
	// Ansible and k0sctl start at the working directory, and Terraform at its module.
	switch {
	case r.source.work == "":
	case exists(beside) && (r.source.eachRun || r.Format == Terraform): // running clusters log in with this key
	case exists(working), !exists(beside) && r.Format != Terraform:
		return []string{working}
	}
	return []string{beside}
}

// login reads the usual fields of an SSH connection.
func (r *reader) login(user, port, key *value) inventory.SSH {
	return inventory.SSH{User: r.user(user), Port: r.port(port, "the SSH port"), IdentityFiles: r.identity(key)}
}

// bastion returns nil if there is no address.
func (r *reader) bastion(address *value, login inventory.SSH) *inventory.Bastion {
	text := r.address(address, "the bastion's address", isAddress)
	if text == "" {
		return nil
	}
	return &inventory.Bastion{Address: text, User: login.User, Port: login.Port, IdentityFiles: login.IdentityFiles}
}

func (r *reader) setEndpoint(host, port *value, ownBalancer bool) {
	if text := r.optional(withoutPrefix(host), "the address of the API", isAddress); text != "" && r.endpoint.Host == "" {
		r.endpoint, r.ownBalancer = inventory.Endpoint{Host: text}, ownBalancer
		r.endpoint.Port, _ = strconv.Atoi(r.optional(port, "the port of the API", isPort)) // 0 if there is none
	}
}

func (r *reader) setNetwork(pods, services, domain *value) {
	r.network = inventory.Network{
		PodCIDR: r.optional(pods, "the pod network", isNetwork), ServiceCIDR: r.optional(services, "the service network", isNetwork),
		DNSDomain: r.optional(domain, "the cluster's domain", dnsName.MatchString),
	}
}

// setPlugin reads the pod network. own are the tool's words for one that the user installs.
func (r *reader) setPlugin(v *value, own ...string) {
	switch name := inventory.CNIPlugin(strings.ToLower(r.optional(v, "the pod network's plugin", plainName.MatchString))); {
	case name == "":
	case name == inventory.CNICilium || name == inventory.CNIFlannel:
		r.network.CNI.Plugin = name
	case slices.Contains(own, string(name)):
		r.network.CNI.Plugin = inventory.CNINone
		r.note(v.place, "your own pod network is not carried over", "with spec.network.cni.plugin: none, list it in spec.addons")
	default:
		what := "this pod network"
		if slices.Contains([]string{"calico", "canal", "weave", "kube-ovn", "kube-router", "kuberouter", "macvlan"}, string(name)) {
			what = "the pod network " + string(name)
		}
		r.note(v.place, what+" is not carried over, and the default is flannel", "to keep it, set spec.network.cni.plugin to none, and list it in spec.addons")
	}
}

func (r *reader) setName(v *value) {
	r.name = r.optional(v, "the cluster's name", func(name string) bool { return len(validation.IsDNS1123Label(nodeName(name))) == 0 })
	r.name = nodeName(r.name)
}

func (r *reader) setVersion(v *value) {
	text, _, _ := strings.Cut(r.optional(v, "the version", func(string) bool { return true }), "+")
	if text = inventory.CanonicalVersion(text); inventory.CheckVersion(text) == nil {
		r.version = text
	} else if text != "" {
		r.note(v.place, "this ha-install does not install that version of Kubernetes", "it is not carried over")
	}
}

func (r *reader) addSANs(v *value) {
	for _, item := range v.elements() {
		if name := r.optional(item, "a name for the API's certificate", isAddress); name != "" && !slices.Contains(r.certSANs, name) {
			r.certSANs = append(r.certSANs, name)
		}
	}
}

// labels reads a mapping.
func (r *reader) labels(v *value) map[string]string {
	if !v.isEmpty() && !v.is(mapping) {
		r.note(v.place, "the labels are not a plain mapping", "they are not carried over")
	}
	labels := map[string]string{}
	for _, key := range v.names() {
		v.fields[key].used = true
		r.addLabel(labels, key, v.fields[key])
	}
	return labels
}

func (r *reader) addLabel(labels map[string]string, key string, v *value) {
	switch {
	case len(content.IsLabelKey(key)) > 0 || !v.isEmpty() && whyUnusable(v, isLabelValue) != "":
		r.note(v.place, "a label is not valid, or not plain text", "it is not carried over")
	case key != controlPlaneKey: // every master gets it
		labels[key] = v.text
	}
}

func isLabelValue(text string) bool { return len(content.IsLabelValue(text)) == 0 }

var taintForm = regexp.MustCompile(`^([\w./-]+)(?:=([\w.-]*))?:(NoSchedule|PreferNoSchedule|NoExecute)$`)

// taints reads items such as key=value:NoSchedule.
func (r *reader) taints(items []*value) (taints []inventory.Taint) {
	for _, item := range items {
		if m := taintForm.FindStringSubmatch(r.optional(item, "a taint", taintForm.MatchString)); m != nil {
			taints = append(taints, inventory.Taint{Key: m[1], Value: m[2], Effect: m[3]})
		}
	}
	return taints
}

func nodeName(name string) string {
	return strings.TrimSuffix(strings.ReplaceAll(strings.ToLower(name), "_", "-"), ".")
}

var namePrefixes = map[inventory.Role]string{inventory.RoleControlPlane: "cp-", inventory.RoleWorker: "w-", inventory.RoleLoadBalancer: "lb-"}

// add completes a host and lists it. A host without a name is named after its address. A number
// would pass to another machine when an earlier one leaves the list.
func (r *reader) add(at place, h inventory.Host, groups ...string) {
	if h.Address == "" {
		h.Address = h.InternalAddress
	}
	written := h.Name
	switch h.Name = nodeName(written); {
	case h.Address == "":
		if len(r.errors) == 0 {
			r.fail(at, "a host has no address", "write the file again once the machine has one")
		}
		return
	case written == "" && !isIP(h.Address):
		h.Name = nodeName(h.Address)
	case written == "" || isIP(written):
		ip := h.InternalAddress
		if !isIP(ip) {
			ip = h.Address
		}
		h.Name = namePrefixes[h.Role] + strings.NewReplacer(".", "-", ":", "-").Replace(strings.ToLower(ip))
		r.note(r.start(), "hosts without a name are named after their addresses", "")
	case !dnsName.MatchString(written):
		r.fail(at, "a host's name is not valid", `want letters, digits, "-" and "."`)
		return
	case h.Name != written:
		r.note(at, written+" is called "+h.Name+", as the name of a Node must be", "")
	}
	if h.InternalAddress == h.Address {
		h.InternalAddress = ""
	}
	if h.Role == inventory.RoleLoadBalancer {
		if len(h.Labels)+len(h.Taints) > 0 {
			r.noteName(at, "the labels and taints of balancers are not carried over, because they are not Nodes", h.Name, "")
		}
		h.Labels, h.Taints = nil, nil
	}
	if len(h.Labels) == 0 {
		h.Labels = nil
	}
	if earlier, twice := r.listed[h.Name]; twice {
		r.fail(at, fmt.Sprintf("%s is also the name of the host on line %d", h.Name, earlier.line), "every host needs its own")
		return
	}
	if r.listed == nil {
		r.listed = map[string]place{}
	}
	r.listed[h.Name] = at
	groups = slices.DeleteFunc(slices.Clone(groups), func(name string) bool {
		if name != "" && !inventory.ValidGroupName(name) {
			r.noteName(at, "groups whose names are not valid in an inventory are not carried over", name, "")
		}
		return !inventory.ValidGroupName(name)
	})
	r.Hosts = append(r.Hosts, inventory.ListedHost{Host: h, Groups: groups, File: at.file, Line: at.line})
}
