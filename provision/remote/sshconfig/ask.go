package sshconfig

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// commandTimeout bounds ssh -G, and a command of `Match exec`, which may wait for a login.
const commandTimeout = time.Minute

// ask has ssh print its options for the target. It connects to nothing.
func (s Source) ask(ctx context.Context, t Target) (options, error) {
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	args := append(slices.Clone(s.SSH[1:]), "-G", "-T")
	if t.Port != 0 {
		args = append(args, "-p", strconv.Itoa(t.Port))
	}
	if t.User != "" {
		args = append(args, "-l", t.User)
	}
	cmd := exec.CommandContext(ctx, s.SSH[0], append(args, "--", t.Host)...)
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	cmd.WaitDelay = time.Second // `Match exec` may leave a daemon that holds standard error open
	out, err := cmd.Output()
	if ctx.Err() != nil {
		return nil, fmt.Errorf("`ssh -G %s` did not finish; a Match exec command may be hanging: %w", t.Host, ctx.Err())
	}
	if err != nil && !errors.Is(err, exec.ErrWaitDelay) {
		return nil, fmt.Errorf("ssh -G %s: %w: %s", t.Host, err, strings.Join(strings.Fields(stderr.String()), " "))
	}
	o := printedOptions(string(out))
	if o.first("hostname") == "" {
		return nil, fmt.Errorf("ssh -G %s printed no host name", t.Host)
	}
	return o, nil
}

func printedOptions(out string) options {
	o := options{}
	for line := range strings.Lines(out) {
		key, value, _ := strings.Cut(strings.TrimRight(line, "\r\n"), " ")
		if strings.HasSuffix(key, "knownhostsfile") {
			o[key] = splitPaths(value)
		} else {
			o[key] = append(o[key], value)
		}
	}
	if builtIn(o["identityfile"]) {
		delete(o, "identityfile")
	}
	return o
}

// splitPaths splits a list that ssh prints without quotes. A word continues the path
// before it, unless it begins like a path or is a file itself.
func splitPaths(list string) []string {
	var paths []string
	for word := range strings.SplitSeq(list, " ") {
		info, err := os.Stat(word)
		if len(paths) == 0 || filepath.IsAbs(word) || strings.HasPrefix(word, "~") || err == nil && !info.IsDir() {
			paths = append(paths, word)
		} else {
			paths[len(paths)-1] += " " + word
		}
	}
	return paths
}

var builtInName = regexp.MustCompile(`^~/\.ssh/id_(rsa|dsa|ecdsa|ed25519|xmss|mldsa\w+)(_sk)?$`)

// builtIn recognises ssh's own list of identity files. It differs between versions and
// has key types that we cannot read, so defaultIdentities replace it.
func builtIn(files []string) bool {
	return len(files) > len(defaultIdentities) && !slices.ContainsFunc(files, func(f string) bool { return !builtInName.MatchString(f) })
}
