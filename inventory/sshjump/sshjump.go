// Package sshjump recognizes the ProxyCommand that only does what ProxyJump does.
package sshjump

import (
	"io"
	"net"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/pflag"
)

// Jump is a host through which ssh connects. User and Port may be empty.
type Jump struct {
	User, Host string
	Port       int
}

// String returns the jump as ProxyJump takes it.
func (j Jump) String() string {
	text := j.Host
	if j.Port != 0 {
		text = net.JoinHostPort(j.Host, strconv.Itoa(j.Port))
	}
	if j.User != "" {
		text = j.User + "@" + text
	}
	return text
}

var (
	destination = regexp.MustCompile(`^(?:([\w.%-]+)@)?([\w%][\w.:%-]*)$`)
	// harmless are the options that ha-install ignores for every host. It always verifies host keys.
	harmless = regexp.MustCompile(`(?i)^(StrictHostKeyChecking|Control\w+|ServerAlive\w+|LogLevel|BatchMode|ForwardAgent|ConnectionAttempts)=`)
)

// FromProxyCommand reads "ssh -W %h:%p user@host". It reports false for any command that may do more,
// such as one with its own key or configuration file.
func FromProxyCommand(command string) (Jump, bool) {
	words := strings.Fields(strings.TrimPrefix(strings.NewReplacer(`"`, "", "'", "").Replace(command), "exec "))
	if len(words) == 0 || path.Base(words[0]) != "ssh" {
		return Jump{}, false
	}
	flags := pflag.NewFlagSet("ssh", pflag.ContinueOnError)
	flags.SetOutput(io.Discard)
	forward, user := flags.StringP("forward", "W", "", ""), flags.StringP("user", "l", "", "")
	port, options := flags.Uint16P("port", "p", 0, ""), flags.StringArrayP("option", "o", nil, "")
	for _, letter := range strings.Split("qaAxTNC", "") {
		flags.BoolP(letter, letter, false, "")
	}
	if flags.Parse(words[1:]) != nil || flags.NArg() != 1 {
		return Jump{}, false
	}
	to := destination.FindStringSubmatch(flags.Arg(0))
	onlyForwards := *forward == "%h:%p" || *forward == "[%h]:%p"
	if to == nil || !onlyForwards || slices.ContainsFunc(*options, func(o string) bool { return !harmless.MatchString(o) }) {
		return Jump{}, false
	}
	if *user == "" {
		*user = to[1]
	}
	return Jump{User: *user, Host: to[2], Port: int(*port)}, true
}
