package timers

import (
	"cmp"
	"context"
	"debug/buildinfo"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/base/shell"
	"github.com/ha-install/ha-install/provision/machine/hostfiles"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/software/bundle"
	"github.com/ha-install/ha-install/provision/software/distribution"
	"github.com/ha-install/ha-install/templates"
)

// ExecutablePath returns the path of this binary. Tests substitute a smaller one.
var ExecutablePath = os.Executable

// EnvPrograms names a directory with Linux builds of this release, for masters that cannot run this binary.
const EnvPrograms = "HA_INSTALL_PROGRAMS"

// MissingProgramError means that this machine has no build of its release that a master can run.
type MissingProgramError struct {
	Arch string
	Why  []string // one reason for each place that was tried
	Get  string   // a command that supplies the build

	work, instead string // what the masters need it for, and how to do without
}

func (e *MissingProgramError) Error() string { return e.Unwrap().Error() }

// Unwrap gives the error the text and the exit code of a refusal.
func (e *MissingProgramError) Unwrap() error {
	return &failure.ConflictError{
		What: fmt.Sprintf("the masters need ha-install for linux/%s to %s, and this machine does not have it", e.Arch, e.work),
		Why:  strings.Join(e.Why, "; "),
		Run:  e.Get + "\n     then the same command again; or " + e.instead,
	}
}

// masterProgram is a build of ha-install for a master. It is hashed only when a step compares it.
type masterProgram struct {
	measure func() (sum string, size int64, err error)
	open    func() (io.ReadCloser, error)
}

type programFinder func(context.Context, *session.Session, inventory.Host) (host.File, error)

// program returns the ha-install that a master can run, as a file to upload.
func program(ctx context.Context, s *session.Session, ih inventory.Host) (host.File, error) {
	found, err := programFor(ctx, s, ih)
	if err != nil {
		return host.File{}, err
	}
	sum, size, err := found.measure()
	return host.File{Path: templates.BackupProgram, Mode: 0o755, Sum: sum, Size: size, Open: func() (io.ReadCloser, error) {
		r, err := found.open()
		if err != nil {
			return nil, err
		}
		return phase.Count(ctx, r), nil
	}}, err
}

// programFor looks on this machine, and then in the inventory's bundle. It fails with a *MissingProgramError.
func programFor(ctx context.Context, s *session.Session, ih inventory.Host) (masterProgram, error) {
	p, err := s.Platform(ctx, ih.Name)
	if err != nil {
		return masterProgram{}, err
	}
	arch, err := bundle.ParseArch(p.Machine)
	if err != nil {
		arch = p.Machine
	}
	_, unsupported := distribution.Parse(p.Name)
	file, err := FindProgram(s.Operation.Version, arch, unsupported == nil)
	missing, is := errors.AsType[*MissingProgramError](err)
	if !is || s.Cluster.Spec.Software.Source != inventory.SourceBundle {
		return localProgram(file), err
	}
	found, err := bundledProgram(ctx, s.Path(s.Cluster.Spec.Software.Bundle), s.Operation.Version, arch)
	if err == nil || ctx.Err() != nil {
		return found, ctx.Err()
	}
	missing.Why = append(missing.Why, err.Error())
	return masterProgram{}, missing
}

// localSums has the function that hashes each file, so that it is read once for all masters.
var localSums sync.Map

func localProgram(file string) masterProgram {
	type measured struct {
		sum  string
		size int64
	}
	once, _ := localSums.LoadOrStore(file, sync.OnceValues(func() (m measured, err error) {
		m.sum, m.size, err = hostfiles.SumLocal(file)
		return m, err
	}))
	return masterProgram{
		open: func() (io.ReadCloser, error) { return os.Open(file) },
		measure: func() (string, int64, error) {
			m, err := once.(func() (measured, error))()
			return m.sum, m.size, err
		},
	}
}

// intactPrograms remembers the bundles' programs that have matched their sums, by file and sum.
var intactPrograms sync.Map

// bundledProgram verifies the program now, so that a damaged one stops a run before its first change.
func bundledProgram(ctx context.Context, file, release, arch string) (masterProgram, error) {
	p, err := bundle.ProgramIn(file, release, arch)
	if err != nil {
		return masterProgram{}, err
	}
	key := [2]string{file, p.SHA256}
	if _, intact := intactPrograms.Load(key); !intact {
		if err := p.Verify(ctx); err != nil {
			return masterProgram{}, err
		}
		intactPrograms.Store(key, true)
	}
	return masterProgram{open: p.Open, measure: func() (string, int64, error) { return p.SHA256, p.Size, nil }}, nil
}

// FindProgram returns the file on this machine that a master of that architecture can run, or a *MissingProgramError.
// It prefers a static build. supported means that the master has a supported distribution, whose C library is known.
func FindProgram(release, arch string, supported bool) (string, error) {
	own, err := ExecutablePath()
	if err != nil {
		return "", err
	}
	others := otherBuilds(own, arch)
	missing := &MissingProgramError{Arch: arch, work: "take scheduled backups", instead: "set spec.backup.schedule: off"}
	var dynamic string
	for _, file := range append([]string{own}, others...) {
		static, err := checkRunnable(file, arch, supported)
		if err == nil && file != own {
			err = checkSameRelease(file, own)
		}
		switch {
		case errors.Is(err, fs.ErrNotExist):
		case err != nil:
			missing.Why = append(missing.Why, file+": "+err.Error())
		case static:
			return file, nil
		default:
			dynamic = cmp.Or(dynamic, file)
		}
	}
	if dynamic != "" {
		return dynamic, nil
	}
	missing.Get = buildCommand(own, release, arch, others[0])
	return "", missing
}

// otherBuilds returns where a Linux build may lie: in EnvPrograms, beside this binary as after make build, or in
// the directory libexec of a release. On macOS, os.Executable may name a symbolic link, such as Homebrew's.
func otherBuilds(own, arch string) (files []string) {
	dirs := []string{os.Getenv(EnvPrograms), filepath.Dir(own)}
	target, err := filepath.EvalSymlinks(own)
	if err != nil {
		target = own
	}
	if filepath.Dir(target) != filepath.Dir(own) {
		dirs = append(dirs, filepath.Dir(target))
	}
	for _, dir := range append(dirs, filepath.Join(filepath.Dir(target), "..", "libexec", "ha-install")) {
		if dir != "" {
			files = append(files, filepath.Join(dir, "ha-install-linux-"+arch))
		}
	}
	return files
}

// checkSameRelease refuses what an earlier build has left behind, which may not understand this release's settings.
// It passes if Go has recorded no version in one of the two, as in a release's own files.
func checkSameRelease(file, own string) error {
	if theirs, ours := recordedVersion(file), recordedVersion(own); theirs != "" && ours != "" && theirs != ours {
		return fmt.Errorf("it is the release %s, and this program is %s", theirs, ours)
	}
	return nil
}

// recordedVersion leaves out the mark of a changed checkout, which a new inventory there already causes.
func recordedVersion(file string) string {
	info, err := buildinfo.ReadFile(file)
	if err != nil || info.Main.Version == "(devel)" {
		return ""
	}
	return strings.TrimSuffix(info.Main.Version, "+dirty")
}

// tagged matches a release that Go can fetch, and not git's description of a later commit.
var tagged = regexp.MustCompile(`^v\d+\.\d+\.\d+(-[0-9A-Za-z.]+)?$`)

// buildCommand returns a command that writes this release's static build to a file. go install cannot choose the
// file of a cross build, so go run hands the program to cp instead of starting it.
func buildCommand(own, release, arch, to string) string {
	env, to := "CGO_ENABLED=0 GOOS=linux GOARCH="+arch, shell.Quote([]string{to})
	info, err := buildinfo.ReadFile(own)
	if fetched := err == nil && info.Main.Sum != ""; fetched || tagged.MatchString(release) {
		return fmt.Sprintf("%s go run -exec cp github.com/ha-install/ha-install/cmd/ha-install@%s %s", env, release, to)
	}
	return fmt.Sprintf("%s go build -ldflags=-s -o %s ./cmd/ha-install  # in the checkout of this build", env, to)
}
