package main

import (
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"time"
)

// source is the commit that is released.
type source struct {
	version        string // from git describe
	packageVersion string // for dpkg and rpm
	commit         string
	time           time.Time
}

func readSource() (s source, err error) {
	// Without --abbrev, the length of the hash depends on the clone.
	if s.version, err = git("describe", "--tags", "--match=v[0-9]*", "--always", "--dirty", "--abbrev=12"); err != nil {
		return s, err
	}
	head, err := git("log", "-1", "--no-show-signature", "--format=%H %ct")
	if err != nil {
		return s, err
	}
	var seconds int64
	if _, err := fmt.Sscan(head, &s.commit, &seconds); err != nil {
		return s, fmt.Errorf("git log printed %q: %w", head, err)
	}
	s.time = time.Unix(seconds, 0).UTC()
	s.packageVersion, err = packageVersion(s.version, s.time)
	return s, err
}

func git(args ...string) (string, error) {
	c := exec.Command("git", args...)
	c.Stderr = os.Stderr
	out, err := c.Output()
	if err != nil {
		return "", fmt.Errorf("git %s: %w\nwhy: a release takes its version and time from a git checkout", args[0], err)
	}
	return strings.TrimSpace(string(out)), nil
}

var (
	tagged   = regexp.MustCompile(`^v(\d+\.\d+\.\d+)(-[0-9A-Za-z.]+)??(-\d+-g[0-9a-f]+)?$`)
	untagged = regexp.MustCompile(`^[0-9a-f]+$`)
)

// packageVersion converts git's description so that dpkg and rpm sort later commits higher.
// Both reserve "-", and sort "~" before the release.
func packageVersion(described string, committed time.Time) (string, error) {
	version, dirty := strings.CutSuffix(described, "-dirty")
	switch match := tagged.FindStringSubmatch(version); {
	case match != nil:
		version = match[1] + strings.ReplaceAll(match[2], "-", "~") + strings.NewReplacer("-g", ".g", "-", "+").Replace(match[3])
	case untagged.MatchString(version):
		version = fmt.Sprintf("0.0.0~%d.g%s", committed.Unix(), version)
	default:
		return "", fmt.Errorf("cannot name packages after %q\nwhy: a tag must look like v1.2.3 or v1.2.3-rc.1\nrun: git tag -a vMAJOR.MINOR.PATCH", described)
	}
	if dirty {
		version += "+dirty"
	}
	return version, nil
}
