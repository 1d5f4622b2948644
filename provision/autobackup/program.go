package autobackup

import (
	"cmp"
	"context"
	"debug/elf"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/bundle"
	"github.com/ha-install/ha-install/provision/failure"
	"github.com/ha-install/ha-install/provision/host"
	"github.com/ha-install/ha-install/provision/hostfiles"
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/provision/session"
	"github.com/ha-install/ha-install/templates"
)

// ExecutablePath returns the path of this binary. Tests substitute a smaller one.
var ExecutablePath = os.Executable

// EnvPrograms names a directory with Linux builds of this release, for masters that cannot run this binary.
const EnvPrograms = "HA_INSTALL_PROGRAMS"

// program returns the ha-install that a master can run, as a file to upload.
func program(ctx context.Context, s *session.Session, ih inventory.Host) (host.File, error) {
	p, err := s.Platform(ctx, ih.Name)
	if err != nil {
		return host.File{}, err
	}
	arch, err := bundle.ParseArch(p.Machine)
	if err != nil {
		arch = p.Machine
	}
	once, _ := programs.LoadOrStore(arch, sync.OnceValues(func() (hashedProgram, error) { return findProgram(arch) }))
	found, err := once.(func() (hashedProgram, error))()
	return host.File{Path: templates.BackupProgram, Mode: 0o755, Sum: found.sum, Size: found.size, Open: func() (io.ReadCloser, error) {
		r, err := os.Open(found.file)
		if err != nil {
			return nil, err
		}
		return phase.Count(ctx, r), nil
	}}, err
}

type hashedProgram struct {
	file, sum string
	size      int64
}

// programs caches findProgram by architecture, so that each binary is hashed once for all masters.
var programs sync.Map

// findProgram takes this binary if it fits, else ha-install-linux-ARCH from EnvPrograms or beside it.
func findProgram(arch string) (p hashedProgram, err error) {
	own, err := ExecutablePath()
	if err != nil {
		return p, err
	}
	other := filepath.Join(cmp.Or(os.Getenv(EnvPrograms), filepath.Dir(own)), "ha-install-linux-"+arch)
	p.file = own
	why, err := whyUnfit(own, arch)
	if _, absent := os.Stat(other); why != "" && absent == nil {
		p.file = other
		why, err = whyUnfit(other, arch)
	}
	switch {
	case err != nil:
		return p, err
	case why != "":
		return p, &failure.ConflictError{
			What: p.file + " cannot be put on the masters, which take the scheduled backups", Why: why,
			Run: fmt.Sprintf("save this release's ha-install for linux_%s as %s (or in $%s), then the same command again", arch, other, EnvPrograms),
		}
	}
	p.sum, p.size, err = hostfiles.SumLocal(p.file)
	return p, err
}

var machines = map[string]elf.Machine{"amd64": elf.EM_X86_64, "arm64": elf.EM_AARCH64, "ppc64le": elf.EM_PPC64, "s390x": elf.EM_S390, "riscv64": elf.EM_RISCV}

// whyUnfit says why a master of that architecture cannot run a binary, or returns "".
func whyUnfit(file, arch string) (string, error) {
	f, err := elf.Open(file)
	var format *elf.FormatError
	if errors.As(err, &format) || errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return "it is not a Linux executable", nil
	}
	if err != nil {
		return "", err
	}
	defer f.Close()
	switch {
	case f.Machine != machines[arch]:
		return "it is not built for " + arch, nil
	case slices.ContainsFunc(f.Progs, func(p *elf.Prog) bool { return p.Type == elf.PT_INTERP }):
		return "it is dynamically linked", nil
	}
	return "", nil
}
