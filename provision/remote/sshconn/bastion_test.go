package sshconn

import (
	"sync"
	"testing"

	"github.com/ha-install/ha-install/test/fake/sshd"
)

func TestTheLastConnectionReleasesItsBastion(t *testing.T) {
	server := func() Config {
		s := sshd.New(t, sshd.Options{})
		return Config{Name: "cp-1", Address: s.Host(), Port: s.Port(), IdentityFiles: []Identity{{Path: s.KeyFile}}, KnownHosts: []string{s.KnownHosts(t)}}
	}
	for _, rightKey := range []bool{true, false} {
		cfg, jump := server(), server()
		if cfg.Bastion = &jump; !rightKey {
			jump.IdentityFiles = cfg.IdentityFiles
		}
		conns := make([]*Conn, 8)
		var all sync.WaitGroup
		for i := range conns {
			all.Go(func() {
				var err error
				if conns[i], err = Open(t.Context(), cfg); (err == nil) != rightKey {
					t.Errorf("right key %v: %v", rightKey, err)
				}
			})
		}
		all.Wait()
		for _, c := range conns {
			if c != nil {
				c.Shut(nil)
			}
		}
		bastions.Lock()
		left := bastions.open[jump.WithDefaults().id()]
		bastions.Unlock()
		if left != nil {
			t.Errorf("right key %v: the bastion was left open", rightKey)
		}
	}
}
