package hostlist

import (
	"regexp"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/inventory/usertext"
)

// column is what an output says about each of its hosts.
type column int

const (
	addresses column = iota
	privateAddresses
	hostNames
)

// columnWords may end the name of an output.
var columnWords = map[string]column{
	"ip": addresses, "ips": addresses, "ipv4": addresses, "address": addresses, "addresses": addresses, "public": addresses, "external": addresses, "floating": addresses,
	"private": privateAddresses, "internal": privateAddresses,
	"name": hostNames, "names": hostNames, "hostname": hostNames, "hostnames": hostNames,
}

// output is one that describes hosts.
type output struct {
	*value
	name   string
	column column
}

func (o output) isPublic() bool { return hasAny(words(o.name), "public", "external", "floating") }

// pool is the outputs that describe the same hosts, such as worker_names and worker_private_ips.
type pool struct {
	role    inventory.Role // "" if each host has its own
	group   string
	guessed bool // the name may mean other machines than masters
	byName  bool // the output is of any machines, so each host's name may give its role
	outputs []output
}

// classify reads an output's name. Words before the role name a group of workers: gpu_worker_ips.
func classify(name string) (p pool, c column, ok bool) {
	var rest []string
	for _, word := range words(name) {
		if meant, is := columnWords[word]; is {
			c = max(c, meant)
		} else {
			rest = append(rest, word)
		}
	}
	telling := func(word string) bool { return !slices.Contains(fillers, word) }
	if i := slices.IndexFunc(rest, func(word string) bool { return word == "worker" || word == "workers" }); i > 0 && roleOf(rest[i:]) != "" && slices.ContainsFunc(rest[:i], telling) {
		return pool{role: inventory.RoleWorker, group: strings.Join(rest[:i], "_")}, c, true
	}
	if p.role = roleOf(rest); p.role == "" && mayBeMasters(rest) {
		p.role, p.guessed = inventory.RoleControlPlane, true
	}
	p.byName = len(rest) > 0 && !slices.ContainsFunc(rest, telling)
	return p, c, p.role != "" || p.byName
}

// aboutHosts may end the name of an output whose objects say more than addresses: control_plane_info.
var aboutHosts = regexp.MustCompile(`(?i)[_-](?:infos?|details|list|map)$`)

// namesMasters reports whether a key of an output is the name of a master.
func namesMasters(v *value) bool {
	keys, _ := rows(v)
	return slices.ContainsFunc(keys, func(key string) bool { return roleInName(key) == inventory.RoleControlPlane })
}

// hasOwnOutput reports whether an output with a plain name describes the hosts of p.
func hasOwnOutput(values *value, p pool) bool {
	return slices.ContainsFunc(values.keys, func(name string) bool {
		other, _, ok := classify(name)
		return ok && other.role == p.role && other.group == p.group
	})
}

// endpointOutputs name the API's address. The value says whether a balancer exists at it.
var endpointOutputs = map[string]bool{
	"vip": false, "apivip": false, "controlplanevip": false, "virtualip": false,
	"endpoint": true, "apiendpoint": true, "controlplaneendpoint": true,
}

// pools sorts the outputs that are not read yet by their hosts, and reads the endpoint.
func (r *reader) pools(values *value) (pools []*pool) {
	for _, name := range values.keys {
		if own, is := endpointOutputs[usertext.Fold(name)]; is && r.endpoint.Host == "" {
			r.endpointOutput(values.get(name), own)
		}
	}
	for _, name := range values.keys {
		found, c, ok := classify(name)
		v := values.fields[name]
		if !ok && all(v, func(item *value) bool { return item.is(mapping) }) {
			found, c, ok = classify(aboutHosts.ReplaceAllString(name, ""))
			ok = ok && !hasOwnOutput(values, found)
		}
		found.byName = found.byName && namesMasters(v) && !ownRoles(v) && !hasOwnOutput(values, pool{role: inventory.RoleControlPlane})
		if found.byName && found.role != inventory.RoleWorker {
			found.role, found.guessed = "", false
		}
		if !ok || v.used || found.role == "" && !ownRoles(v) && !found.byName {
			continue
		}
		switch tidy(v, c); {
		case c != hostNames && all(v, func(item *value) bool { return item.isEmpty() || noAddress.MatchString(item.plain()) }) && !all(v, (*value).isEmpty):
			r.leaveOut(values.get(name), "the output "+shown(name)+" is not carried over, because it has numbers or IDs and no addresses", "")
			continue
		case found.role == inventory.RoleLoadBalancer && c != hostNames && v.is(scalar): // one address is a provider's balancer
			if r.endpoint.Host == "" {
				r.endpointOutput(values.get(name), true)
			}
			continue
		case ownRoles(v):
			found.role, found.guessed = "", false
		}
		i := slices.IndexFunc(pools, func(p *pool) bool {
			return p.role != "" && p.role == found.role && p.group == found.group && p.guessed == found.guessed
		})
		if i < 0 {
			i, pools = len(pools), append(pools, &found)
		}
		pools[i].outputs = append(pools[i].outputs, output{v, name, c})
	}
	return pools
}

// noAddress matches counts, switches, and the IDs that clouds give their machines.
var noAddress = regexp.MustCompile(`^(?:[0-9]+|true|false|i-[0-9a-f]+|[0-9A-Fa-f]{8}(?:-[0-9A-Fa-f]{4}){3}-[0-9A-Fa-f]{12}|ocid1\..*|arn:.*|/?[A-Za-z][\w-]*/[\w./-]+)$`)

// all reports whether an output has hosts, and each is of a kind.
func all(v *value, is func(*value) bool) bool {
	_, items := rows(v)
	return len(items) > 0 && !slices.ContainsFunc(items, func(item *value) bool { return !is(item) })
}

// isIPItem also accepts the empty text that providers give for an address that a machine lacks.
func isIPItem(item *value) bool { return item.isEmpty() || isIP(withoutPrefix(item).plain()) }

// tidy gives an output one item for each host. It undoes join(), and the list that providers put around one address.
func tidy(v *value, c column) {
	if parts := strings.Fields(strings.ReplaceAll(v.plain(), ",", " ")); len(parts) > 1 {
		split := &value{kind: list, place: v.place}
		for _, text := range parts {
			split.items = append(split.items, &value{text: text, place: v.place})
		}
		if c == hostNames || all(split, func(item *value) bool {
			return isIPItem(item) || dnsName.MatchString(item.text) && strings.Contains(item.text, ".")
		}) {
			*v = *split
		}
	}
	_, items := rows(v)
	for _, item := range items {
		if item.is(list) && len(item.items) == 1 && item.items[0].is(scalar) {
			*item = *item.items[0]
		}
	}
}

// fullest drops an output that has fewer hosts than another of its kind, such as control_plane_ip beside
// control_plane_ips. A single value yields to any list. Other lists that differ are a mistake, which pool reports.
func (p *pool) fullest() []output {
	count := func(o output) int {
		_, items := rows(o.value)
		return len(items)
	}
	return slices.DeleteFunc(slices.Clone(p.outputs), func(o output) bool {
		return slices.ContainsFunc(p.outputs, func(other output) bool {
			alike := other.column == o.column && all(other.value, isIPItem) == all(o.value, isIPItem)
			return count(other) > count(o) && (alike || o.is(scalar) && other.column != hostNames)
		})
	})
}

// columns chooses an output for each column. The others stay unused, so that a note names them.
func (p *pool) columns() (chosen [3]*value) {
	var candidates []output
	for _, o := range p.fullest() {
		if o.column == addresses && !o.isEmpty() {
			candidates = append(candidates, o)
		} else if o.column != addresses && chosen[o.column].isEmpty() {
			chosen[o.column] = o.value
		}
	}
	if len(candidates) == 0 {
		return chosen
	}
	best := candidates[max(0, slices.IndexFunc(candidates, func(o output) bool {
		return all(o.value, func(item *value) bool { return isIPItem(item) || item.is(mapping) })
	}))]
	fits := func(o output) bool {
		keys, items := rows(o.value)
		bestKeys, bestItems := rows(best.value)
		return o != best && len(items) == len(bestItems) && (keys == nil || bestKeys == nil || slices.Equal(keys, bestKeys))
	}
	if first := candidates[0]; fits(first) && chosen[hostNames].isEmpty() && all(first.value, func(item *value) bool { return isAddress(item.plain()) }) {
		chosen[hostNames] = first.value // master_hosts beside master_ips
	}
	chosen[addresses] = best.value
	i := slices.IndexFunc(candidates, func(o output) bool { return fits(o) && o.isPublic() != best.isPublic() && all(o.value, isIPItem) })
	if i >= 0 && all(best.value, isIPItem) { // beside public addresses, the plain ones are the machines' own
		public, plain := candidates[i], best
		if best.isPublic() {
			public, plain = plain, public
		}
		if chosen[privateAddresses].isEmpty() {
			chosen[addresses], chosen[privateAddresses] = public.value, plain.value
		} else {
			chosen[addresses] = public.value
		}
	}
	return chosen
}
