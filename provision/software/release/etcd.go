package release

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// etcdFloors has the oldest patch of each minor that may be upgraded to the next minor,
// from etcd's upgrade guides. The guide for 3.6 has since moved to 3.5.26, which would
// refuse clusters that kubeadm 1.33 made with 3.5.24.
var etcdFloors = []Version{{3, 5, 24}, {3, 6, 11}}

// EtcdFloor returns the version that every member needs before the first one gets target.
func EtcdFloor(target Version) (floor Version, needed bool) {
	for _, floor := range etcdFloors {
		if floor.behind(target) == 1 {
			return floor, true
		}
	}
	return Version{}, false
}

// BelowEtcdFloor reports whether a member needs a later patch of its own minor before target.
func BelowEtcdFloor(member, target Version) bool {
	floor, needed := EtcdFloor(target)
	return needed && member.behind(floor) == 0 && member.Compare(floor) < 0
}

// etcdFixes are the first patches that flush the database's directory after a defragmentation
// (etcd-io/etcd#23098). Without that, a power cut can bring back the old file, and lose later writes.
var etcdFixes = []Version{{3, 5, 37}, {3, 6, 18}, {3, 7, 5}}

// EtcdFix reports whether a version is known to lose data, and returns the first patch of its minor that does not.
func EtcdFix(v Version) (fixed Version, loses bool) {
	for _, fixed := range etcdFixes {
		if v.behind(fixed) == 0 {
			return fixed, v.Compare(fixed) < 0
		}
	}
	return Version{}, false
}

// ParseEtcd parses an etcd version ("3.6.8") or kubeadm's image tag ("3.6.8-0").
// It drops the image's build number.
func ParseEtcd(text string) (Version, error) {
	number, build, tagged := strings.Cut(text, "-")
	v, err := Parse("v" + number)
	if err != nil || tagged && strings.Trim(build, "0123456789") != "" || tagged && build == "" {
		return Version{}, fmt.Errorf("%q is not the version of an etcd release, like 3.6.8", text)
	}
	return v, nil
}

// EtcdUpgradeProblems returns the problems with upgrading etcd to a version. members maps names
// to versions or image tags; an invalid one is a problem. A member may advance one minor
// at most and never return to an older one. All members need the EtcdFloor; those already
// on the new minor mean an interrupted upgrade. Patch downgrades are allowed,
// because a newer Kubernetes may ship an older etcd patch.
func EtcdUpgradeProblems(members map[string]string, to string) []Problem {
	target, err := ParseEtcd(to)
	if err != nil {
		return []Problem{{"etcd", err.Error(), "check the bundle: `ha-install bundle inspect BUNDLE`"}}
	}
	var problems []Problem
	for _, name := range slices.Sorted(maps.Keys(members)) {
		what := fmt.Sprintf("%s: etcd %s", name, members[name])
		v, err := ParseEtcd(members[name])
		switch {
		case err != nil:
			problems = append(problems, Problem{name + ": etcd", err.Error(), "ask the members: `ha-install status INVENTORY`"})
		case v.behind(target) < 0:
			problems = append(problems, Problem{what, fmt.Sprintf("%s is an older minor, and etcd cannot be downgraded", target.Number()),
				"choose a Kubernetes version whose bundle has this minor of etcd or a newer one"})
		case v.behind(target) > 1:
			problems = append(problems, Problem{what, fmt.Sprintf("%s is more than one minor ahead, and etcd upgrades one at a time", target.Number()),
				fmt.Sprintf("upgrade to a Kubernetes that brings etcd %d.%d first", v.Major, v.Minor+1)})
		case BelowEtcdFloor(v, target):
			floor, _ := EtcdFloor(target)
			problems = append(problems, Problem{what, fmt.Sprintf("every member needs %s or later before the first one gets %s", floor.Number(), target.Number()),
				fmt.Sprintf("upgrade to a patch of the same Kubernetes minor that brings etcd %s or later first", floor.Number())})
		}
	}
	return problems
}

// Number is the version as etcd says it, without the v.
func (v Version) Number() string { return strings.TrimPrefix(v.String(), "v") }
