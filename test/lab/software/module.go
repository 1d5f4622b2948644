package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

var (
	requirement = regexp.MustCompile(`(?m)^\t(\S+ v\S+)`)
	// Kubernetes requires its staging modules at a version that does not exist.
	staging = regexp.MustCompile(`(?m)^\t(k8s\.io/\S+) v0\.0\.0( //.*)?$`)
	ourGo   = regexp.MustCompile(`(?m)^(go|toolchain) \S+$`)
)

// generateModule writes the component's go.mod into dir. The go command picks the same
// dependencies each time, and checks them against the checksum database.
func (w *workshop) generateModule(ctx context.Context, c component, dir string) error {
	ours, err := os.ReadFile(filepath.Join(w.root, "go.mod"))
	if err != nil {
		return err
	}
	file, err := output(ctx, os.TempDir(), "go", "list", "-m", "-f", "{{.GoMod}}", c.modules[0]+"@"+c.version)
	if err != nil {
		return err
	}
	theirs, err := os.ReadFile(strings.TrimSpace(file))
	if err != nil {
		return err
	}
	if _, err := os.Stat(w.source(c)); err == nil {
		if err := os.CopyFS(dir, os.DirFS(w.source(c))); err != nil {
			return err
		}
	}
	return os.WriteFile(filepath.Join(dir, "go.mod"), []byte(goMod(c, string(ours), string(theirs))), 0o644)
}

// goMod requires our Go and the component's modules. Where our dependencies fit, it requires them too:
// the compiler's cache is shared only between equal versions.
func goMod(c component, ours, theirs string) string {
	var required []string
	for _, m := range requirement.FindAllStringSubmatch(ours, -1) {
		required = append(required, m[1])
	}
	if !c.tolerant && !slices.Contains(required, c.modules[0]+" "+c.version) {
		required = nil
	}
	required = slices.DeleteFunc(required, func(line string) bool { return strings.HasPrefix(line, kubernetesModule+" ") })
	for _, module := range c.modules {
		required = append(required, module+" "+c.version)
	}
	var text strings.Builder
	fmt.Fprintf(&text, "module lab\n\n%s\n\n", strings.Join(ourGo.FindAllString(ours, -1), "\n"))
	for _, m := range staging.FindAllStringSubmatch(theirs, -1) {
		fmt.Fprintf(&text, "exclude %s v0.0.0\n", m[1])
		required = append(required, m[1]+" v0"+strings.TrimPrefix(c.version, "v1"))
	}
	for _, line := range required {
		fmt.Fprintln(&text, "require", line)
	}
	return text.String()
}

// releasesOf returns the releases of a module that the module proxy has, oldest first.
func releasesOf(ctx context.Context, module string) ([]string, error) {
	out, err := output(ctx, os.TempDir(), "go", "list", "-m", "-versions", "-f", `{{range .Versions}}{{.}} {{end}}`, module)
	all := slices.DeleteFunc(strings.Fields(out), func(v string) bool { return strings.Contains(v, "-") })
	if err == nil && len(all) == 0 {
		err = fmt.Errorf("the module proxy lists no release of %s", module)
	}
	return all, err
}
