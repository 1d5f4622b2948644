package cli

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/ha-install/ha-install/cmd/cli/exitcode"
	"github.com/ha-install/ha-install/inventory/redact"
	"github.com/ha-install/ha-install/inventory/usertext"
	"github.com/ha-install/ha-install/provision/remote/sshconn"
)

// ReadLine reads one line, unless ctx ends first.
func ReadLine(ctx context.Context, in io.Reader) (string, error) {
	return usertext.Cancelable(ctx, func() (string, error) {
		line, err := bufio.NewReader(in).ReadString('\n')
		if err != nil {
			return "", exitcode.ErrDeclined
		}
		return strings.TrimSpace(line), nil
	})
}

// ReadName reads a typed confirmation. flag is its non-interactive alternative.
func ReadName(c *cobra.Command, flag string) (string, error) {
	line, err := ReadLine(c.Context(), c.InOrStdin())
	if errors.Is(err, exitcode.ErrDeclined) {
		fmt.Fprintln(c.ErrOrStderr())
		return "", &exitcode.UsageError{Err: errors.New("no name was typed; without a terminal use " + flag)}
	}
	return line, err
}

// ConfirmName checks that given is the cluster's name, and prompts if given is empty.
func ConfirmName(c *cobra.Command, name, given, what string) error {
	if given == "" {
		fmt.Fprintf(c.ErrOrStderr(), "This %s. Type the cluster's name (%s) to continue: ", what, name)
		var err error
		if given, err = ReadName(c, "--confirm NAME"); err != nil {
			return err
		}
	}
	if given != name {
		return &exitcode.UsageError{Err: fmt.Errorf("%q is not the name of the cluster, %q; nothing was changed", given, name)}
	}
	return nil
}

// OnTerminal reports whether a prompt is possible. Prompts use standard error, so
// standard output may be redirected.
func OnTerminal(c *cobra.Command) bool {
	return IsTerminal(c.InOrStdin()) && IsTerminal(c.ErrOrStderr())
}

// IsTerminal reports whether stream is a file that is a terminal.
func IsTerminal(stream any) bool {
	if out, writes := stream.(io.Writer); writes {
		stream = redact.Unwrap(out)
	}
	f, ok := stream.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}

// SudoPasswordFlag adds -K to root and all its verbs. Call the result before a verb runs.
func SudoPasswordFlag(root *cobra.Command) (ask func(*cobra.Command) error) {
	wanted := root.PersistentFlags().BoolP("ask-sudo-password", "K", false, "ask once for the password that sudo wants on the hosts")
	return func(c *cobra.Command) error {
		if !*wanted {
			return nil
		}
		if !OnTerminal(c) {
			return &exitcode.UsageError{Err: errors.New("-K needs a terminal; set ssh.sudoPasswordFile or " + sshconn.EnvSudoPassword + " instead")}
		}
		typed, err := readPassword(c, "sudo password: ")
		c.SetContext(sshconn.WithSudoPassword(c.Context(), typed))
		return err
	}
}

// readPassword reads from the terminal without an echo, which an interrupt must not leave off.
func readPassword(c *cobra.Command, prompt string) (string, error) {
	fd := int(c.InOrStdin().(*os.File).Fd())
	before, err := term.GetState(fd)
	if err != nil {
		return "", err
	}
	fmt.Fprint(c.ErrOrStderr(), prompt)
	typed, err := usertext.Cancelable(c.Context(), func() ([]byte, error) { return term.ReadPassword(fd) })
	fmt.Fprintln(c.ErrOrStderr())
	return string(typed), errors.Join(err, term.Restore(fd, before))
}
