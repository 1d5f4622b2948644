package arch

import (
	"go/ast"
	"go/token"
	"go/types"
	"slices"
	"strconv"
	"testing"
)

// A name in a phase's After list that no phase has would silently make plans wrong.
func TestAfterListsNamePhases(t *testing.T) {
	product := slices.DeleteFunc(slices.Clone(sources(t)), func(s source) bool { return !s.product() })
	declared, checked := phaseNames(product), 0
	for _, s := range product {
		ast.Inspect(s.file, func(n ast.Node) bool {
			for _, name := range stringsIn(assignedTo("After", n)) {
				if checked++; !declared[name] {
					t.Errorf("%s: After names %q, but no phase has that name", s.set.Position(n.Pos()), name)
				}
			}
			return true
		})
	}
	if checked < 20 {
		t.Errorf("only %d names were found in After lists", checked)
	}
}

// Whoever takes a master out of service by itself misses the checks of controlplane.Turn.
func TestOnlyATurnTakesAMasterOut(t *testing.T) {
	allowed := map[string][]string{
		"balancer.Drain":       {"provision/step/controlplane/turn.go"},
		"balancer.DrainToStop": {"provision/step/controlplane/turn.go"},
	}
	seen := 0
	for _, s := range sources(t) {
		ast.Inspect(s.file, func(n ast.Node) bool {
			call, ok := n.(*ast.CallExpr)
			if !ok || !s.product() {
				return true
			}
			name := types.ExprString(call.Fun)
			if files, guarded := allowed[name]; guarded {
				if seen++; !slices.Contains(files, s.path) {
					t.Errorf("%s calls %s; use a controlplane.Turn", s.set.Position(call.Pos()), name)
				}
			}
			return true
		})
	}
	if seen == 0 {
		t.Error("nothing drains a master: the rule names a function that is gone")
	}
}

// assignedTo returns the value if n sets the field, in a literal or by an assignment.
func assignedTo(field string, n ast.Node) ast.Expr {
	switch n := n.(type) {
	case *ast.KeyValueExpr:
		if lastName(n.Key) == field {
			return n.Value
		}
	case *ast.AssignStmt:
		for i, left := range n.Lhs {
			if _, isField := left.(*ast.SelectorExpr); isField && lastName(left) == field && i < len(n.Rhs) {
				return n.Rhs[i]
			}
		}
	}
	return nil
}

// lastName returns c of c or a.b.c.
func lastName(e ast.Expr) string {
	switch e := e.(type) {
	case *ast.Ident:
		return e.Name
	case *ast.SelectorExpr:
		return e.Sel.Name
	}
	return ""
}

// stringsIn returns the string literals of an expression, which may be nil.
func stringsIn(e ast.Expr) (all []string) {
	if e == nil {
		return nil
	}
	ast.Inspect(e, func(n ast.Node) bool {
		if lit, ok := n.(*ast.BasicLit); ok && lit.Kind == token.STRING {
			text, _ := strconv.Unquote(lit.Value) // the parser has checked it
			all = append(all, text)
		}
		_, isFunc := n.(*ast.FuncLit)
		return !isFunc
	})
	return all
}

// isPhase reports whether a type is phase.Phase, or controlplane.Turn, which becomes one.
func isPhase(typ ast.Expr) bool { return lastName(typ) == "Phase" || lastName(typ) == "Turn" }

// phaseNames returns the names in phase literals, and those given to functions that return a phase.
func phaseNames(product []source) map[string]bool {
	makesPhase := map[string]bool{}
	for _, s := range product {
		for _, d := range s.file.Decls {
			if f, ok := d.(*ast.FuncDecl); ok && f.Type.Results != nil && isPhase(f.Type.Results.List[0].Type) {
				makesPhase[f.Name.Name] = true
			}
		}
	}
	names := map[string]bool{}
	add := func(e ast.Expr) {
		switch e.(type) {
		case *ast.BasicLit, *ast.BinaryExpr: // "addon-" + name
			for _, name := range stringsIn(e) {
				names[name] = true
			}
		}
	}
	for _, s := range product {
		ast.Inspect(s.file, func(n ast.Node) bool {
			if lit, ok := n.(*ast.CompositeLit); ok && isPhase(lit.Type) {
				for _, field := range lit.Elts {
					add(assignedTo("Name", field))
				}
			}
			if call, ok := n.(*ast.CallExpr); ok && makesPhase[lastName(call.Fun)] {
				for _, arg := range call.Args {
					add(arg)
				}
			}
			return true
		})
	}
	return names
}
