package spread

import (
	"context"
	"embed"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/ha-install/ha-install/provision/base/shell"
	"github.com/ha-install/ha-install/provision/machine/firewall"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/remote/host"
)

//go:embed *.sh
var scripts embed.FS

// The scripts need bash, coreutils, flock and systemd. The cluster's lock needs the same.
var (
	offerScript    = shell.Script(scripts, "spread/offer.sh", nil)
	fetchScript    = shell.Script(scripts, "spread/fetch.sh", shell.Values{"SUMS": host.SumFunctions})
	withdrawScript = shell.Script(scripts, "spread/withdraw.sh", nil)
	serverScript   = shell.Script(scripts, "spread/server.sh", nil)
)

const (
	// storeDir holds a host's archives, and links to the other files that it serves, by SHA-256.
	storeDir = layout.StateDir + "/shared"
	// unit does not match ha-install-*.service, which are the steps that a run waits for.
	unit     = "ha-install.share.service"
	bootRule = "/etc/tmpfiles.d/ha-install-share.conf"
	lockFile = host.LockDir + "/lock"
)

// The times of fetch.sh, in seconds. They concern the hosts' network, not the operator's link.
const (
	connectSeconds = "4"  // three attempts of the kernel
	stallSeconds   = "20" // for 8 MiB
	// patientSeconds replaces it on a Route, whose alternative is much slower than any link between hosts.
	patientSeconds = "120"
	// gentleSeconds is the pause after each 8 MiB, which leaves link and disk to etcd.
	gentleSeconds = "0.05"
)

// The exit codes of fetch.sh.
const (
	exitUnreachable = 41
	exitStopped     = 42
	exitDamaged     = 43
)

// run runs a script, which gets the key on its input.
func run(ctx context.Context, h host.Host, script, name, key string, args ...string) (string, error) {
	out, err := h.Run(ctx, host.Command{
		Argv: append([]string{"bash", "-c", script, name}, args...), Env: map[string]string{host.SumsVariable: host.SumsDir},
		Stdin: strings.NewReader(key + "\n"),
	})
	return strings.TrimSpace(string(out)), err
}

// offer makes p serve the files at their paths, and returns the free bytes of its store. Every
// transfer begins with it, because a reboot or a lost connection ends the server.
func (p *peer) offer(ctx context.Context, files []host.File) (int64, error) {
	args := []string{storeDir, unit, lockFile, bootRule, p.address, strconv.Itoa(firewall.SoftwarePort), serverScript}
	for _, f := range files {
		args = append(args, f.Sum, f.Path)
	}
	p.offering <- struct{}{}
	defer func() { <-p.offering }()
	out, err := run(ctx, p.host, offerScript, "offer", p.key, args...)
	if err != nil {
		return 0, err
	}
	kib, err := strconv.ParseInt(out, 10, 64)
	return kib << 10, err
}

// fetch makes p take files from another host, and returns the paths that changed.
func (p *peer) fetch(ctx context.Context, from *peer, files []host.File, gentle bool, stall string) ([]string, error) {
	pause := "0"
	if gentle {
		pause = gentleSeconds
	}
	args := []string{from.address, strconv.Itoa(firewall.SoftwarePort), connectSeconds, stall, pause}
	for _, f := range files {
		args = append(args, f.Path, f.Sum, strconv.FormatInt(f.Size, 10), fmt.Sprintf("%o", f.Mode.Perm()))
	}
	out, err := run(ctx, p.host, fetchScript, "fetch", from.key, args...)
	return strings.FieldsFunc(out, func(r rune) bool { return r == '\n' }), err
}

func (p *peer) withdraw(ctx context.Context) error {
	_, err := run(ctx, p.host, withdrawScript, "withdraw", "", storeDir, unit, bootRule)
	return err
}

// lastWords returns a script's exit code and last line, or 0 and the text of another error.
func lastWords(err error) (code int, text string) {
	text = err.Error()
	if failed, ok := errors.AsType[*host.RunError](err); ok {
		code, text = failed.Code, strings.TrimSpace(failed.Stderr)
		if text == "" {
			text = fmt.Sprintf("exit code %d", code)
		}
	}
	return code, text[strings.LastIndexByte(text, '\n')+1:]
}
