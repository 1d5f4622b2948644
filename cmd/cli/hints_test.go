package cli

import (
	"io"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/ha-install/ha-install/inventory/redact"
)

func TestHintsGetTheInventorysPath(t *testing.T) {
	for _, row := range []struct{ path, text, want string }{
		{"prod.yaml", "run ha-install apply INVENTORY", "run ha-install apply prod.yaml"},
		{"my $1.yaml", "`ha-install replace --with NEWHOST INVENTORY cp-1`", "`ha-install replace --with NEWHOST 'my $1.yaml' cp-1`"},
		{"-a", "ha-install reset INVENTORY, then ha-install apply INVENTORY.", "ha-install reset ./-a, then ha-install apply ./-a."},
		{`a"b`, `{"run":"ha-install apply INVENTORY\nthen"}`, `{"run":"ha-install apply 'a\"b'\nthen"}`},
		{"a", "ha-install migrate addresses --from OLD_INVENTORY INVENTORY", "ha-install migrate addresses --from OLD_INVENTORY a"},
		{"a", "ha-install restore a --from 'b, INVENTORY c'", "ha-install restore a --from 'b, INVENTORY c'"},
		{"INVENTORY.yaml", "ha-install apply INVENTORY.yaml", "ha-install apply INVENTORY.yaml"},
		{"a", "a ConfigMap says INVENTORY", "a ConfigMap says INVENTORY"},
		{"-", "ha-install apply INVENTORY", "ha-install apply INVENTORY"},
	} {
		var out strings.Builder
		c := &cobra.Command{}
		c.SetOut(NewHintWriter(redact.NewWriter(&out)))
		nameInHints(c, row.path)
		if _, err := io.WriteString(c.OutOrStdout(), row.text+"\n"); err != nil || out.String() != row.want+"\n" {
			t.Errorf("got %q, %v; want %q", out.String(), err, row.want)
		}
		if redact.Unwrap(c.OutOrStdout()) != io.Writer(&out) {
			t.Error("a terminal below the filters would not be found")
		}
	}
}

func TestTheRecordOfARunHasItsFlags(t *testing.T) {
	c := &cobra.Command{Use: "restore"}
	c.Flags().StringSlice("lost", nil, "")
	c.Flags().StringArray("url", nil, "")
	c.Flags().String("at", "", "")
	c.Flags().Bool("again", false, "")
	c.Flags().Bool("verbose", false, "")
	given := []string{"--lost=cp-2", "--lost=cp-3", "--at=10m ago", "--again", "--verbose", "--url=https://me:hush@example.com/a?b=hush"}
	if err := c.ParseFlags(given); err != nil {
		t.Fatal(err)
	}
	const want = "restore prod.yaml --again --at '10m ago' --lost cp-2,cp-3 --url https://example.com/a"
	if got := commandLine(c, []string{"prod.yaml"}); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}
