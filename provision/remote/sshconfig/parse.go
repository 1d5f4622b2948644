package sshconfig

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// parser follows OpenSSH's readconf.c. The Go libraries for this format lack most of
// Match, and the final pass.
type parser struct {
	Source
	target    Target
	found     options
	host      string // what Host lines are compared with
	final     bool   // this is the second pass
	wantFinal bool
}

const maxIncludes = 16 // READCONF_MAX_DEPTH

// parse reads the files as ssh does: once for the name that was given, and once more
// for the real host name if a `Match final` asks for that.
func (s Source) parse(ctx context.Context, t Target) (options, error) {
	p := &parser{Source: s, target: t, found: options{}, host: t.Host}
	if t.User != "" {
		p.found["user"] = []string{t.User}
	}
	if t.Port != 0 {
		p.found["port"] = []string{strconv.Itoa(t.Port)}
	}
	err := p.pass(ctx)
	if p.host = p.hostname(); !strings.Contains(p.host, "%") { // an IPv6 zone keeps its case
		p.host = strings.ToLower(p.host)
	}
	p.found["hostname"], p.final = []string{p.host}, true
	if err == nil && (p.wantFinal || p.found.yes("canonicalizehostname")) {
		err = p.pass(ctx)
	}
	return p.found, err
}

func (p *parser) pass(ctx context.Context) error {
	return errors.Join(
		p.file(ctx, p.UserFile, scope{dir: filepath.Join(p.Home, ".ssh"), active: true}),
		p.file(ctx, p.SystemFile, scope{dir: filepath.Dir(p.SystemFile), active: true}))
}

// hostname is the real host name, as far as it is known.
func (p *parser) hostname() string {
	if p.final {
		return p.host
	}
	return strings.NewReplacer("%%", "%", "%h", p.host).Replace(cmp.Or(p.found.first("hostname"), "%h"))
}

// scope is the state within one file.
type scope struct {
	dir    string // where a relative Include starts
	depth  int
	active bool // the current block applies
	never  bool // the file was included from a block that does not apply
}

func (p *parser) file(ctx context.Context, name string, in scope) error {
	text, err := ReadText(name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	var all []error
	for i, line := range strings.Split(string(text), "\n") {
		err := p.line(ctx, strings.TrimSpace(line), &in)
		if errors.Is(err, errIncludeLoop) && in.depth > 0 {
			return errIncludeLoop
		}
		if err != nil {
			all = append(all, fmt.Errorf("%s:%d: %w", name, i+1, err))
		}
	}
	return errors.Join(all...)
}

// used are the keywords that matter here; the others are not checked.
var used = strings.Fields(`host match include tag canonicalizehostname hostname port user hostkeyalias connecttimeout
	identityfile certificatefile identitiesonly identityagent userknownhostsfile globalknownhostsfile proxyjump proxycommand`)

func (p *parser) line(ctx context.Context, line string, in *scope) error {
	end := strings.IndexAny(line+" ", " \t=")
	key := strings.ToLower(line[:end])
	if !slices.Contains(used, key) {
		return nil
	}
	args, err := words(strings.TrimPrefix(strings.TrimSpace(line[end:]), "="))
	switch {
	case err != nil:
	case key == "host":
		in.active = !in.never && matchList(p.host, args)
	case key == "match":
		in.active, err = p.match(ctx, args, !in.never)
	case key == "include":
		err = p.include(ctx, args, *in)
	case in.active && len(args) > 0:
		err = p.set(key, args)
	}
	return err
}

// set keeps the first value of a keyword; keys and certificates add up.
func (p *parser) set(key string, args []string) error {
	switch {
	case key == "identityfile", key == "certificatefile":
		if !slices.Contains(p.found[key], args[0]) {
			p.found[key] = append(p.found[key], args[0])
		}
	case p.found[key] != nil:
	case key == "proxyjump" && p.found["proxycommand"] != nil, key == "proxycommand" && p.found["proxyjump"] != nil:
	case key == "port":
		port, err := net.LookupPort("tcp", args[0])
		if err != nil || port == 0 {
			return fmt.Errorf("invalid Port %q: expected a number from 1 to 65535", args[0])
		}
		p.found[key] = []string{strconv.Itoa(port)}
	default:
		p.found[key] = args
	}
	return nil
}

var errIncludeLoop = errors.New("too many levels of Include: a file may include itself")

func (p *parser) include(ctx context.Context, patterns []string, in scope) error {
	if in.depth++; in.depth > maxIncludes {
		return errIncludeLoop
	}
	in.never = !in.active
	for _, pattern := range patterns {
		if pattern = p.expand(pattern, p.tokens(p.target, p.found, p.hostname())); !filepath.IsAbs(pattern) {
			pattern = filepath.Join(in.dir, pattern)
		}
		names, err := filepath.Glob(pattern)
		if err != nil {
			return fmt.Errorf("invalid Include %q: %w", pattern, err)
		}
		for _, name := range names {
			if hidden(name) && !hidden(pattern) { // as glob(3): an editor's swap file is no configuration
				continue
			}
			if err := p.file(ctx, name, in); err != nil {
				return err
			}
		}
	}
	return nil
}

func hidden(name string) bool { return strings.HasPrefix(filepath.Base(name), ".") }

// words splits arguments as OpenSSH's argv_split does, up to a comment.
func words(text string) ([]string, error) {
	var out []string
	for {
		if text = strings.TrimLeft(text, " \t"); text == "" || text[0] == '#' {
			return out, nil
		}
		var word []byte
		var quote byte
		for ; text != "" && (quote != 0 || text[0] != ' ' && text[0] != '\t'); text = text[1:] {
			switch c := text[0]; {
			case c == '\\' && len(text) > 1 && (strings.IndexByte(`'"\`, text[1]) >= 0 || quote == 0 && text[1] == ' '):
				text = text[1:]
				word = append(word, text[0])
			case quote == 0 && (c == '"' || c == '\''):
				quote = c
			case c == quote:
				quote = 0
			default:
				word = append(word, c)
			}
		}
		if quote != 0 {
			return nil, errors.New("a quote is not closed")
		}
		out = append(out, string(word))
	}
}
