package preflight

import (
	"errors"
	"fmt"
	"strings"

	"github.com/ha-install/ha-install/provision/remote/host"
)

// decideConnection turns a connection error into a finding, with the cause and the
// fix in separate fields.
func decideConnection(name string, err error) Finding {
	f := Finding{Host: name, Check: CheckConnection, Severity: Error, Wanted: "a root shell over SSH"}
	var (
		key    *host.HostKeyError
		login  *host.AuthError
		sudo   *host.SudoError
		beyond *host.UnreachableError
	)
	switch {
	case err == nil:
		f.Seen = "no connection"
	case errors.As(err, &key):
		f.Check = CheckHostKey
		decideHostKey(&f, key)
	case errors.As(err, &login):
		f.Check, f.Seen = CheckLogin, withoutHost(login.Error(), name)
		f.Fix = fmt.Sprintf("add one of the keys to ~%s/.ssh/authorized_keys on the host, or name another key or user in the inventory", login.User)
	case errors.As(err, &sudo):
		f.Check, f.Seen, f.Fix = CheckSudo, fmt.Sprintf("%s (user %s)", sudo.Reason, sudo.User), sudo.Remedy()
		if sudo.Detail != "" {
			f.Seen += ": " + oneLine(sudo.Detail)
		}
	case errors.Is(err, host.ErrPenalized):
		f.Seen, f.Fix = withoutHost(err.Error(), name), host.PenaltyRemedy
	case errors.As(err, &beyond):
		f.Seen = "no answer from " + beyond.Address + ": " + oneLine(beyond.Err.Error())
		f.Fix = "check the address and port in the inventory, and that the host is up"
	default:
		f.Seen = oneLine(withoutHost(err.Error(), name))
	}
	return f
}

func decideHostKey(f *Finding, key *host.HostKeyError) {
	f.Seen = fmt.Sprintf("%s shows %s %s", key.Address, key.Type, key.Fingerprint)
	var known []string
	for _, k := range key.Known {
		known = append(known, fmt.Sprintf("%s %s (%s)", k.Type, k.Fingerprint, k.Where))
	}
	switch {
	case key.Revoked:
		f.Wanted, f.Fix = "a key that is not revoked", "give the host a new key; this one is revoked: "+strings.Join(known, ", ")
	case key.Changed():
		f.Wanted = strings.Join(known, ", ")
		f.Fix = key.ChangedRemedy()
	default:
		f.Wanted = "a known host key"
		f.Fix = "compare it with ssh-keygen -lf on the host's console, then add to known_hosts: " + key.Line
	}
}

// withoutHost drops the host's name, which has a column of its own.
func withoutHost(text, name string) string { return strings.TrimPrefix(text, name+": ") }

func oneLine(text string) string { return strings.Join(strings.Fields(text), " ") }
