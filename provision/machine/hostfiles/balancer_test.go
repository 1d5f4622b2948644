package hostfiles

import (
	"context"
	"io/fs"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/test/helper/clusters"
)

// files is a host with these files, and this machine's package database.
type files map[string]string

func (f files) ReadFile(_ context.Context, path string) ([]byte, error) {
	if content, ok := f[path]; ok {
		return []byte(content), nil
	}
	return nil, fs.ErrNotExist
}

func (files) Query(ctx context.Context, argv ...string) ([]byte, error) {
	return exec.CommandContext(ctx, argv[0], argv[1:]...).Output()
}

func (f files) conflicts(t *testing.T) (text string) {
	t.Helper()
	b, err := ReadBalancer(t.Context(), f)
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range b.Conflicts() {
		text += c.What
	}
	return text
}

func content(t *testing.T, path string) string {
	t.Helper()
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

func TestConflicts(t *testing.T) {
	const cfg, conf, foreign = templates.HAProxyConfigPath, templates.KeepalivedPath, "was not written by ha-install"
	haproxy, keepalived := content(t, "testdata/released-haproxy.cfg"), content(t, "testdata/released-keepalived.conf")
	packaged := content(t, cfg) // test/deps.sh installs the package
	before := func(text, at, more string) string { return strings.Replace(text, at, more+"\n"+at, 1) }
	for _, row := range []struct{ name, path, content, want string }{
		{"the released haproxy.cfg", cfg, haproxy, ""},
		{"the released keepalived.conf", conf, keepalived, ""},
		{"the package's default", cfg, packaged, ""},
		{"only comments", conf, "! nothing\n# yet\n", ""},
		{"ours, tuned", cfg, "# tuned\n" + before(haproxy, "    retries", "timeout tarpit 1s") + "# listen shop\n", ""},
		{"ours, saved on Windows", conf, strings.ReplaceAll(keepalived, "\n", "\r\n"), ""},
		{"the default with a frontend", cfg, packaged + "frontend shop\n", foreign},
		{"somebody's keepalived", conf, "vrrp_instance VI_1 {\n}\n", foreign},
		{"ours with a frontend", cfg, haproxy + "frontend shop\n bind :80\n", "cluster: line 64 (frontend shop)"},
		{"ours with a statistics page", cfg, before(haproxy, "frontend health", "listen stats\n bind :8404"), "(listen stats)"},
		{"ours with a second port", cfg, before(haproxy, "    option clitcpka", "bind :443"), "(bind :443)"},
		{"ours with a list of ports", cfg, strings.Replace(haproxy, "bind :6443", "bind :6443,:443", 1), "(bind :6443,:443)"},
		{
			"ours with an instance", conf,
			keepalived + "vrrp_instance shop{\n virtual_ipaddress {\n 192.0.2.8\n }\n}\n",
			"(vrrp_instance shop)",
		},
		{"ours with a second address", conf, before(keepalived, "    }\n    track_script", "192.0.2.8 dev eth0"), "(192.0.2.8)"},
		{"ours with routes", conf, before(keepalived, "    track_script", "virtual_routes {\n}"), "(virtual_routes)"},
		{"ours with other files", conf, keepalived + "include conf.d/*\n", "(include conf.d/*)"},
	} {
		if got := (files{row.path: row.content}).conflicts(t); !strings.HasSuffix(got, row.want) || row.want == "" && got != "" {
			t.Errorf("%s: conflicts %q, want %q", row.name, got, row.want)
		}
	}
}

func TestWhatWeWriteIsOurs(t *testing.T) {
	c := clusters.Prod()
	rendered, err := templates.BalancerFiles(c, c.Balancers()[0], templates.Balancer{Interface: "eth0", CAPEM: []byte("ca"), Ahead: true})
	if err != nil {
		t.Fatal(err)
	}
	h := files{}
	for _, f := range rendered {
		h[f.Path] = string(f.Content)
	}
	if got := h.conflicts(t); got != "" {
		t.Error(got)
	}
}
