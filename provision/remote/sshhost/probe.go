package sshhost

import (
	"bytes"
	"context"
	_ "embed"
	"errors"
	"fmt"
	"strings"

	"github.com/ha-install/ha-install/provision/remote/host"
)

var (
	//go:embed scripts/boot.sh
	bootScript string // defines the shell function boot for other scripts
	//go:embed scripts/probe.sh
	probeScript string
)

const probeMark = "ha-install-probe"

// probe checks root access and collects Facts in one round trip.
func (h *SSH) probe(ctx context.Context, l *link) (Facts, error) {
	out, err := h.exec(ctx, l, execution{argv: script(bootScript+probeScript, "probe")})
	if sudo, ok := errors.AsType[*host.SudoError](err); ok {
		return Facts{}, sudo
	}
	if run, ok := errors.AsType[*host.RunError](err); ok {
		if e := h.probeSudoError(run); e != nil {
			return Facts{}, e
		}
	}
	if err != nil {
		return Facts{}, fmt.Errorf("%s: first command: %w", h.cfg.Name, err)
	}
	before, rest, found := bytes.Cut(out, []byte(probeMark+"\n"))
	if !found {
		return Facts{}, fmt.Errorf("%s: first command: cannot understand the answer %.80q", h.cfg.Name, out)
	}
	if len(bytes.TrimSpace(before)) > 0 {
		return Facts{}, fmt.Errorf("%s: the login shell of %s prints %.80q before every command; make its start-up files silent",
			h.cfg.Name, h.cfg.User, bytes.TrimSpace(before))
	}
	facts := map[string]string{}
	for _, line := range strings.Split(string(rest), "\n") {
		if k, v, ok := strings.Cut(line, "="); ok {
			facts[k] = v
		}
	}
	if facts["uid"] != "0" {
		e := &host.SudoError{Host: h.cfg.Name, User: h.cfg.User, Reason: host.SudoOther, Detail: "commands run with user ID " + facts["uid"]}
		if !h.cfg.UsesSudo() {
			e.Reason = host.SudoOff
		}
		return Facts{}, e
	}
	return Facts{BootID: facts["boot"], Kernel: facts["kernel"], Arch: facts["arch"], SFTPServer: facts["sftp"]}, nil
}

// probeSudoError blames sudo for a failed probe, because the script itself always exits with 0.
func (h *SSH) probeSudoError(run *host.RunError) *host.SudoError {
	if !h.cfg.UsesSudo() {
		return nil
	}
	if e := sudoError(h.cfg.Name, h.cfg.User, run.Stderr); e != nil {
		return e
	}
	e := &host.SudoError{Host: h.cfg.Name, User: h.cfg.User, Reason: host.SudoOther, Detail: strings.TrimSpace(run.Stderr)}
	if run.Code == 127 {
		e.Reason = host.SudoMissing
	}
	return e
}
