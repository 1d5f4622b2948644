package release

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// maxKubeletSkew is how many minors a kubelet may be older than an API server.
const maxKubeletSkew = 3

// Supports reports whether API servers of v work with a kubelet or kube-proxy of an older version.
func (v Version) Supports(older Version) bool { return older.behind(v) <= maxKubeletSkew }

// Skew returns the problems with upgrading a cluster to a version. It applies
// upstream's version skew policy and one rule of our own:
//
//   - No API server downgrades or skips a minor. They thus stay within one minor
//     of each other throughout.
//   - The API servers run one version, or two if one is the target, which resumes
//     an interrupted upgrade. Any other interrupted upgrade must finish first (our rule).
//   - A kubelet may be three minors older than the target. It may not be newer,
//     even by a patch, because it would have to downgrade.
//   - A kubelet's minor may not exceed the oldest API server's, unless the kubelet
//     and an API server already run the target, as after an interrupted upgrade.
//
// kubelets maps host or Node names to versions. Skew checks only what it is given:
// the caller must reject unreachable hosts. kubeadm must also have the target
// version. A bundle ensures that, and preinstalled software is checked earlier.
func Skew(apiServers []Version, kubelets map[string]Version, to Version) []Problem {
	have := distinct(apiServers)
	problems := steps(have, to)
	older := slices.DeleteFunc(slices.Clone(have), func(v Version) bool { return v == to })
	if len(older) > 1 {
		problems = append(problems, Problem{
			What: fmt.Sprintf("the API servers run %s", list(have)),
			Why:  fmt.Sprintf("an upgrade to %s needs one version on all masters, unless it resumes an interrupted upgrade to %[1]s", to),
			Run:  fmt.Sprintf("finish the upgrade to %s first: `ha-install upgrade INVENTORY --to %[1]s`", older[len(older)-1]),
		})
	}
	return append(problems, kubeletSkew(have, kubelets, to)...)
}

// steps returns a problem for each version that cannot upgrade directly to the target.
func steps(have []Version, to Version) []Problem {
	var problems []Problem
	for _, from := range have {
		if _, err := (Step{from, to}).Kind(); err != nil {
			problems = append(problems, *err.(*Problem))
		}
	}
	return problems
}

func kubeletSkew(have []Version, kubelets map[string]Version, to Version) []Problem {
	var problems []Problem
	names := map[Version][]string{}
	for name, v := range kubelets {
		names[v] = append(names[v], name)
	}
	for _, v := range distinct(slices.Collect(maps.Keys(names))) {
		slices.Sort(names[v])
		what := fmt.Sprintf("the kubelet of %s is %s", strings.Join(names[v], ", "), v)
		switch {
		case v.Compare(to) > 0:
			problems = append(problems, Problem{what,
				fmt.Sprintf("it is newer than %s, and kubelets cannot be downgraded", to),
				fmt.Sprintf("name %s or newer in the inventory, or with --to", v)})
		case v.behind(to) > maxKubeletSkew:
			problems = append(problems, Problem{what,
				fmt.Sprintf("it would be %d minors older than the API servers with %s; %d are supported", v.behind(to), to, maxKubeletSkew),
				fmt.Sprintf("upgrade it to %s at least first", Version{to.Major, to.Minor - maxKubeletSkew, 0}.line())})
		case len(have) > 0 && have[0].behind(v) > 0 && !(v == to && slices.Contains(have, to)):
			problems = append(problems, Problem{what,
				fmt.Sprintf("it has a newer minor than the API server with %s, which is not supported", have[0]),
				fmt.Sprintf("remove the Node from the cluster until the API servers have %s", v.line())})
		}
	}
	return problems
}

// distinct are the versions without repeats, oldest first.
func distinct(versions []Version) []Version {
	sorted := slices.SortedFunc(slices.Values(versions), Version.Compare)
	return slices.Compact(sorted)
}

// list is "v1.35.4 and v1.36.3".
func list(versions []Version) string {
	texts := make([]string, 0, len(versions))
	for _, v := range versions {
		texts = append(texts, v.String())
	}
	last := len(texts) - 1
	if last < 1 {
		return strings.Join(texts, "")
	}
	return strings.Join(texts[:last], ", ") + " and " + texts[last]
}
