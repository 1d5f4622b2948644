package hostlist

import (
	"cmp"
	"encoding/base64"
	"fmt"
	"slices"
	"strings"

	"golang.org/x/crypto/ssh"

	"github.com/ha-install/ha-install/inventory"
)

// terraform reads the output of terraform output -json. It never reads an output that is marked sensitive.
func (r *reader) terraform(outputs *value) {
	values := newMapping(r.start())
	for _, name := range outputs.names() {
		if output := outputs.fields[name]; output.peek("sensitive").isTrue() {
			r.note(output.place, "the output "+shown(name)+" is sensitive, so it is not read", "")
		} else if v := output.peek("value"); v != nil {
			values.set(name, v)
		}
	}
	if outputs.peek("kubeone_hosts") != nil {
		r.kubeOne(values)
	} else {
		r.plainOutputs(values)
	}
	r.unused(values)
}

func (r *reader) kubeOne(values *value) {
	r.setEndpoint(values.get("kubeone_api", "endpoint"), nil, true)
	r.addSANs(values.get("kubeone_api", "apiserver_alternative_names"))
	masters := values.get("kubeone_hosts", "control_plane")
	r.setName(masters.get("cluster_name"))
	r.kubeOneHosts(masters, inventory.RoleControlPlane)
	pools := values.get("kubeone_static_workers")
	for _, name := range pools.names() {
		r.kubeOneHosts(pools.get(name), inventory.RoleWorker, name)
	}
	if dynamic := values.get("kubeone_workers"); !dynamic.isEmpty() {
		r.leaveOut(dynamic, "kubeone_workers are not carried over: KubeOne's machine-controller creates these machines", "list existing machines in kubeone_static_workers")
	}
}

// kubeOneHosts reads lists of names and addresses whose items belong together by their index.
func (r *reader) kubeOneHosts(spec *value, role inventory.Role, groups ...string) {
	public, private := spec.get("public_address").elements(), spec.get("private_address").elements()
	names, keys := spec.get("hostnames").elements(), spec.get("ssh_hosts_keys").elements()
	count, even := lengthOf(public, private, names)
	if !even {
		r.fail(spec.place, "public_address, private_address and hostnames differ in length", "give each an item for every host")
		return
	}
	if len(keys) > count {
		r.note(keys[count].place, "ssh_hosts_keys has more keys than there are hosts", "the last ones are not carried over")
	}
	common := inventory.Host{Role: role, Labels: r.labels(spec.get("labels")), SSH: r.login(spec.get("ssh_user"), spec.get("ssh_port"), spec.get("ssh_private_key_file"))}
	if !spec.peek("bastion").isEmpty() {
		login := r.login(spec.first("bastion_user"), spec.get("bastion_port"), spec.get("bastion_private_key_file"))
		if login.User = cmp.Or(login.User, common.SSH.User); login.IdentityFiles == nil {
			login.IdentityFiles = common.SSH.IdentityFiles
		}
		if common.SSH.Bastion = r.bastion(spec.get("bastion"), login); common.SSH.Bastion != nil {
			common.SSH.Bastion.HostKeys = r.hostKey(spec.get("bastion_host_key"))
		}
	}
	if spec.peek("ssh_agent_socket").plain() == "env:SSH_AUTH_SOCK" { // the default
		spec.get("ssh_agent_socket")
	}
	if spec.get("untaint").isTrue() {
		common.Taints = []inventory.Taint{}
	}
	for i := range count {
		h := common
		h.Name, h.SSH.HostKeys = r.address(itemAt(names, i), "a host's name", isAddress), r.hostKey(itemAt(keys, i))
		h.Address, h.InternalAddress = r.address(itemAt(public, i), "public_address", isAddress), r.address(itemAt(private, i), "private_address", isIP)
		r.add(cmp.Or(itemAt(private, i), itemAt(public, i), spec).place, h, groups...)
	}
}

// lengthOf returns the length of the lists that are not empty, and whether they all have it.
func lengthOf(lists ...[]*value) (length int, even bool) {
	for _, items := range lists {
		length = max(length, len(items))
	}
	return length, !slices.ContainsFunc(lists, func(items []*value) bool { return len(items) > 0 && len(items) < length })
}

func itemAt(items []*value, i int) *value {
	if i < len(items) {
		return items[i]
	}
	return nil
}

// hostKey reads a public key. KubeOne takes the word AAAA… of its line, or the whole line in base64.
func (r *reader) hostKey(v *value) []string {
	if v.isEmpty() {
		return nil
	}
	text, err := base64.StdEncoding.DecodeString(v.text)
	if err != nil {
		text = []byte(v.text)
	}
	key, err := ssh.ParsePublicKey(text)
	if err != nil {
		key, _, _, _, err = ssh.ParseAuthorizedKey(text)
	}
	if err != nil {
		r.note(v.place, "a host key is not an SSH public key", "it is not carried over")
		return nil
	}
	return []string{strings.TrimSpace(string(ssh.MarshalAuthorizedKey(key)))}
}

// plainOutputs finds hosts by the names of the outputs.
func (r *reader) plainOutputs(values *value) {
	r.setName(values.get("cluster_name"))
	r.setVersion(values.get("kubernetes_version"))
	login := r.login(values.get("ssh_user"), values.get("ssh_port"), values.get("ssh_private_key_file"))
	login.Bastion = r.bastion(values.first("bastion", "bastion_ip", "bastion_public_ip", "bastion_host"), inventory.SSH{User: cmp.Or(r.user(values.get("bastion_user")), login.User), IdentityFiles: login.IdentityFiles})
	pools := r.pools(values)
	masters := slices.ContainsFunc(pools, func(p *pool) bool {
		return p.role == "" || p.byName || p.role == inventory.RoleControlPlane && !p.guessed
	})
	for _, p := range pools {
		if p.guessed && (masters || r.source.noGuess) {
			continue
		}
		if first := p.outputs[0]; p.guessed {
			r.note(first.place, "the hosts of "+shown(first.name)+" are taken as masters, although that name is ambiguous", "if they are masters, call the output control_plane_ips")
		}
		r.pool(p, login)
	}
}

// endpointOutput reads an address that may be written as https://host:port.
func (r *reader) endpointOutput(v *value, ownBalancer bool) {
	host, port := *v, value{place: v.place}
	host.text = strings.TrimSuffix(strings.TrimPrefix(v.text, "https://"), "/")
	if name, number, found := strings.Cut(host.text, ":"); found && isPort(number) {
		host.text, port.text = name, number
	}
	r.setEndpoint(&host, &port, ownBalancer)
}

// rows returns the items of a list, the fields of a mapping by host, or a single host.
func rows(v *value) (keys []string, items []*value) {
	if !v.is(mapping) || slices.ContainsFunc(slices.Concat(addressKeys, privateKeys), func(key string) bool { return v.peek(key).is(scalar) }) {
		return nil, v.elements()
	}
	for _, key := range v.keys {
		items = append(items, v.fields[key])
	}
	return v.keys, items
}

// ownRoles reports whether an output is a collection of objects that each have a role.
func ownRoles(v *value) bool {
	_, items := rows(v)
	return len(items) > 0 && !slices.ContainsFunc(items, func(item *value) bool { return item.peek("role") == nil })
}

// The attributes of a host's object, as providers call them.
var (
	addressKeys = []string{"address", "public_ip", "public_address", "external_ip", "ipv4_address", "ip", "ip_address", "default_ip_address", "access_ip_v4"}
	privateKeys = []string{"private_ip", "private_address", "internal_ip", "internal_address", "ipv4_address_private"}
)

// pool lists the hosts of outputs whose items belong together by their index or key.
func (r *reader) pool(p *pool, login inventory.SSH) {
	var keys [3][]string
	var items [3][]*value
	var some *value
	for c, v := range p.columns() {
		if keys[c], items[c] = rows(v); v != nil {
			v.used, some = true, cmp.Or(some, v)
		}
	}
	count, even := lengthOf(items[:]...)
	var named []string
	for _, of := range keys {
		if even = even && (of == nil || named == nil || slices.Equal(of, named)); of != nil {
			named = of
		}
	}
	if !even {
		r.fail(some.place, fmt.Sprintf("the outputs about hosts of the role %s differ in their length or keys", p.role), "give each an item for every host")
		return
	}
	for i := range count {
		h := inventory.Host{Role: p.role, SSH: login}
		if named != nil && !isNumber(named[i]) {
			h.Name = named[i]
		}
		if p.byName {
			h.Role = cmp.Or(roleInName(h.Name), p.role)
		}
		if p.byName && h.Role == "" {
			r.noteName(some.place, "left out, because the name tells no role", h.Name, "list it in an output such as worker_ips")
		}
		groups, at := []string{p.group}, some.place
		for c := range items {
			if item := itemAt(items[c], i); item != nil {
				item.used, at = true, item.place
				groups = append(groups, r.cell(&h, column(c), item))
			}
		}
		if h.Role != "" {
			r.add(at, h, groups...)
		}
	}
}

func isNumber(text string) bool { return strings.Trim(text, "0123456789") == "" }

// cell fills in what one item of an output says about a host, and returns its group.
func (r *reader) cell(h *inventory.Host, c column, item *value) (group string) {
	switch {
	case item.is(mapping):
		if role := item.get("role"); role != nil {
			if h.Role = statedRole(role); h.Role == "" {
				r.leaveOut(item, "a host is left out, because its role is not known", "want one of control-plane, load-balancer, worker")
				return ""
			}
		}
		h.Name = cmp.Or(r.address(item.first("name", "hostname"), "a host's name", isAddress), h.Name)
		address, private := item.filled(addressKeys...), item.filled(privateKeys...)
		if own := item.peek("ip"); private == nil && own != address && isIP(withoutPrefix(own).plain()) && hasAny(item.keys, "public_ip", "public_address", "external_ip") {
			private = item.get("ip") // beside a public address, the plain one is the machine's own
		}
		h.Address = cmp.Or(r.address(address, "a host's address", isAddress), h.Address)
		h.InternalAddress = cmp.Or(r.address(private, "a host's private address", isIP), h.InternalAddress)
		h.SSH.User, h.SSH.Port = cmp.Or(r.user(item.first("ssh_user", "user")), h.SSH.User), cmp.Or(r.port(item.get("ssh_port"), "the SSH port"), h.SSH.Port)
		h.Labels = r.labels(item.get("labels"))
		return r.optional(item.get("group"), "a host's group", func(string) bool { return true })
	case c == hostNames:
		h.Name = r.address(item, "a host's name", isAddress)
	case c == privateAddresses:
		h.InternalAddress = r.address(item, "a host's private address", isIP)
	default:
		h.Address = r.address(item, "a host's address", isAddress)
	}
	return ""
}
