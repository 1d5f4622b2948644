// Package sshd is an in-process SSH and SFTP server with injectable faults. It really runs
// commands, with /bin/sh as the test's user. Paths are real too, so tests must stay in
// temporary directories.
package sshd

import (
	"bytes"
	"crypto/ed25519"
	"crypto/rand"
	"encoding/pem"
	"errors"
	"math"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"testing"

	"golang.org/x/crypto/ssh"
	"golang.org/x/crypto/ssh/knownhosts"
)

// Options vary a server. The zero value accepts its own client key for any user.
type Options struct {
	HostKeys      []ssh.Signer // default: one new ed25519 key
	Shims         string       // a directory put first in every command's PATH
	MaxSessions   int          // sessions at a time on a connection; 0: any number
	RefuseTunnels bool         // as AllowTcpForwarding no
	Greeting      string       // printed before every command's output, as a noisy .bashrc does
	// Room is how many bytes SFTP accepts before the disk is full, without warning; 0 is
	// unlimited.
	Room  int64
	Hangs bool // writes beyond Room hang instead of failing
	Rots  bool // each SFTP write silently flips a bit
	Mute  bool // the SFTP server starts, and never answers
	// Home is where SFTP's relative paths start.
	Home string
	// ObjectStorage has SFTP refuse what servers in front of S3 refuse: modes, and renames of a directory or over a file.
	ObjectStorage bool
	// LosesAFile removes the first file that SFTP renames, just before that.
	LosesAFile bool
}

// Server listens on a loopback address until the test ends.
type Server struct {
	// ClientKey is accepted; KeyFile holds it.
	ClientKey ssh.Signer
	KeyFile   string
	opts      Options
	quota     quota
	listener  net.Listener
	config    *ssh.ServerConfig

	mu       sync.Mutex
	conns    map[*faultConn]bool
	accepted int
	commands []string
	budget   int64 // bytes that connections may still send; negative: no bound
	onRun    func(command string)
}

// New starts a server.
func New(t testing.TB, opts Options) *Server {
	t.Helper()
	s := &Server{opts: opts, conns: map[*faultConn]bool{}, budget: -1}
	if len(s.opts.HostKeys) == 0 {
		s.opts.HostKeys = []ssh.Signer{NewKey(t)}
	}
	s.quota.rots, s.quota.objects = opts.Rots, opts.ObjectStorage
	s.quota.loses.Store(opts.LosesAFile)
	s.quota.left.Store(opts.Room)
	if opts.Hangs {
		s.quota.hangs = make(chan struct{})
		t.Cleanup(func() { close(s.quota.hangs) })
	}
	if opts.Room == 0 {
		s.quota.left.Store(math.MaxInt64)
	}
	s.ClientKey, s.KeyFile = newKeyFile(t)
	// OpenSSH hangs up after six wrong keys. The library allows twice its MaxAuthTries.
	s.config = &ssh.ServerConfig{PublicKeyCallback: s.authorize, MaxAuthTries: 3}
	for _, k := range s.opts.HostKeys {
		s.config.AddHostKey(k)
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s.listener = l
	go s.serve()
	t.Cleanup(s.Close)
	return s
}

// Close stops listening and drops every connection.
func (s *Server) Close() {
	s.listener.Close()
	s.Drop()
}

// Host is the address that the server listens on.
func (s *Server) Host() string { return "127.0.0.1" }

// Port is the server's TCP port.
func (s *Server) Port() int { return s.listener.Addr().(*net.TCPAddr).Port }

// KnownHosts writes a known_hosts file that knows the server by the given
// keys, or by its own, and returns its name.
func (s *Server) KnownHosts(t testing.TB, keys ...ssh.PublicKey) string {
	t.Helper()
	if len(keys) == 0 {
		for _, k := range s.opts.HostKeys {
			keys = append(keys, k.PublicKey())
		}
	}
	var b bytes.Buffer
	for _, k := range keys {
		b.WriteString(knownhosts.Line([]string{net.JoinHostPort(s.Host(), strconv.Itoa(s.Port()))}, k) + "\n")
	}
	name := filepath.Join(t.TempDir(), "known_hosts")
	if err := os.WriteFile(name, b.Bytes(), 0o600); err != nil {
		t.Fatal(err)
	}
	return name
}

// Commands are the command lines that arrived so far.
func (s *Server) Commands() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return append([]string(nil), s.commands...)
}

// Connections counts the connections that were accepted so far.
func (s *Server) Connections() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.accepted
}

// OnRun has f called with every command line before it runs.
func (s *Server) OnRun(f func(command string)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.onRun = f
}

// Drop closes every connection. The server still accepts new ones.
func (s *Server) Drop() {
	for _, c := range s.live() {
		c.Close()
	}
}

// DropAfter cuts the connections once they have read n more bytes in all from
// their clients. It acts once.
func (s *Server) DropAfter(n int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.budget = n
}

// Freeze makes every present connection silent, with the line open, as a hung host does.
func (s *Server) Freeze() {
	for _, c := range s.live() {
		c.freeze()
	}
}

func (s *Server) live() []*faultConn {
	s.mu.Lock()
	defer s.mu.Unlock()
	var out []*faultConn
	for c := range s.conns {
		out = append(out, c)
	}
	return out
}

func (s *Server) authorize(_ ssh.ConnMetadata, key ssh.PublicKey) (*ssh.Permissions, error) {
	if !bytes.Equal(key.Marshal(), s.ClientKey.PublicKey().Marshal()) {
		return nil, errors.New("not this key")
	}
	return &ssh.Permissions{}, nil
}

// NewKey makes an ed25519 key.
func NewKey(t testing.TB) ssh.Signer {
	t.Helper()
	s, _ := newKeyFile(t)
	return s
}

func newKeyFile(t testing.TB) (ssh.Signer, string) {
	t.Helper()
	_, private, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	signer, err := ssh.NewSignerFromKey(private)
	if err != nil {
		t.Fatal(err)
	}
	block, err := ssh.MarshalPrivateKey(private, "test")
	if err != nil {
		t.Fatal(err)
	}
	name := filepath.Join(t.TempDir(), "id")
	if err := os.WriteFile(name, pem.EncodeToMemory(block), 0o600); err != nil {
		t.Fatal(err)
	}
	return signer, name
}
