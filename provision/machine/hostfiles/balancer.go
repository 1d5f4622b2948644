package hostfiles

import (
	"context"
	"crypto/md5"
	"crypto/sha256"
	"embed"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/provision/base/shell"
	"github.com/ha-install/ha-install/templates"
)

//go:embed *.sh
var scripts embed.FS

// Owner says who wrote a balancer's configuration file.
type Owner int

// The owners of a file.
const (
	Nobody  Owner = iota // it is missing, or holds only comments
	Package              // it is the distribution's untouched default
	Us                   // it has our header
	Others
)

// Config is haproxy.cfg or keepalived.conf as found on a host.
type Config struct {
	Path, Unit string
	Owner      Owner
	// Added names the lines by which a file of ours serves something else as well.
	Added []string
}

// Reader asks a host without changing it.
type Reader interface {
	ReadFile(ctx context.Context, path string) ([]byte, error)
	Query(ctx context.Context, argv ...string) ([]byte, error)
}

// Balancer holds the configuration of both daemons of a host.
type Balancer struct{ HAProxy, Keepalived Config }

// ReadBalancer finds out who owns the configuration of HAProxy and keepalived.
func ReadBalancer(ctx context.Context, h Reader) (b Balancer, err error) {
	if b.HAProxy, err = ReadHAProxy(ctx, h); err != nil {
		return b, err
	}
	b.Keepalived, err = read(ctx, h, Config{Path: templates.KeepalivedPath, Unit: "keepalived.service"}, addedToKeepalived)
	return b, err
}

// ReadHAProxy is ReadBalancer for a host on which ha-install runs no keepalived.
func ReadHAProxy(ctx context.Context, h Reader) (Config, error) {
	return read(ctx, h, Config{Path: templates.HAProxyConfigPath, Unit: "haproxy.service"}, addedToHAProxy)
}

// HasHeader reports whether ha-install wrote a balancer's configuration.
func HasHeader(content []byte) bool {
	return strings.Contains("\n"+string(content), "\n# Written by ha-install for cluster ")
}

var packagedScript = shell.Script(scripts, "hostfiles/packaged.sh", nil)

func read(ctx context.Context, h Reader, c Config, added func([]statement) []string) (Config, error) {
	content, err := h.ReadFile(ctx, c.Path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return c, err
	}
	all := statements(content)
	switch {
	case HasHeader(content):
		c.Owner, c.Added = Us, added(all)
	case len(all) > 0:
		shipped, err := h.Query(ctx, "sh", "-c", packagedScript)
		if err != nil {
			return c, err
		}
		c.Owner = Others
		if isShipped(string(shipped), c.Path, content) {
			c.Owner = Package
		}
	}
	return c, nil
}

func isShipped(list, path string, content []byte) bool {
	byDpkg, byRPM := fmt.Sprintf("%x", md5.Sum(content)), fmt.Sprintf("%x", sha256.Sum256(content))
	for line := range strings.Lines(list) {
		if f := strings.Fields(line); len(f) > 1 && f[0] == path {
			return slices.Contains(f, byDpkg) || slices.Contains(f, byRPM)
		}
	}
	return false
}

// Conflict is a file that must not be replaced, and the way out.
type Conflict struct{ What, Fix string }

// Conflicts are the files whose replacement would stop somebody else's service.
func (b Balancer) Conflicts() []Conflict {
	var all []Conflict
	for _, c := range []Config{b.HAProxy, b.Keepalived} {
		switch {
		case c.Owner == Others:
			all = append(all, Conflict{
				What: c.Path + " was not written by ha-install",
				Fix: "balance on another host, or keep your own balancer with spec.loadBalancer.mode external. " +
					fmt.Sprintf("Only if nobody needs what the file serves, as root on the host: mv --backup=numbered %s %[1]s.old", c.Path),
			})
		case len(c.Added) > 0:
			all = append(all, Conflict{
				What: c.Path + " serves more than this cluster: " + strings.Join(c.Added, ", "),
				Fix:  "list that port in spec.loadBalancer.frontends, or move that service to another host; then delete its lines from the file",
			})
		}
	}
	return all
}
