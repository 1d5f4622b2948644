package host

import (
	"errors"
	"fmt"
	"strings"
)

// ErrConnectionLost means that the connection broke during a command that may change the
// host. The command may or may not have taken effect.
var ErrConnectionLost = errors.New("connection lost")

// ErrPenalized is the cause of an UnreachableError when sshd runs but rejects our address.
var ErrPenalized = errors.New("sshd refuses this address for now: it had failed logins (PerSourcePenalties), or too many are logging in (MaxStartups)")

// What to do about ErrPenalized, and about an sshd that forbids tunnels.
const (
	PenaltyRemedy = "wait, usually under a minute and by default 10 at most, then run the same command again; " +
		"to avoid failed logins, name the right key in spec.ssh.identityFiles; or add this machine or its bastion to PerSourcePenaltyExemptList in the host's sshd_config"
	TunnelRemedy = "set DisableForwarding no, AllowTcpForwarding yes (or local) and PermitOpen any in /etc/ssh/sshd_config and sshd_config.d, " +
		"if need be under Match User, and reload sshd; the key in authorized_keys must not have restrict or no-port-forwarding"
)

// RunError is a command that ran on a host and did not exit with 0.
type RunError struct {
	Host   string
	Argv   []string
	Code   int    // exit code; -1 when ended by a signal or without a status
	Signal string // "KILL", without SIG; a query reports 128 + the signal number in Code instead
	Stderr string // the last part of standard error
}

func (e *RunError) Error() string {
	how := fmt.Sprintf("exit code %d", e.Code)
	switch {
	case e.Signal != "":
		how = "ended by signal " + e.Signal
	case e.Code < 0:
		how = "ended without an exit status"
	}
	msg := fmt.Sprintf("%s: %s: %s", e.Host, Brief(e.Argv), how)
	if s := strings.TrimSpace(e.Stderr); s != "" {
		msg += ": " + s
	}
	return msg
}

// HostKeyError means that a host's key is unknown, changed or revoked. No command was sent.
type HostKeyError struct {
	Host    string // name in the inventory
	Address string // as dialled, "198.51.100.11:22"
	// Type and Fingerprint are of the key that the host showed:
	// "ssh-ed25519", "SHA256:...".
	Type        string
	Fingerprint string
	// Line is what to add to known_hosts once the fingerprint has been
	// compared with the host's own.
	Line string
	// Known is what was expected instead; empty for an unknown key.
	Known []KnownKey
	// Revoked is set when the key is marked @revoked in known_hosts.
	Revoked bool
	// Elsewhere is the "file:line" at which an unknown key is on record for another address, or "".
	Elsewhere string
}

// KnownElsewhere is part of the text of a HostKeyError with Elsewhere.
const KnownElsewhere = "is on record for another address"

// KnownKey is a key that is on record for a host.
type KnownKey struct {
	Type        string
	Fingerprint string
	Where       string // "file:line", or "inventory"
}

// Changed reports whether a different key is on record for the host.
func (e *HostKeyError) Changed() bool { return len(e.Known) > 0 }

// Replacement returns the text that replaces a changed key: a known_hosts line, or an entry for
// hostKeys in the inventory.
func (e *HostKeyError) Replacement() string {
	if _, key, _ := strings.Cut(e.Line, " "); len(e.Known) > 0 && e.Known[0].Where == "inventory" {
		return key
	}
	return e.Line
}

// ChangedRemedy says why a key may have changed, and how to go on.
func (e *HostKeyError) ChangedRemedy() string {
	return "a reinstall makes new keys, and so does cloud-init when Proxmox gives the machine another address, unless it has ssh_deletekeys: false. " +
		"Compare the fingerprint on the host's console. The same command then works once you replace the known key with: " + e.Replacement()
}

func (e *HostKeyError) Error() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s: host key of %s ", e.Host, e.Address)
	switch {
	case e.Revoked:
		fmt.Fprintf(&b, "is revoked: %s %s, at %s", e.Type, e.Fingerprint, e.Known[0].Where)
		return b.String()
	case e.Changed():
		fmt.Fprintf(&b, "has changed: the host shows %s %s, expected", e.Type, e.Fingerprint)
		for i, k := range e.Known {
			if i > 0 {
				b.WriteString(",")
			}
			fmt.Fprintf(&b, " %s %s (%s)", k.Type, k.Fingerprint, k.Where)
		}
		b.WriteString("; " + e.ChangedRemedy())
	default:
		fmt.Fprintf(&b, "is not known: %s %s; ", e.Type, e.Fingerprint)
		if e.Elsewhere != "" {
			fmt.Fprintf(&b, "it %s (%s). If the host has moved, run ha-install migrate addresses --from OLD_INVENTORY INVENTORY; otherwise ", KnownElsewhere, e.Elsewhere)
		}
		b.WriteString("compare it with `ssh-keygen -lf` on the host's console, then add to known_hosts: " + e.Line)
	}
	return b.String()
}

// AuthError means that the host accepted none of the keys that were offered.
type AuthError struct {
	Host    string
	User    string
	Address string
	Tried   []string // what was offered, one phrase each
	Skipped []string // what could not be offered, and why
	Untried int      // keys left over when sshd hit MaxAuthTries
	Err     error
}

func (e *AuthError) Error() string {
	msg := fmt.Sprintf("%s: log in to %s as %s: no key was accepted; offered: ", e.Host, e.Address, e.User)
	if len(e.Tried) == 0 {
		msg += "none"
	} else {
		msg += strings.Join(e.Tried, ", ")
	}
	if len(e.Skipped) > 0 {
		msg += "; not offered: " + strings.Join(e.Skipped, ", ")
	}
	if e.Untried > 0 {
		msg += fmt.Sprintf("; %d more were not tried, because sshd limits attempts (MaxAuthTries): name the right key, or its .pub file, in ssh.identityFiles", e.Untried)
	}
	return msg
}

func (e *AuthError) Unwrap() error { return e.Err }

// SettingsError means that this machine's settings for SSH cannot be used, so no connection was tried.
type SettingsError struct{ Err error }

func (e *SettingsError) Error() string { return e.Err.Error() }

func (e *SettingsError) Unwrap() error { return e.Err }

// UnreachableError means that the SSH connection could not be established.
type UnreachableError struct {
	Host    string
	Address string
	Err     error
}

func (e *UnreachableError) Error() string {
	return fmt.Sprintf("%s: connect to %s: %v", e.Host, e.Address, e.Err)
}

func (e *UnreachableError) Unwrap() error { return e.Err }

// BastionError means that connecting or logging in to a host's bastion failed.
type BastionError struct {
	Host string // or several, with ", " between them
	Err  error  // names the bastion first; the same for all hosts behind it
}

func (e *BastionError) Error() string { return e.Host + ": " + e.Err.Error() }

func (e *BastionError) Unwrap() error { return e.Err }

// SudoReason says why commands cannot run as root.
type SudoReason string

// The reasons, as SudoError prints them.
const (
	SudoMissing       SudoReason = "sudo is not installed"
	SudoPassword      SudoReason = "sudo asks for a password"
	SudoWrongPassword SudoReason = "sudo refused the password"
	SudoDenied        SudoReason = "sudo is denied to the user"
	SudoTTY           SudoReason = "sudo wants a terminal"
	SudoOff           SudoReason = "the user is not root and sudo is switched off"
	SudoOther         SudoReason = "sudo did not give root"
)

// SudoError means that commands cannot run as root on a host.
type SudoError struct {
	Host   string
	User   string
	Reason SudoReason
	Detail string // what sudo said
}

func (e *SudoError) Error() string {
	msg := fmt.Sprintf("%s: %s (user %s)", e.Host, e.Reason, e.User)
	if e.Detail != "" {
		msg += ": " + e.Detail
	}
	return msg + "; " + e.Remedy()
}

// Remedy is what the host's administrator has to do.
func (e *SudoError) Remedy() string {
	rule := fmt.Sprintf("'%s ALL=(ALL) NOPASSWD: ALL'", e.User)
	file := "/etc/sudoers.d/" + strings.ReplaceAll(e.User, ".", "_") // sudo ignores names with a dot
	switch e.Reason {
	case SudoMissing:
		return fmt.Sprintf("install sudo and put %s into %s, or log in as root", rule, file)
	case SudoTTY:
		return fmt.Sprintf("put 'Defaults:%s !requiretty' into %s", e.User, file)
	case SudoPassword:
		return fmt.Sprintf("add -K to type it, or set ssh.sudoPasswordFile or HA_INSTALL_SUDO_PASSWORD; or put %s into %s", rule, file)
	case SudoWrongPassword:
		return "check the password; a host with another one needs its own ssh.sudoPasswordFile"
	case SudoOff:
		return "set ssh.sudo to true, or ssh.user to root"
	default:
		return fmt.Sprintf("put %s into %s (with visudo -f; a later rule for a group of the user wins)", rule, file)
	}
}

// RebootError means that the host rebooted during a step. The step's effect is unknown.
type RebootError struct {
	Host   string
	Step   string
	Before string // boot IDs
	After  string
}

func (e *RebootError) Error() string {
	return fmt.Sprintf("%s: step %s: the host rebooted while it ran (boot ID %s, now %s)", e.Host, e.Step, e.Before, e.After)
}

// StepLostError means that a step stopped without leaving a result: the disk was full or
// broken, or the step's files were removed.
type StepLostError struct {
	Host string
	Step string
	Dir  string
}

func (e *StepLostError) Error() string {
	return fmt.Sprintf("%s: step %s: it stopped without a result; its output is in %s", e.Host, e.Step, e.Dir)
}

// NoSpaceError means that a file did not fit. The existing file is untouched.
type NoSpaceError struct {
	Host string
	Path string
	Need int64  // bytes of the file
	Free uint64 // bytes free on its file system
}

func (e *NoSpaceError) Error() string {
	return fmt.Sprintf("%s: upload %s: no space left on its file system: %d bytes needed, %d free", e.Host, e.Path, e.Need, e.Free)
}

// ReadOnlyError means that a plan tried to change a host, which is a bug in ha-install.
type ReadOnlyError struct {
	Host string
	What string
}

func (e *ReadOnlyError) Error() string {
	return fmt.Sprintf("%s: %s: refused, the host is opened for reading only", e.Host, e.What)
}

// TunnelsForbidden is in the text of every error of a tunnel that sshd does not allow.
const TunnelsForbidden = "sshd forbids tunnels"
