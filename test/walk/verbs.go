package walk

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/spf13/pflag"
	"sigs.k8s.io/yaml"

	"github.com/ha-install/ha-install/cmd/cli"
	"github.com/ha-install/ha-install/cmd/cli/exitcode"
	cmd "github.com/ha-install/ha-install/cmd/verb"
	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

// command is a line such as status prints it, with the word INVENTORY.
type command struct {
	args        []string // after the program's name
	verb        string
	hosts, with []string
	from, at    string
	dead        bool
	unset       []string // the verb's flags that the line does not give
}

// parsed has the commands by their lines. cobra never frees the flags of a tree, and a run has some ten thousand lines.
var parsed sync.Map

// parse fails for a line that the program would reject by its verb, its flags or the number of its arguments.
func parse(line string) (command, error) {
	if c, known := parsed.Load(line); known {
		return c.(command), nil
	}
	c, err := parseAnew(line)
	if err == nil {
		parsed.Store(line, c)
	}
	return c, err
}

func parseAnew(line string) (c command, err error) {
	c.args = words(strings.TrimPrefix(line, "ha-install "))
	verb, rest, err := cmd.Commands().Find(c.args)
	if err == nil {
		err = verb.ParseFlags(rest)
	}
	if err == nil {
		err = errors.Join(verb.ValidateArgs(verb.Flags().Args()), verb.ValidateFlagGroups())
	}
	if err != nil {
		return c, fmt.Errorf("%s is no command: %w", line, err)
	}
	flags := verb.Flags()
	if flags.Arg(0) != "INVENTORY" {
		return c, fmt.Errorf("%q names no inventory", line)
	}
	c.verb, c.hosts = strings.TrimPrefix(verb.CommandPath(), "ha-install "), flags.Args()[1:]
	flags.VisitAll(func(f *pflag.Flag) {
		if !f.Changed {
			c.unset = append(c.unset, f.Name)
		}
	})
	c.with, _ = flags.GetStringSlice("with") // each is zero if the verb lacks the flag
	c.from, _ = flags.GetString("from")
	if at := flags.Lookup("at"); at != nil {
		c.at = at.Value.String()
	}
	c.dead, _ = flags.GetBool("dead")
	return c, nil
}

var (
	shellWord = regexp.MustCompile(`(?:'[^']*'|\\.|[^\s'\\])+`)
	quoted    = regexp.MustCompile(`'([^']*)'|\\(.)`)
)

// words splits a line as a shell does that knows only single quotes and the backslash.
func words(line string) (all []string) {
	for _, word := range shellWord.FindAllString(line, -1) {
		all = append(all, quoted.ReplaceAllString(word, "$1$2"))
	}
	return all
}

// lacks reports whether the verb has a flag that the line does not give.
func (c command) lacks(flag string) bool { return slices.Contains(c.unset, flag) }

// stopsEtcd reports whether the verb takes quorum and the endpoint away on purpose.
func (c command) stopsEtcd() bool {
	return c.verb == "restore" || c.verb == "recover" || c.verb == "reset" || c.verb == "shutdown"
}

// changesKeys reports whether the verb may give a master a CA or a key that no other has. A restore adds
// the retired keys that its backup needs.
func (c command) changesKeys() bool {
	return strings.HasPrefix(c.verb, "certs rotate-") || c.verb == "restore"
}

// scripts are the files for reboot --script.
var scripts = map[string]string{"good.sh": "#!/bin/sh\n", "bad.sh": "#!/bin/sh\nexit 1\n"}

// arguments gives the operator's files their paths, and asks for events as JSON.
func (o *Operator) arguments(c command, file *inventory.Cluster) ([]string, error) {
	path, err := o.save(file)
	args := slices.Clone(c.args)
	for i, word := range args {
		switch {
		case word == "INVENTORY":
			args[i] = path
		case word == "next": // the tests' second CA set, which is quicker than generating one
			args[i] = filepath.Join(o.sites.dirs[1], "pki")
		case scripts[word] != "":
			args[i] = filepath.Join(o.sites.dirs[0], word)
		}
	}
	if c.lacks("progress") && c.lacks("output") {
		args = append(args, "--output", "json")
	}
	if c.lacks("backup-directory") && !slices.Contains(args, "--no-backup") {
		args = append(args, "--backup-directory", scenario.BackupsIn(o.World).Directory)
	}
	if c.lacks("even-if-adopted") && file.IsAdopted() {
		args = append(args, "--even-if-adopted")
	}
	if c.lacks("reason") {
		args = append(args, "--reason", "firmware")
	}
	return args, err
}

// save writes an inventory beside the bundles that all walks share.
func (o *Operator) save(file *inventory.Cluster) (string, error) {
	text, err := yaml.Marshal(file)
	if err != nil {
		return "", err
	}
	path := filepath.Join(o.sites.dirs[0], fmt.Sprint(o.number, "-", o.nameOf(file)))
	return path, os.WriteFile(path, text, 0o600)
}

// invoke runs the program's own command line on the simulated hosts. It leaves out only the printing of the
// error, so that callers can look into that.
func (o *Operator) invoke(ctx context.Context, args []string, event func(phase.Event)) error {
	term := &terminal{event: event}
	root := cmd.Commands()
	root.SetArgs(args)
	root.SetIn(term)
	root.SetOut(writerFunc(term.stdout))
	root.SetErr(writerFunc(term.stderr))
	err := root.ExecuteContext(backup.WithKeychain(cli.WithDial(ctx, o.World.Dial), backup.KeychainIn(o.Identities)))
	o.Said, o.ExitCode = term.text(), exitcode.OK
	if err != nil {
		o.ExitCode = exitcode.OfRun(ctx, err)
	}
	return err
}

type writerFunc func([]byte) (int, error)

func (f writerFunc) Write(p []byte) (int, error) { return f(p) }

// terminal shows notices and all plain text, passes events on, and types the name that a prompt asks for.
type terminal struct {
	event func(phase.Event)

	mu    sync.Mutex
	shown bytes.Buffer
}

func (t *terminal) stdout(p []byte) (int, error) {
	var e struct{ Kind, Phase, Host, Message string }
	if json.Unmarshal(p, &e) != nil || e.Kind == "" { // an event comes in one piece
		return t.stderr(p)
	}
	event := phase.Event{Kind: phase.EventKind(e.Kind), Phase: e.Phase, Host: e.Host, Message: e.Message}
	t.event(event)
	if event.Kind == phase.Notice {
		_, _ = t.stderr([]byte(e.Message + "\n")) // a buffer does not fail
	}
	return len(p), nil
}

func (t *terminal) stderr(p []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.shown.Write(p)
}

func (t *terminal) text() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.shown.String()
}

var prompt = regexp.MustCompile(`\((\S+)\) to continue: $`)

func (t *terminal) Read(p []byte) (int, error) {
	asked := prompt.FindStringSubmatch(t.text())
	if asked == nil {
		return 0, io.EOF
	}
	_, _ = t.stderr([]byte("\n")) // a buffer does not fail
	return copy(p, asked[1]+"\n"), nil
}
