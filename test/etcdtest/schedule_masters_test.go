package etcdtest

import (
	"net"
	"os"
	"path"
	"time"

	"filippo.io/age"

	casPKI "github.com/ha-install/ha-install/provision/kube/pki"
	"github.com/ha-install/ha-install/provision/workflow/timers"
	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/test/helper/casets"
)

// configure changes every master's timer.
func (s *turns) configure(change func(*timers.ScheduledRun)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for name, turn := range s.of {
		change(&turn)
		s.of[name] = turn
	}
}

func (s *turns) read(file string) []byte {
	s.t.Helper()
	content, err := os.ReadFile(file)
	if err != nil {
		s.t.Fatal(err)
	}
	return content
}

// listen has each master receive the others' backups, as under socket activation.
func (s *turns) listen() {
	address := map[string]string{}
	for name, turn := range s.of {
		putFiles(s.t, turn.Root, map[string][]byte{
			templates.PKIDir + "/etcd/server.crt": s.read(s.c.pki.cert), templates.PKIDir + "/etcd/server.key": s.read(s.c.pki.key),
		})
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			s.t.Fatal(err)
		}
		s.t.Cleanup(func() { l.Close() })
		address[name] = l.Addr().String()
		go s.receive(l, name)
	}
	s.configure(func(turn *timers.ScheduledRun) { turn.Receiver = func(name string) string { return address[name] } })
}

func (s *turns) receive(l net.Listener, name string) {
	for {
		conn, err := l.Accept()
		if err != nil {
			return
		}
		s.mu.Lock()
		deaf, turn := s.deaf[name], s.of[name]
		s.mu.Unlock()
		if deaf {
			conn.Close()
			continue
		}
		go func() { _ = turn.Receive(bg, conn) }() // the sender gets the error
	}
}

func (s *turns) hear(name string, hears bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.deaf[name] = !hears
}

// withKeys gives the masters a CA set, a key for Secrets, and a recipient for their backups.
func (s *turns) withKeys() {
	s.t.Helper()
	sets, err := casets.Pair()
	if err != nil {
		s.t.Fatal(err)
	}
	files := map[string][]byte{templates.EncryptionConfigPath: []byte("the key for Secrets")}
	for _, f := range sets[0].Files() {
		files[f.Path] = f.Content
	}
	files[path.Join(templates.PKIDir, casPKI.EtcdCACert)] = s.read(s.c.pki.ca)
	files[path.Join(templates.PKIDir, casPKI.EtcdCAKey)] = s.read(s.c.pki.caKey)
	set, err := casPKI.Load(func(name string) ([]byte, error) { return files[path.Join(templates.PKIDir, name)], nil }, time.Now())
	if err != nil {
		s.t.Fatal(err)
	}
	s.ca, s.openers = set.Fingerprint(), []age.Identity{logIdentity}
	for name, turn := range s.of {
		putFiles(s.t, turn.Root, files)
		s.mark(name, s.ca)
	}
	s.configure(func(turn *timers.ScheduledRun) {
		turn.Config.Recipients = []string{logIdentity.Recipient().String()}
	})
}
