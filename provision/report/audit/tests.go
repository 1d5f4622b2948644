package audit

import (
	"cmp"
	"crypto/tls"
	"fmt"
	"io/fs"
	"slices"
	"strconv"
	"strings"
)

type check struct {
	id, title string
	test      test
}

type test func(facts) verdict

type verdict struct {
	result    Result
	seen, why string
}

func passIf(good bool, seen string) verdict {
	if good {
		return verdict{result: Pass, seen: seen}
	}
	return verdict{result: Fail, seen: seen}
}

// explain excuses a failure, but only if what was seen ends with the default. Any other value is somebody's change.
func (t test) explain(byDefault, why string) test {
	return func(f facts) verdict {
		v := t(f)
		if v.result == Fail && strings.HasSuffix(v.seen, byDefault) {
			v.result, v.why = Explained, why
		}
		return v
	}
}

func review(what string) test {
	return func(facts) verdict { return verdict{result: Review, seen: what} }
}

func notApplicable(why string) test {
	return func(facts) verdict { return verdict{result: NotApplicable, seen: why} }
}

// eachFile fails with the paths of a group's bad files, and then what is wrong with the worst.
func eachFile(group string, wrong func(file) string) test {
	return func(f facts) verdict {
		if len(f.files[group]) == 0 {
			return noFile(f, group)
		}
		var paths, faults []string
		for _, one := range f.files[group] {
			if fault := wrong(one); fault != "" {
				paths, faults = append(paths, one.path), append(faults, fault)
			}
		}
		if len(paths) == 0 {
			return verdict{result: Pass}
		}
		slices.Sort(faults)
		return passIf(false, strings.Join(paths, ", ")+": "+strings.Join(slices.Compact(faults), " and "))
	}
}

// noFile judges a group without files. A node may do without some. Any other was not seen.
func noFile(f facts, group string) verdict {
	_, kubeletRuns := f.flags[kubelet]
	if group == "cni" || group == "admin" || group == "config" && kubeletRuns && f.flags[kubelet]["config"] == "" {
		return verdict{result: NotApplicable, seen: "no such file"}
	}
	return verdict{result: Unchecked, seen: "the file was not found"}
}

func mode(group string, most fs.FileMode) test {
	return eachFile(group, func(f file) string {
		if f.mode&^most == 0 {
			return ""
		}
		return fmt.Sprintf("mode %03o", uint32(f.mode))
	})
}

func owner(group, want string) test {
	return eachFile(group, func(f file) string {
		if f.owner == want {
			return ""
		}
		return "owner " + f.owner
	})
}

// unset ends what is seen of a flag that is not given.
const unset = " is not set"

// flag judges a flag's value, which is "" if it is not given.
func flag(component, name string, good func(string) bool) test {
	return func(f facts) verdict {
		flags, runs := f.flags[component]
		if !runs {
			return verdict{result: Unchecked, seen: component + " does not run"}
		}
		if file := flags["config-file"]; component == etcd && file != "" {
			return verdict{result: Unchecked, seen: "etcd ignores its flags, and reads " + file}
		}
		seen := "--" + name + unset
		if flags[name] != "" {
			seen = "--" + name + "=" + flags[name]
		}
		return passIf(good(flags[name]), seen)
	}
}

// given wants all the flags.
func given(component string, names ...string) test {
	return func(f facts) (v verdict) {
		for _, name := range names {
			if v = flag(component, name, func(value string) bool { return value != "" })(f); v.result != Pass {
				break
			}
		}
		return v
	}
}

func is(values ...string) func(string) bool {
	return func(value string) bool { return slices.Contains(values, strings.ToLower(value)) }
}

// on and off read a boolean flag in any of its spellings. One that is not given is neither.
func on(value string) bool {
	b, err := strconv.ParseBool(value)
	return err == nil && b
}

func off(value string) bool {
	b, err := strconv.ParseBool(value)
	return err == nil && !b
}

func unsetOr(good func(string) bool) func(string) bool {
	return func(value string) bool { return value == "" || good(value) }
}

func has(item string) func(string) bool {
	return func(list string) bool { return slices.Contains(strings.Split(list, ","), item) }
}

func lacks(item string) func(string) bool { return func(list string) bool { return !has(item)(list) } }

func atLeast(least int) func(string) bool {
	return func(value string) bool {
		n, err := strconv.Atoi(value)
		return err == nil && n >= least
	}
}

// strongCiphers wants a list, of suites that Go counts as secure and that use no CBC.
func strongCiphers(list string) bool {
	return !slices.ContainsFunc(strings.Split(list, ","), func(name string) bool {
		return strings.Contains(name, "_CBC_") || !slices.ContainsFunc(tls.CipherSuites(), func(s *tls.CipherSuite) bool { return s.Name == name || s.Name == name+"_SHA256" })
	})
}

// setting judges the kubelet's configuration. judge returns the field's value, and whether it is good.
func setting(name string, judge func(*kubeletConfig) (string, bool)) test {
	return func(f facts) verdict {
		if f.kubelet == nil {
			return verdict{result: Unchecked, seen: f.apiErr}
		}
		value, good := judge(f.kubelet)
		return passIf(good, name+": "+cmp.Or(value, "none"))
	}
}
