package fidelity

import (
	"context"
	"crypto/sha256"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/ha-install/ha-install/provision/base/shell"
	"github.com/ha-install/ha-install/provision/machine/firewall"
	"github.com/ha-install/ha-install/provision/remote/host"
)

func sharing() []Claim {
	return []Claim{{"a host serves the files that it offers, until its lock is freed", []string{"bash ..."}, passToItself,
		"offer done, fetch done text, unoffered 42, changed 43 not there, gone 1, after the lock 41 0"}}
}

func passToItself(ctx context.Context, s *Scene) string {
	h, lock, err := s.take(ctx, "sharing")
	if err != nil {
		return seen(err)
	}
	s.raise(ctx, lock)
	held := &Scene{T: s.T, Host: h}
	ih, _ := s.Cluster.HostByName(h.Name())
	const dir, original = "/var/lib/ha-install/shared", scratch + "/offered"
	address, port, sum := ih.IP().String(), strconv.Itoa(firewall.SoftwarePort), fmt.Sprintf("%x", sha256.Sum256([]byte("text")))
	bash := func(on host.Host, script string, args ...string) string {
		_, err := on.Run(ctx, host.Command{Argv: append([]string{"bash", "-c", script, "sharing"}, args...), Stdin: strings.NewReader("key\n")})
		return strings.TrimPrefix(seen(err), "exit ")
	}
	offer := func(path string) string {
		return bash(h, shell.Text("spread/offer.sh"), dir, "ha-install.share.service", host.LockDir+"/lock", scratch+"/rule", address, port, shell.Text("spread/server.sh"), sum, path)
	}
	fetch := func(on host.Host, name, sum string) string {
		return bash(on, shell.Text("spread/fetch.sh"), address, port, "4", "20", "0", scratch+"/"+name, sum, "4", "644")
	}
	held.put(ctx, original, 0o644, "text")
	all := fmt.Sprintf("offer %s, fetch %s %s, unoffered %s", offer(original), fetch(h, "fetched", sum), s.read(ctx, scratch+"/fetched"), fetch(h, "other", strings.Repeat("0", 64)))
	held.put(ctx, original, 0o644, "next")
	all += fmt.Sprintf(", changed %s %s, gone %s", fetch(h, "other", sum), s.read(ctx, scratch+"/other"), offer(scratch+"/none"))
	lock.Release()
	s.Pause(2 * time.Second)
	left, _ := s.Host.Stat(ctx, dir)
	return all + fmt.Sprintf(", after the lock %s %d", fetch(s.Host, "other", sum), len(left))
}
