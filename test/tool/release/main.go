// Command release writes archives, packages, SBOMs and their sums to bin/release.
// The same commit, tag and Go version give the same bytes. Run it in the repository's root.
//
//	release [OS/ARCH...]
package main

import (
	"errors"
	"fmt"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

const (
	module    = "github.com/ha-install/ha-install"
	outputDir = "bin/release"
)

var (
	// masterPlatforms are in every artefact, because the masters run the program for their timers.
	masterPlatforms = []string{"linux/amd64", "linux/arm64"}
	allPlatforms    = append(slices.Clone(masterPlatforms), "darwin/amd64", "darwin/arm64")
)

func main() {
	log.SetFlags(0)
	if err := makeRelease(os.Args[1:]); err != nil {
		log.Fatal("release: ", err)
	}
}

// release is one run.
type release struct {
	source
	work string // scratch directory
}

// prefix holds the files to install, laid out like /usr.
func (r release) prefix() string { return filepath.Join(r.work, "prefix") }

func (r release) binary() string { return filepath.Join(r.prefix(), "bin/ha-install") }

// compiled is a platform's program, before it is laid out.
func (r release) compiled(platform string) string { return filepath.Join(r.work, "compiled", platform) }

// output becomes outputDir when it is complete.
func (r release) output() string { return filepath.Join(r.work, "output") }

func makeRelease(asked []string) error {
	platforms, err := choosePlatforms(asked)
	if err != nil {
		return err
	}
	var r release
	if r.source, err = readSource(); err != nil {
		return err
	}
	if r.work, err = filepath.Abs(outputDir + ".part"); err != nil {
		return err
	}
	defer os.RemoveAll(r.work)
	if err := errors.Join(os.RemoveAll(r.work), os.MkdirAll(r.output(), 0o755)); err != nil {
		return err
	}
	if err := r.writeShared(); err != nil {
		return err
	}
	for _, platform := range slices.Compact(slices.Sorted(slices.Values(slices.Concat(platforms, masterPlatforms)))) {
		log.Printf("compiling %s for %s", r.version, platform)
		if err := r.compile(platform); err != nil {
			return fmt.Errorf("%s: compile: %w", platform, err)
		}
	}
	for _, platform := range platforms {
		log.Printf("packing %s for %s", r.version, platform)
		if err := r.pack(platform); err != nil {
			return fmt.Errorf("%s: %w", platform, err)
		}
	}
	if err := writeSums(r.output()); err != nil {
		return err
	}
	return errors.Join(os.RemoveAll(outputDir), os.Rename(r.output(), outputDir))
}

func choosePlatforms(asked []string) ([]string, error) {
	if len(asked) == 0 {
		return allPlatforms, nil
	}
	for _, platform := range asked {
		if !slices.Contains(allPlatforms, platform) {
			return nil, fmt.Errorf("unknown platform %q\nrun: make release PLATFORMS=%q", platform, strings.Join(allPlatforms, " "))
		}
	}
	return asked, nil
}

// writeShared writes the files that are the same on every platform.
func (r release) writeShared() error {
	license, err := os.ReadFile("LICENSE")
	if err != nil {
		return err
	}
	doc := r.prefix() + "/share/doc/ha-install"
	if err := errors.Join(os.MkdirAll(doc, 0o755), os.WriteFile(doc+"/LICENSE", license, 0o644)); err != nil {
		return err
	}
	return r.goCommand("run", "./test/tool/release/share", r.prefix()+"/share", r.version).Run()
}

func (r release) compile(platform string) error {
	system, arch, _ := strings.Cut(platform, "/")
	ldflags := fmt.Sprintf("-s -w -X %[1]s/cmd/verb.Version=%[2]s -X %[1]s/cmd/verb.commit=%[3]s", module, r.version, r.commit)
	compile := r.goCommand("build", "-ldflags", ldflags, "-o", r.compiled(platform), "./cmd/ha-install")
	compile.Env = append(compile.Env, "GOOS="+system, "GOARCH="+arch)
	return compile.Run()
}

// layOut puts a platform's program into the prefix, and the masters' others where timers.FindProgram looks.
func (r release) layOut(platform string) error {
	bin, others := filepath.Dir(r.binary()), filepath.Join(r.prefix(), "libexec/ha-install")
	if err := errors.Join(os.RemoveAll(bin), os.RemoveAll(others), os.MkdirAll(bin, 0o755), os.MkdirAll(others, 0o755)); err != nil {
		return err
	}
	for _, other := range masterPlatforms {
		if other == platform {
			continue
		}
		if err := os.Link(r.compiled(other), filepath.Join(others, "ha-install-"+strings.ReplaceAll(other, "/", "-"))); err != nil {
			return err
		}
	}
	return os.Link(r.compiled(platform), r.binary())
}

// pack writes one platform's artefacts.
func (r release) pack(platform string) error {
	system, arch, _ := strings.Cut(platform, "/")
	if err := r.layOut(platform); err != nil {
		return err
	}
	files, err := listFiles(r.prefix())
	if err != nil {
		return err
	}
	base := filepath.Join(r.output(), baseName(r.version, platform))
	err = errors.Join(r.writeSBOM(base+".cdx.json"), r.writeArchive(base, files))
	if err != nil || system != "linux" {
		return err
	}
	return errors.Join(r.writePackage(base+".deb", arch, files), r.writePackage(base+".rpm", arch, files))
}

// baseName is "ha-install_1.2.3_linux_amd64".
func baseName(version, platform string) string {
	return "ha-install_" + strings.TrimPrefix(version, "v") + "_" + strings.ReplaceAll(platform, "/", "_")
}

// goCommand overrides the caller's settings that would change the bytes. It compiles
// with the Makefile's flags, and so shares its build cache.
func (r release) goCommand(args ...string) *exec.Cmd {
	c := exec.Command("go", args...)
	c.Env = append(os.Environ(), "CGO_ENABLED=0", "GOFLAGS=-trimpath -buildvcs=false", "GOAMD64=v1", "GOARM64=v8.0",
		"GOEXPERIMENT=", "GOWORK=off", "TZ=UTC", fmt.Sprint("SOURCE_DATE_EPOCH=", r.time.Unix()))
	c.Stdout, c.Stderr = os.Stdout, os.Stderr
	return c
}
