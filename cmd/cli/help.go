package cli

import (
	"cmp"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// manualPage has the page of cmd/docs that explains each verb. A verb without one has its parent's.
var manualPage = map[string]string{
	"":                                 "README.md",
	"adopt":                            "adopt.md",
	"apply":                            "install.md",
	"audit":                            "security.md#the-cis-benchmark",
	"backup":                           "backup.md",
	"backup objects":                   "recovery.md#something-was-deleted",
	"bundle":                           "offline.md",
	"certs":                            "certificates.md",
	"certs renew":                      "certificates.md#renewing-certificates",
	"certs rotate-ca":                  "certificates.md#new-cas",
	"certs rotate-encryption-key":      "keys.md#the-key-for-secrets",
	"certs rotate-service-account-key": "keys.md#the-key-for-service-accounts",
	"completion":                       "releases.md",
	"debug":                            "status.md",
	"drill":                            "drill.md",
	"etcd":                             "etcd.md",
	"etcd alarms disarm":               "etcd.md#the-database-is-full",
	"etcd defragment":                  "etcd.md#defragmenting",
	"explain":                          "reference-inventory.md",
	"history":                          "runs.md",
	"init":                             "inventory.md",
	"inventory":                        "unfinished.md#the-cluster-knows-its-inventory",
	"kubeconfig":                       "authentication.md",
	"maintenance":                      "maintenance.md",
	"maintenance begin":                "maintenance.md#take-a-host-out-of-service",
	"maintenance end":                  "maintenance.md#return-it-to-service",
	"migrate":                          "README.md#maintain",
	"migrate addresses":                "addresses.md",
	"migrate endpoint":                 "endpoint.md",
	"migrate network":                  "cilium.md#from-flannel-to-cilium",
	"plan":                             "runs.md",
	"preflight":                        "requirements.md",
	"reboot":                           "maintenance.md#reboots-and-system-updates",
	"recover":                          "recovery.md#quorum-is-lost",
	"remove":                           "install.md#removing-hosts",
	"replace":                          "recovery.md#a-master-is-lost",
	"reset":                            "install.md",
	"restore":                          "recovery.md#back-to-a-backup",
	"restore objects":                  "recovery.md#something-was-deleted",
	"schema":                           "inventory.md",
	"shutdown":                         "maintenance.md#shut-the-cluster-down",
	"software":                         "software.md",
	"start":                            "maintenance.md#start-it-again",
	"status":                           "status.md",
	"upgrade":                          "upgrade.md",
	"validate":                         "inventory.md#what-validate-tells-you",
	"version":                          "releases.md",
	"versions":                         "software.md#versions",
}

// ManualPage returns the page of cmd/docs that explains a verb.
func ManualPage(c *cobra.Command) string {
	if page, has := manualPage[VerbName(c)]; has {
		return page
	}
	return ManualPage(c.Parent())
}

// ShowHelp puts what to type first, and the description after it.
func ShowHelp(c *cobra.Command, _ []string) {
	w := c.OutOrStdout()
	c.LocalFlags().VisitAll(PlainSwitch)
	c.InheritedFlags().VisitAll(PlainSwitch)
	if c.IsAdditionalHelpTopicCommand() {
		fmt.Fprintln(w, c.Long)
		return
	}
	section(w, "Usage:", usageOf(c))
	section(w, "Examples:", c.Example)
	fmt.Fprintf(w, "%s\n\n", strings.TrimSpace(cmp.Or(c.Long, c.Short+".")))
	for _, task := range c.Groups() {
		section(w, task.Title, listVerbs(c, func(sub *cobra.Command) bool { return sub.IsAvailableCommand() && sub.GroupID == task.ID }))
	}
	others := map[bool]string{false: "Commands:", true: "Others:"}[len(c.Groups()) > 0]
	section(w, others, listVerbs(c, func(sub *cobra.Command) bool { return sub.IsAvailableCommand() && sub.GroupID == "" }))
	section(w, `Topics of "ha-install help":`, listVerbs(c, (*cobra.Command).IsAdditionalHelpTopicCommand))
	section(w, "Flags:", c.LocalFlags().FlagUsages())
	section(w, "Flags of every verb:", c.InheritedFlags().FlagUsages())
	fmt.Fprintf(w, "Manual: cmd/docs/%s\n", ManualPage(c))
}

func section(w io.Writer, title, text string) {
	if text != "" {
		fmt.Fprintf(w, "%s\n%s\n\n", title, strings.TrimRight(text, "\n"))
	}
}

func usageOf(c *cobra.Command) string {
	var lines []string
	if c.Use != c.Name() || !c.HasAvailableSubCommands() {
		lines = append(lines, c.UseLine())
	}
	if c.HasAvailableSubCommands() {
		lines = append(lines, c.CommandPath()+" COMMAND")
	}
	if InventoryPlace(c) >= 0 {
		lines = append(lines, "Without INVENTORY, it takes "+DefaultInventory+" from the working directory.")
	}
	return "  " + strings.Join(lines, "\n  ")
}

func listVerbs(parent *cobra.Command, wanted func(*cobra.Command) bool) string {
	var list strings.Builder
	for _, sub := range parent.Commands() {
		if wanted(sub) && sub.Name() != "help" {
			fmt.Fprintf(&list, "  %-*s %s\n", sub.NamePadding(), sub.Name(), sub.Short)
		}
	}
	return list.String()
}

// PlainSwitch keeps "[=true|false]" out of a flag's help, by hiding the value's IsBoolFlag.
func PlainSwitch(f *pflag.Flag) {
	if f.Value.Type() == "bool" {
		f.Value = struct{ pflag.Value }{f.Value}
	}
}
