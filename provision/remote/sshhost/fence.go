package sshhost

import (
	"context"
	"encoding/json"
	"errors"
	"strings"

	"github.com/ha-install/ha-install/provision/remote/host"
)

// fence makes every change to a host conditional on the lock's epoch.
type fence struct {
	dir    string
	epoch  string
	before func(context.Context) error
	fenced func(*host.FencedError)
}

// How a fenced command runs; see fence.sh.
const (
	fencedWork  = "work"
	fencedStdin = "fed"
)

const (
	exitFenced = 46
	fencedMark = "ha-install-fenced "
)

// ask runs the local LockHooks.Before check.
func (f *fence) ask(ctx context.Context) error {
	if f == nil || f.before == nil {
		return nil
	}
	return f.before(ctx)
}

// wrap puts the check of the epoch before a command.
func (f *fence) wrap(how string, argv []string) []string {
	if f == nil || how == "" {
		return argv
	}
	return append([]string{"sh", f.dir + "/fence", how, f.epoch}, argv...)
}

// refusal converts a failed epoch check to *FencedError, and returns other errors unchanged.
func (f *fence) refusal(name string, err error) error {
	var run *host.RunError
	if f == nil || !errors.As(err, &run) {
		return err
	}
	_, by, refused := strings.CutLast(run.Stderr, fencedMark)
	gone := strings.Contains(run.Stderr, f.dir+"/fence: No such file")
	if !gone && (run.Code != exitFenced || !refused) {
		return err
	}
	e := &host.FencedError{Host: name, By: parseHolder(by)}
	if f.fenced != nil {
		f.fenced(e)
	}
	return e
}

func parseHolder(text string) host.Holder {
	var who host.Holder
	_ = json.Unmarshal([]byte(strings.TrimSpace(text)), &who) // truncated JSON gives an unknown holder
	return who
}
