package addons

import (
	"fmt"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/ha-install/ha-install/provision/software/helm"
)

func TestADifferenceShowsNoSecret(t *testing.T) {
	const login = "{apiVersion: v1, kind: Secret, metadata: {name: login}, stringData: {password: %s, user: app}}"
	for name, row := range map[string]struct {
		last, next, again string // the data of a ConfigMap
		values            string
		password          string // of the Secret, if it changes
		want              string
	}{
		"nothing":                {last: "a: b", next: "a: b"},
		"a setting":              {last: "a: b", next: "a: c", want: "-  a: b +  a: c"},
		"a Secret's key":         {password: "hunter3", want: "-  password: (hidden) +  password: (hidden, and changed)"},
		"a copy of a Secret":     {next: "a: pass=hunter2", want: "-data: {} +data: +  a: pass=(hidden)"},
		"a copy in base64":       {last: "a: b", next: "a: " + encode("hunter2"), want: "-  a: b +  a: (hidden)"},
		"a value's name":         {last: "a: b", next: "a: x hunter4", values: "{db: {credentials: {of: hunter4}}}", want: "-  a: b +  a: x (hidden)"},
		"a variable's name":      {last: "a: b", next: "a: hunter4", values: "{env: [{name: API_KEY, value: hunter4}]}", want: "-  a: b +  a: (hidden)"},
		"a key of several lines": {last: "a: b", next: `a: "  hunter4\n  hunter5"`, values: `{tlsKey: "hunter4\nhunter5"}`, want: "-  a: b +  a: |2- +      (hidden) +      (hidden)"},
		"a login in a URL":       {last: "a: b", next: "a: 'pg://me:hunter4@db'", want: "-  a: b +  a: pg://(hidden)@db"},
		"only a hidden part":     {last: "a: hunter2", next: "a: hunter3", password: "hunter3", want: "-  password: (hidden) +  password: (hidden, and changed) secret"},
		"a random value":         {last: "a: b", next: "a: c", again: "a: d", want: "-  a: b +  a: (new at each rendering)"},
	} {
		objects := func(password, data string) []*unstructured.Unstructured {
			return []*unstructured.Unstructured{object(t, login, password), object(t, "{apiVersion: v1, kind: ConfigMap, metadata: {name: c}, data: {%s}}", data)}
		}
		if row.password == "" {
			row.password = "hunter2"
		}
		if row.again == "" {
			row.again = row.next
		}
		next := helm.Content{Objects: objects(row.password, row.next), Values: parse[map[string]any](t, row.values)}
		changes := compare(helm.Content{Objects: objects("hunter2", row.last)}, next, objects(row.password, row.again))
		var got []string
		for _, c := range changes {
			for _, line := range strings.Split(c.Diff, "\n") {
				if !strings.Contains(line, " the ") && strings.IndexAny(line, "+-") == 0 {
					got = append(got, line)
				}
			}
			if c.Withheld != "" {
				got = append(got, c.Withheld)
			}
		}
		if strings.Join(got, " ") != row.want || strings.Contains(fmt.Sprint(changes), "hunter") {
			t.Errorf("%s: got %q of %v", name, strings.Join(got, " "), changes)
		}
	}
}
