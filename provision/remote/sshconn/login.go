package sshconn

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/crypto/ssh"

	"github.com/ha-install/ha-install/provision/remote/host"
)

// Since OpenSSH 9.8, sshd charges an address 5 s for each failed login and refuses it once
// it owes more than 15 s (PerSourcePenalties). These bounds stay below that.
const (
	maxLogins  = 3                // connections for one set of keys; sshd allows six keys on each
	loginPause = 10 * time.Second // for each failed login, before the same keys are offered again
)

// login offers keys to one account, each key once, over as many connections as it takes.
type login struct {
	cfg     Config
	keys    []offer
	skipped []string
	id      string // of the account and its keys
	refused int    // keys that earlier connections have used up
	next    int    // the key to offer next
	failed  int    // connections that ended without a login
}

// logins caches login results by login.id, so that reconnects and polls do not repeat
// failed logins.
var logins = struct {
	sync.Mutex
	last map[string]loginResult
}{last: map[string]loginResult{}}

type loginResult struct {
	accepted string // the key's fingerprint
	refusal  host.AuthError
	until    time.Time // when the cached refusal expires
}

// newLogin moves the last accepted key to the front. It returns the cached error if the
// account has just refused the same keys.
func newLogin(cfg Config, ids *identities) (*login, error) {
	l := &login{cfg: cfg, keys: slices.Clone(ids.keys), skipped: ids.skipped, id: cfg.id()}
	for _, k := range l.keys {
		l.id += " " + k.fingerprint()
	}
	logins.Lock()
	last := logins.last[l.id]
	logins.Unlock()
	if time.Now().Before(last.until) {
		return nil, &last.refusal
	}
	if i := slices.IndexFunc(l.keys, func(k offer) bool { return k.fingerprint() == last.accepted }); i > 0 {
		l.keys[0], l.keys[i] = l.keys[i], l.keys[0]
	}
	return l, nil
}

// begin is the ssh.ClientAuthCallback of a new connection.
func (l *login) begin() ssh.ClientAuthCallback {
	l.next = l.refused
	return func(state *ssh.ClientAuthContext) (ssh.AuthMethod, error) {
		if l.next == len(l.keys) || !slices.Contains(state.AllowedMethods, "publickey") {
			return nil, nil
		}
		l.next++
		return ssh.PublicKeys(l.keys[l.next-1].signer), nil
	}
}

func (l *login) succeeded() {
	if l.next > 0 {
		l.remember(loginResult{accepted: l.keys[l.next-1].fingerprint()})
	}
}

// again counts a failed login, and says whether other keys deserve a new connection.
func (l *login) again(e *host.AuthError) bool {
	l.refused = l.next
	if l.failed++; e.Untried > 0 && l.failed < maxLogins {
		return true
	}
	l.remember(loginResult{refusal: *e, until: time.Now().Add(time.Duration(l.failed) * loginPause)})
	return false
}

func (l *login) remember(r loginResult) {
	logins.Lock()
	defer logins.Unlock()
	logins.last[l.id] = r
}

// refusal describes a failed login.
func (l *login) refusal(address string, err error) *host.AuthError {
	e := &host.AuthError{Host: l.cfg.Name, User: l.cfg.User, Address: address, Skipped: l.skipped, Err: err}
	for _, k := range l.keys[:l.next] {
		e.Tried = append(e.Tried, k.name)
	}
	if tooManyKeys(err) {
		e.Untried = len(l.keys) - l.next
	}
	return e
}

// tooManyKeys says that sshd hung up at its MaxAuthTries. The library has no type for it.
func tooManyKeys(err error) bool {
	return strings.Contains(strings.ToLower(err.Error()), "too many authentication")
}

// id is equal for configurations that log in to the same account in the same way.
func (c Config) id() string {
	via := ""
	if c.Bastion != nil {
		via = " via " + c.Bastion.id()
	}
	c.Bastion, c.Sudo = nil, nil
	return fmt.Sprintf("%#v%s", c, via)
}
