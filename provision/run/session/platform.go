package session

import (
	"bytes"
	"context"
	"strconv"
	"strings"

	"github.com/ha-install/ha-install/provision/base/shell"
	"github.com/ha-install/ha-install/provision/software/distribution"
)

// Platform is what decides which software a host gets.
type Platform struct {
	Machine string // uname -m
	Memory  int64  // in bytes; 0 if the host does not tell
	distribution.Release
}

var platformScript = shell.Script(scripts, "session/platform.sh", nil)

// Platform asks a host once.
func (s *Session) Platform(ctx context.Context, name string) (Platform, error) {
	if p, known := s.platforms.Load(name); known {
		return p.(Platform), nil
	}
	out, err := s.On(name).Query(ctx, "sh", "-c", platformScript, "platform")
	if err != nil {
		return Platform{}, err
	}
	first, release, _ := bytes.Cut(out, []byte("\n"))
	machine, memory, _ := strings.Cut(string(first), " ")
	kibibytes, _ := strconv.ParseInt(memory, 10, 64) // preflight reports a host without it
	p := Platform{Machine: machine, Memory: kibibytes << 10, Release: distribution.Identify(release)}
	s.platforms.Store(name, p)
	return p, nil
}
