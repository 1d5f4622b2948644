package inventory

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/inventory/strictyaml"
)

// ListedHost is a host that the file of another tool lists.
type ListedHost struct {
	Host
	// Groups are that tool's groups of the host, in no order of precedence.
	Groups []string
	// File and Line say where the host is listed.
	File string
	Line int
}

// Lister reads the file that spec.hostsFrom names. An error that is an *Errors has positions in that file.
type Lister func(name string) ([]ListedHost, error)

const hostsFromPath = "spec.hostsFrom"

// addListedHosts appends the hosts of spec.hostsFrom. An entry of the same name overrides one field by field.
func (v *validator) addListedHosts(list Lister) {
	listed := v.listedHosts(list)
	entries := map[string]int{}
	for i, h := range v.c.Spec.Hosts {
		entries[h.Name] = i
	}
	for _, l := range listed {
		from := strictyaml.Child("hosts", l.Name)
		v.Place(from, l.File, l.Line)
		if l.InternalAddress != "" {
			v.Place(from+".internalAddress", l.File, l.Line)
		}
		i, overridden := entries[l.Name]
		if !overridden {
			i = len(v.c.Spec.Hosts)
			v.c.Spec.Hosts = append(v.c.Spec.Hosts, Host{Name: l.Name})
			v.Alias(hostPath(i), from)
		}
		h, n := &v.c.Spec.Hosts[i], inheritance{v.Source, hostPath(i), from}
		if !overridden {
			h.InternalAddress = l.InternalAddress // it counts as given, so inherit would skip it
		}
		inherit(n, ".address", &h.Address, l.Address)
		inherit(n, ".internalAddress", &h.InternalAddress, l.InternalAddress)
		inherit(n, ".role", &h.Role, l.Role)
		n.host(h, l.Host)
		if h.Group == "" {
			h.Group = v.groupAmong(hostPath(i), l)
		}
	}
	if len(listed) > 0 && len(v.c.Spec.Hosts) > MaxHosts {
		v.err(hostsFromPath, fmt.Sprintf("with this file, the inventory has more than %d hosts", MaxHosts), "Kubernetes supports no more")
	}
}

func (v *validator) listedHosts(list Lister) []ListedHost {
	name := v.c.Spec.HostsFrom
	if !v.Given(hostsFromPath) || !v.required(hostsFromPath, name, "name the file that lists the hosts, or remove the field") {
		return nil
	}
	if list == nil {
		v.err(hostsFromPath, "this caller reads no other files", "use ParseWith")
		return nil
	}
	listed, err := list(name)
	if inFile, is := errors.AsType[*Errors](err); is {
		v.Issues = append(v.Issues, inFile.Issues...)
		v.err(hostsFromPath, "cannot take the hosts from "+name, "correct that file")
	} else if err != nil {
		v.err(hostsFromPath, err.Error(), "a relative path starts at the inventory's directory")
	}
	if err != nil {
		return nil
	}
	return listed
}

// groupAmong returns the group of the inventory that the other tool has the host in.
func (v *validator) groupAmong(at string, l ListedHost) string {
	both := slices.DeleteFunc(v.c.GroupNames(), func(name string) bool { return !slices.Contains(l.Groups, name) })
	if len(both) == 0 {
		return ""
	}
	if len(both) > 1 {
		v.err(at+".group", "the host is in several of the inventory's groups: "+strings.Join(both, ", "),
			fmt.Sprintf("choose one with an entry in spec.hosts: {name: %s, group: %s}", l.Name, both[0]))
	}
	return both[0]
}
