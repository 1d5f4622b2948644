package declared

import (
	"errors"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/provision/machine/hostfiles"
	"github.com/ha-install/ha-install/provision/software/distribution"
	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/test/helper/clusters"
)

func hostWith(osRelease string, kubelet map[string]any) Host {
	c := clusters.Prod()
	ih := c.Workers()[0]
	ih.KubeletConfiguration = kubelet
	return Host{Host: ih, Cluster: c, Release: distribution.Identify([]byte(osRelease))}
}

const ubuntu = "ID=ubuntu\nVERSION_ID=24.04"

func TestLogindGetsAFileOnlyForALongPeriod(t *testing.T) {
	byPriority := []any{map[string]any{"shutdownGracePeriodSeconds": 20}, map[string]any{"shutdownGracePeriodSeconds": 20.0}}
	for _, row := range []struct {
		os      string
		kubelet map[string]any
		want    bool
	}{
		{ubuntu, nil, false},
		{ubuntu, map[string]any{"shutdownGracePeriod": "30s"}, false},
		{ubuntu, map[string]any{"shutdownGracePeriod": "2m"}, true},
		{"ID=debian", map[string]any{"shutdownGracePeriodByPodPriority": byPriority}, true},
		{"ID=rocky", map[string]any{"shutdownGracePeriod": "2m"}, false},
	} {
		h := hostWith(row.os, row.kubelet)
		files, err := h.NodeFiles(NodeInputs{})
		if has := slices.ContainsFunc(files, func(f templates.File) bool { return f.Path == logindDelay }); err != nil || has != row.want {
			t.Errorf("%q with %v has the file: %t, %v", row.os, row.kubelet, has, err)
		}
	}
}

// needrestart evaluates its files as Perl, and restarts a unit unless a pattern gives it 0.
func TestNeedrestartSparesOurUnits(t *testing.T) {
	const judge = `my %nrconf = (override_rc => {qr(^dbus) => 0}); eval shift; die $@ if $@;
		for my $unit (@ARGV) { print "$unit " unless grep { $unit =~ $_ && !$nrconf{override_rc}{$_} } keys %{$nrconf{override_rc}} }`
	h := hostWith(ubuntu, nil)
	node, err := h.NodeFiles(NodeInputs{})
	h.Host = h.Cluster.Balancers()[0]
	balancer, failed := h.BalancerFiles(templates.Balancer{CAPEM: []byte(unknown), Interface: unknown})
	if err = errors.Join(err, failed); err != nil {
		t.Fatal(err)
	}
	var config []byte
	for _, f := range append(balancer, hostfiles.FromTemplates(node)...) {
		if strings.HasPrefix(f.Path, "/etc/needrestart/conf.d/") {
			config = append(config, f.Content...)
		}
	}
	out, err := exec.CommandContext(t.Context(), "perl", "-Mstrict", "-e", judge, "--", string(config), "haproxy.service", "keepalived.service", "containerd.service",
		"ha-install-join-1.service", templates.BackupService, templates.RenewalService, "dbus.service", "ssh.service", "haproxy-exporter.service").CombinedOutput()
	if err != nil || string(out) != "ssh.service haproxy-exporter.service " {
		t.Errorf("it would restart %s: %v", out, err)
	}
}
