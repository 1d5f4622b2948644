package timers

import (
	"debug/elf"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
)

var machines = map[string]elf.Machine{"amd64": elf.EM_X86_64, "arm64": elf.EM_AARCH64, "ppc64le": elf.EM_PPC64, "s390x": elf.EM_S390, "riscv64": elf.EM_RISCV}

// loaders are the paths of glibc's dynamic loader. A build on Alpine or NixOS names another one.
var loaders = map[string]string{"amd64": "/lib64/ld-linux-x86-64.so.2", "arm64": "/lib/ld-linux-aarch64.so.1"}

// oldestGlibc is the minor version of glibc 2 in Enterprise Linux 9. Every other supported distribution has a later one.
const oldestGlibc = 34

// checkRunnable says why a master of that architecture cannot run a binary. A build with cgo is not static,
// but it needs only the C library, which a supported distribution is known to have.
func checkRunnable(file, arch string, supported bool) (static bool, _ error) {
	f, err := elf.Open(file)
	if _, other := errors.AsType[*elf.FormatError](err); other || errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return false, errors.New("it is not a Linux executable")
	}
	if err != nil {
		return false, err
	}
	defer f.Close()
	loader := slices.IndexFunc(f.Progs, func(p *elf.Prog) bool { return p.Type == elf.PT_INTERP })
	switch {
	case f.Machine != machines[arch]:
		return false, errors.New("it is not built for " + arch)
	case loader < 0:
		return true, nil
	case !supported:
		return false, errors.New("it is dynamically linked, and the masters' C library is not known")
	}
	if err := checkLibraries(f, f.Progs[loader], loaders[arch]); err != nil {
		return false, fmt.Errorf("it is dynamically linked, and %w", err)
	}
	return false, nil
}

func checkLibraries(f *elf.File, interpreter *elf.Prog, usual string) error {
	name, err := io.ReadAll(interpreter.Open())
	if loader := strings.TrimRight(string(name), "\x00"); err != nil || loader != usual {
		return fmt.Errorf("the masters lack its loader %q", loader)
	}
	libraries, err := f.DynamicVersionNeeds()
	if err != nil {
		return fmt.Errorf("its libraries cannot be read: %w", err)
	}
	for _, library := range libraries {
		for _, need := range library.Needs {
			var minor int
			if _, err := fmt.Sscanf(need.Dep, "GLIBC_2.%d", &minor); err != nil || minor > oldestGlibc {
				return fmt.Errorf("a master may lack %s of %s", need.Dep, library.Name)
			}
		}
	}
	return nil
}
