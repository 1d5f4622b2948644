package verb

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"runtime"
	"runtime/debug"

	"github.com/spf13/cobra"

	"github.com/ha-install/ha-install/cmd/cli"
	"github.com/ha-install/ha-install/cmd/cli/exitcode"
	"github.com/ha-install/ha-install/cmd/cli/format"
)

// Version is this program's release. The linker sets it, or else Go's build information does.
var Version string

// commit is set by the linker, or empty.
var commit string

// thisBuild describes the running program.
var thisBuild buildVersions

func init() {
	info, _ := debug.ReadBuildInfo()
	thisBuild = describeBuild(Version, commit, cmp.Or(info, &debug.BuildInfo{}))
	Version = thisBuild.Release
}

// buildVersions is the output of version. What the build did not record is empty.
type buildVersions struct {
	Schema   int    `json:"schema"`
	Release  string `json:"release"`
	Commit   string `json:"commit"`
	Go       string `json:"go"`
	Platform string `json:"platform"`
	Kubeadm  string `json:"kubeadm"`
	ClientGo string `json:"clientGo"`
	Etcd     string `json:"etcd"`
}

// pseudoVersion matches Go's name for a commit that has no tag.
var pseudoVersion = regexp.MustCompile(`[-.]\d{14}-([0-9a-f]{12})$`)

// describeBuild prefers the linker's release and revision to those in info.
func describeBuild(release, revision string, info *debug.BuildInfo) buildVersions {
	if info.Main.Version != "(devel)" {
		release = cmp.Or(release, info.Main.Version)
	}
	for _, s := range info.Settings {
		if s.Key == "vcs.revision" {
			revision = cmp.Or(revision, s.Value)
		}
	}
	if match := pseudoVersion.FindStringSubmatch(info.Main.Version); match != nil {
		revision = cmp.Or(revision, match[1])
	}
	modules := map[string]string{}
	for _, m := range info.Deps {
		modules[m.Path] = cmp.Or(m.Replace, m).Version
	}
	return buildVersions{
		Schema: 1, Release: cmp.Or(release, "development"), Commit: revision,
		Go: info.GoVersion, Platform: runtime.GOOS + "/" + runtime.GOARCH,
		Kubeadm: modules["k8s.io/kubernetes"], ClientGo: modules["k8s.io/client-go"], Etcd: modules["go.etcd.io/etcd/client/v3"],
	}
}

// text has a third word only in its first line, where scripts look for the release.
func (b buildVersions) text() string {
	text := fmt.Sprintf("ha-install version %s\n", b.Release)
	for _, row := range [][2]string{
		{"commit", b.Commit}, {"go", b.Go}, {"platform", b.Platform},
		{"kubeadm", b.Kubeadm}, {"client-go", b.ClientGo}, {"etcd", b.Etcd},
	} {
		text += fmt.Sprintf("%s: %s\n", row[0], cmp.Or(row[1], "unknown"))
	}
	return text
}

func newVersion() *cobra.Command {
	var output string
	c := &cobra.Command{
		Use:   "version",
		Short: "Print the version of ha-install itself",
		Long: `version prints this program's release and commit, and the versions of Go and of the
kubeadm, client-go and etcd libraries in it. These are not the cluster's versions.`,
		Args: func(c *cobra.Command, args []string) error {
			if len(args) > 0 {
				return &exitcode.UsageError{Err: errors.New("version takes no argument; `ha-install versions INVENTORY` shows what is on the hosts")}
			}
			return nil
		},
		RunE: func(c *cobra.Command, _ []string) error {
			if output == "json" {
				return format.WriteJSON(c.OutOrStdout(), thisBuild)
			}
			_, err := fmt.Fprint(c.OutOrStdout(), thisBuild.text())
			return err
		},
	}
	cli.OutputFlag(c, &output, "text", "json")
	return c
}
