package sshconfig

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strings"
)

// match evaluates a Match line. Once it cannot apply any more, its criteria are only
// read: no command runs, but `final` still asks for the second pass.
func (p *parser) match(ctx context.Context, args []string, applies bool) (bool, error) {
	if len(args) == 0 {
		return false, errors.New("a Match line has no criterion")
	}
	for ; len(args) > 0; args = args[1:] {
		word, value, joined := strings.Cut(args[0], "=")
		name, negated := strings.CutPrefix(strings.ToLower(word), "!")
		p.wantFinal = p.wantFinal || name == "final"
		if !joined && name != "all" && name != "final" && name != "canonical" {
			if args = args[1:]; len(args) == 0 {
				return false, fmt.Errorf("`Match %s` has no argument", word)
			}
			value = args[0]
		}
		if applies {
			met, err := p.criterion(ctx, name, value)
			if err != nil {
				return false, err
			}
			applies = met != negated
		}
	}
	return applies, nil
}

func (p *parser) criterion(ctx context.Context, name, value string) (bool, error) {
	patterns, hosts := strings.Split(value, ","), strings.Split(strings.ToLower(value), ",")
	switch name {
	case "all":
		return true, nil
	case "final", "canonical":
		return p.final, nil
	case "host":
		return matchList(strings.ToLower(p.hostname()), hosts), nil
	case "originalhost":
		return matchList(strings.ToLower(p.target.Host), hosts), nil
	case "user":
		return matchList(p.found.user(), patterns), nil
	case "localuser":
		return matchList(localUser(), patterns), nil
	case "tagged":
		return matchList(p.found.first("tag"), patterns), nil
	case "exec":
		return p.succeeds(ctx, value)
	}
	return false, fmt.Errorf("cannot evaluate `Match %s` without an ssh that knows it; install a recent OpenSSH client, or remove the line", name)
}

// shellSyntax is what ssh refuses in host and user names, because tokens reach a shell unquoted.
const shellSyntax = "'`\"$\\;&<>|(){} \t\r\n"

func (p *parser) succeeds(ctx context.Context, command string) (bool, error) {
	if name := p.target.User + "@" + p.target.Host; strings.Contains(command, "%") && strings.ContainsAny(name, shellSyntax) {
		return false, fmt.Errorf("did not run `Match exec`: a shell would interpret %q", name)
	}
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	command = p.tokens(p.target, p.found, p.hostname()).Replace(command)
	err := exec.CommandContext(ctx, cmp.Or(os.Getenv("SHELL"), "/bin/sh"), "-c", command).Run()
	var exit *exec.ExitError
	if err == nil || errors.As(err, &exit) && exit.Exited() {
		return err == nil, nil
	}
	return false, fmt.Errorf("the command of `Match exec`: %w", cmp.Or(ctx.Err(), err))
}

var wildcards = strings.NewReplacer(`\*`, ".*", `\?`, ".")

// matchList says that a pattern matches the name, and no negated one does.
func matchList(name string, patterns []string) bool {
	found := false
	for _, pattern := range patterns {
		pattern, negated := strings.CutPrefix(pattern, "!")
		// The only error is a pattern that is not UTF-8, and that matches no name.
		if ok, _ := regexp.MatchString("^"+wildcards.Replace(regexp.QuoteMeta(pattern))+"$", name); ok {
			if negated {
				return false
			}
			found = true
		}
	}
	return found
}
