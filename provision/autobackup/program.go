package autobackup

import (
	"context"
	"debug/elf"
	"errors"
	"io"
	"os"
	"sync"

	"github.com/ha-install/ha-install/provision/failure"
	"github.com/ha-install/ha-install/provision/host"
	"github.com/ha-install/ha-install/provision/hostfiles"
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/templates"
)

// ExecutablePath returns the path of this binary. Tests substitute a smaller one.
var ExecutablePath = os.Executable

// program returns this binary as a file to upload to masters.
func program(ctx context.Context) (host.File, error) {
	file, err := ExecutablePath()
	if err != nil {
		return host.File{}, err
	}
	f, err := hashedProgram()
	f.Open = func() (io.ReadCloser, error) {
		r, err := os.Open(file)
		if err != nil {
			return nil, err
		}
		return phase.Count(ctx, r), nil
	}
	return f, err
}

// hashedProgram checks and hashes this binary, once for all masters.
var hashedProgram = sync.OnceValues(func() (host.File, error) {
	f := host.File{Path: templates.BackupProgram, Mode: 0o755}
	file, err := ExecutablePath()
	if err == nil {
		err = requireStaticLinuxBinary(file)
	}
	if err == nil {
		f.Sum, f.Size, err = hostfiles.SumLocal(file)
	}
	return f, err
})

// requireStaticLinuxBinary rejects a binary that is dynamically linked or not built for Linux.
func requireStaticLinuxBinary(file string) error {
	refuse := func(why string) error {
		return &failure.ConflictError{What: file + " cannot be put on the masters", Why: why, Run: "the same command with a Linux binary of ha-install from `make build`"}
	}
	f, err := elf.Open(file)
	var format *elf.FormatError
	if errors.As(err, &format) || errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return refuse("it is not a Linux executable")
	}
	if err != nil {
		return err
	}
	defer f.Close()
	for _, p := range f.Progs {
		if p.Type == elf.PT_INTERP {
			return refuse("it is dynamically linked")
		}
	}
	return nil
}
