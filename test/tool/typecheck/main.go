// Command typecheck checks a package and all that it imports for other platforms.
// It compiles nothing, and so takes a fraction of the time of go build or go vet.
package main

import (
	"errors"
	"fmt"
	"os"
	"strings"

	"golang.org/x/tools/go/packages"
)

func main() {
	if len(os.Args) < 3 {
		fmt.Fprintln(os.Stderr, "usage: typecheck PACKAGE OS/ARCH...")
		os.Exit(2)
	}
	for _, platform := range os.Args[2:] {
		if err := check(os.Args[1], platform); err != nil {
			fmt.Fprintf(os.Stderr, "%s does not compile for %s:\n%v\n", os.Args[1], platform, err)
			os.Exit(1)
		}
	}
}

func check(pattern, platform string) error {
	system, arch, _ := strings.Cut(platform, "/")
	roots, err := packages.Load(&packages.Config{
		Mode: packages.NeedImports | packages.NeedDeps | packages.NeedSyntax | packages.NeedTypes | packages.NeedTypesSizes,
		Env:  append(os.Environ(), "CGO_ENABLED=0", "GOOS="+system, "GOARCH="+arch),
	}, pattern)
	if err != nil {
		return err
	}
	if len(roots) == 0 {
		return errors.New("no package matches")
	}
	var all []error
	for pkg := range packages.Postorder(roots) {
		for _, err := range pkg.Errors {
			all = append(all, err)
		}
	}
	return errors.Join(all...)
}
