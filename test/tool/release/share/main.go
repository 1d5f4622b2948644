// Command share writes man pages and completions to a directory laid out like /usr/share.
// The pages are dated by SOURCE_DATE_EPOCH.
//
//	share DIRECTORY RELEASE
package main

import (
	"bytes"
	"compress/gzip"
	"errors"
	"io"
	"log"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/cobra/doc"
	"github.com/spf13/pflag"

	"github.com/ha-install/ha-install/cmd/verb"
)

func main() {
	if len(os.Args) != 3 {
		log.Fatal("usage: share DIRECTORY RELEASE")
	}
	dir, root := os.Args[1], verb.Commands()
	if err := errors.Join(
		write(dir+"/bash-completion/completions/ha-install", func(w io.Writer) error { return root.GenBashCompletionV2(w, true) }),
		write(dir+"/fish/vendor_completions.d/ha-install.fish", func(w io.Writer) error { return root.GenFishCompletion(w, true) }),
		write(dir+"/zsh/site-functions/_ha-install", root.GenZshCompletion),
		writePages(dir+"/man/man1", root, os.Args[2]),
	); err != nil {
		log.Fatal(err)
	}
}

var escapeMarkdown = strings.NewReplacer(`\`, `\\`, "<", `\<`, "*", `\*`, "_", `\_`)

// writePages writes the page of c and of every verb below it.
func writePages(dir string, c *cobra.Command, release string) error {
	// cobra reads help as Markdown, which would join the rows of our tables.
	if c.Long != "" {
		c.Long = "```\n" + c.Long + "\n```"
	}
	c.LocalFlags().VisitAll(func(f *pflag.Flag) { f.Usage = escapeMarkdown.Replace(f.Usage) })
	c.DisableAutoGenTag = true
	err := write(filepath.Join(dir, strings.ReplaceAll(c.CommandPath(), " ", "-")+".1.gz"), func(w io.Writer) error {
		packed := gzip.NewWriter(w)
		return errors.Join(doc.GenMan(c, &doc.GenManHeader{Source: release, Manual: "ha-install"}, packed), packed.Close())
	})
	for _, sub := range c.Commands() {
		if err == nil && sub.IsAvailableCommand() {
			err = writePages(dir, sub, release)
		}
	}
	return err
}

func write(file string, generate func(io.Writer) error) error {
	var content bytes.Buffer
	if err := errors.Join(generate(&content), os.MkdirAll(filepath.Dir(file), 0o755)); err != nil {
		return err
	}
	return os.WriteFile(file, content.Bytes(), 0o644)
}
