package arch

import (
	"go/ast"
	"go/token"
	"regexp"
	"slices"
	"strconv"
	"testing"
)

var (
	// searches are the functions of strings and regexp that look into a text.
	searches = regexp.MustCompile(`^(Cut|Has|Contains|Index|LastIndex|Replace|NewReplacer|Split|Fields|TrimPrefix|TrimSuffix|MustCompile|Find|Match)`)
	// ourWords only occur in what we say to an operator.
	ourWords = regexp.MustCompile(`^(ha-install|kubectl) |INVENTORY|[;:] run |\n(run|why): `)
	// sentences are the fields and methods that hold it.
	sentences = []string{"What", "Why", "Run", "Text", "Note", "Command", "Fix", "Remedy", "ResumeCommand", "NextCommand", "PrintCommand"}
)

// notOurSentences have such a name, but other content.
var notOurSentences = map[string]string{
	"provision/workflow/adopt/undo.go": "the command line in a journal, which is a stored format",
	"provision/remote/sshconn/dial.go": "an error of the SSH library",
}

// Whoever needs a part of a message takes it from the value that the message was printed from.
func TestNobodyParsesOurOwnSentences(t *testing.T) {
	for _, s := range sources(t) {
		if !s.product() || notOurSentences[s.path] != "" {
			continue
		}
		ast.Inspect(s.file, func(n ast.Node) bool {
			call, is := n.(*ast.CallExpr)
			if !is {
				return true
			}
			if f, is := call.Fun.(*ast.SelectorExpr); is && searches.MatchString(f.Sel.Name) && slices.ContainsFunc(call.Args, isSentence) && !inSlices(f) {
				t.Errorf("%s: %s looks into a message; use package advice, or keep the fact in a field", s.set.Position(call.Pos()), f.Sel.Name)
			}
			return true
		})
	}
}

func inSlices(f *ast.SelectorExpr) bool {
	x, is := f.X.(*ast.Ident)
	return is && x.Name == "slices"
}

func isSentence(e ast.Expr) bool {
	switch e := e.(type) {
	case *ast.BasicLit:
		text, _ := strconv.Unquote(e.Value) // a number is no sentence
		return e.Kind == token.STRING && ourWords.MatchString(text)
	case *ast.SelectorExpr:
		return slices.Contains(sentences, e.Sel.Name)
	case *ast.CallExpr:
		return isSentence(e.Fun)
	case *ast.BinaryExpr:
		return isSentence(e.X) || isSentence(e.Y)
	}
	return false
}
