package walk

import (
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/provision/report/status"
	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

// situation brings a cluster into a state, or gives it a cause.
type situation struct {
	layout Layout
	// make returns what only a person can do, such as power a host on, or nil if the printed commands must do it all.
	make func(*Operator) (byHand func())
}

func on(l Layout, f func(*Operator)) situation {
	return situation{l, func(o *Operator) func() { f(o); return nil }}
}

// sicknesses meet every state. Each reports false if the cluster could not fall sick in that way.
var sicknesses = map[string]func(*Operator) bool{
	"nothing else":                      func(*Operator) bool { return true },
	"a full etcd":                       (*Operator).FillEtcd,
	"a worker without its kubelet":      strikes("w-1", (*Operator).BreakKubelet),
	"a master without its kubelet":      strikes("cp-2", (*Operator).BreakKubelet),
	"a balancer without HAProxy's file": strikes("lb-2", breakDaemon("haproxy", "file", templates.HAProxyConfigPath)),
	"a balancer without keepalived":     strikes("lb-2", breakDaemon("keepalived", "program", "keepalived")),
	"a dead worker":                     strikes("w-1", (*Operator).PowerOff),
	"a dead master":                     strikes("cp-2", (*Operator).PowerOff),
	"a dead balancer":                   strikes("lb-2", (*Operator).PowerOff),
	"a reinstalled worker":              strikes("w-1", (*Operator).Reinstall),
	"a reinstalled master":              strikes("cp-2", (*Operator).Reinstall),
	"a reinstalled balancer":            strikes("lb-2", (*Operator).Reinstall),
}

func strikes(name string, fault func(*Operator, string)) func(*Operator) bool {
	return func(o *Operator) bool {
		fault(o, name)
		return true
	}
}

func breakDaemon(daemon, kind, item string) func(*Operator, string) {
	return func(o *Operator, name string) {
		if unit := o.World.Host(name).Units[daemon+".service"]; unit == nil || !unit.Active {
			_ = o.Damage(name, kind, item) // an interrupted reset may have taken it already
			return
		}
		o.mustDamage(name, kind, item)
		o.Crash(name, daemon)
	}
}

func TestEachStateHasAWayOut(t *testing.T) {
	t.Parallel()
	var rows []sequence
	for _, state := range covered(t, "state", declaredStates(t), states) {
		for _, sickness := range slices.Sorted(maps.Keys(sicknesses)) {
			rows = append(rows, sequence{state + " and " + sickness, states[state].layout, func(t *testing.T, o *Operator) {
				byHand := states[state].make(o)
				if st := o.Status(o.Current()); !shows(st, state) {
					t.Fatalf("the cluster is not in that state: %+v %q %q", st.Unfinished, st.Problems, st.Warnings)
				}
				if !sicknesses[sickness](o) && !slices.Contains(withoutWrites, state) {
					t.Fatal("the cluster did not fall sick")
				}
				if byHand != nil {
					byHand()
				}
			}})
		}
	}
	takeAll(t, scenario.SamplePoints(rows))
}

// shows knows a difference by its words, because the JSON names only unfinished work.
func shows(st status.Status, state string) bool {
	if words, differs := differences[state]; differs {
		return strings.Contains(strings.Join(slices.Concat(st.Problems, st.Warnings), "\n"), words)
	}
	return slices.ContainsFunc(st.Unfinished, func(u status.Unfinished) bool { return u.Kind == state })
}

func TestEachCauseHasAWayOut(t *testing.T) {
	t.Parallel()
	var rows []sequence
	kinds := declaredCauses(t)
	for _, kind := range covered(t, "cause", kinds, causes) {
		rows = append(rows, sequence{kind, causes[kind].layout, func(t *testing.T, o *Operator) {
			byHand := causes[kind].make(o)
			st := o.Status(o.Current())
			if wrap := passing[kind]; wrap != nil {
				st = o.statusThrough(wrap)
			} else if kind == "ssh-settings" {
				st = o.statusWithProxyCommand()
			}
			i := slices.IndexFunc(st.Causes, func(c status.Cause) bool { return c.Kind == kind })
			if i < 0 {
				t.Fatalf("status does not name that cause: %+v", st.Causes)
			}
			if byHand == nil {
				return
			}
			if c := st.Causes[i]; c.Fixes && c.Note == "" && strings.HasPrefix(c.Command, "ha-install ") {
				t.Fatalf("status says that %s is all it takes", c.Command)
			}
			byHand()
		}})
	}
	takeAll(t, scenario.SamplePoints(rows))
}

// covered fails for a name of the product that has no situation, and for a situation that has no such name.
func covered(t *testing.T, what string, names []string, situations map[string]situation) []string {
	for _, name := range names {
		if _, known := situations[name]; !known {
			t.Errorf("the %s %s has no situation: write how a cluster gets there", what, name)
		}
	}
	for name := range situations {
		if !slices.Contains(names, name) {
			t.Errorf("the product has no %s %s", what, name)
		}
	}
	return slices.Sorted(maps.Keys(situations))
}

// inspect walks the source of the packages of provision that match dir.
func inspect(t *testing.T, dir string, f func(ast.Node)) {
	names, err := filepath.Glob(filepath.Join("../../provision", dir, "*.go"))
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range slices.DeleteFunc(names, func(name string) bool { return strings.HasSuffix(name, "_test.go") }) {
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		for n := range ast.Preorder(file) {
			f(n)
		}
	}
}

// literals returns those of the expressions that are string literals.
func literals(all ...ast.Expr) (texts []string) {
	for _, e := range all {
		if l, is := e.(*ast.BasicLit); is && l.Kind == token.STRING {
			text, _ := strconv.Unquote(l.Value) // it has parsed
			texts = append(texts, text)
		}
	}
	return texts
}

// named reports whether an expression is that identifier, or selects it.
func named(e ast.Expr, name string) bool {
	if s, is := e.(*ast.SelectorExpr); is {
		e = s.Sel
	}
	id, is := e.(*ast.Ident)
	return is && id.Name == name
}

// declaredStates reads the array that has a name for each state of the table.
func declaredStates(t *testing.T) (names []string) {
	inspect(t, "run/gatekeeper", func(n ast.Node) {
		if v, is := n.(*ast.ValueSpec); is && v.Names[0].Name == "kinds" {
			names = literals(v.Values[0].(*ast.CompositeLit).Elts...)
		}
	})
	return names
}

// declaredCauses finds what status puts into the field Kind: directly, through a function, or from a diagnosis.
func declaredCauses(t *testing.T) (kinds []string) {
	inspect(t, "report/status/*", func(n ast.Node) {
		switch n := n.(type) {
		case *ast.KeyValueExpr:
			if named(n.Key, "Kind") {
				kinds = append(kinds, literals(n.Value)...)
			}
		case *ast.AssignStmt:
			if named(n.Lhs[0], "Kind") {
				kinds = append(kinds, literals(n.Rhs[0])...)
			}
		case *ast.CallExpr:
			if (named(n.Fun, "cause") || named(n.Fun, "add")) && len(n.Args) > 0 {
				kinds = append(kinds, slices.DeleteFunc(literals(n.Args[0]), func(text string) bool { return strings.Contains(text, " ") })...)
			}
		}
	})
	inspect(t, "machine/diagnose", func(n ast.Node) {
		if v, is := n.(*ast.ValueSpec); is && named(v.Type, "Kind") && v.Names[0].Name != "Dependency" { // its cause is elsewhere
			kinds = append(kinds, literals(v.Values...)...)
		}
	})
	return slices.Compact(slices.Sorted(slices.Values(kinds)))
}
