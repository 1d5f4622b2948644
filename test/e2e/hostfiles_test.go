//go:build e2e

package e2e

import (
	"regexp"
	"strings"
	"testing"
	"time"
)

// otherPeoplesFiles runs apply on hosts with foreign HAProxy and keepalived configuration and
// manual edits, then follows the printed advice.
func otherPeoplesFiles(t *testing.T) {
	path := writeInventory(t, nil, nil)
	awaitFaultless(t, path, time.Minute)
	standby := "lb-1"
	if vipHolder(t, path) == standby {
		standby = "lb-2"
	}
	other := writeInventory(t, nil, func(d document) { d["metadata"] = map[string]any{"name": "other"} })
	if r := ha(t, "preflight", other); r.code != 4 || !strings.Contains(r.stdout, "a running cluster lives here") || strings.Contains(r.stdout, "kubeadm reset") {
		t.Errorf("preflight of another cluster on these hosts: exit %d\n%s", r.code, r.tail())
	}

	const shop = `bash -c 'exec 3<>/dev/tcp/127.0.0.1/80 && printf "GET / HTTP/1.0\r\n\r\n" >&3 && grep -q shop <&3'`
	shell(t, standby, `printf 'frontend shop\n mode http\n bind :80\n http-request return status 200 content-type text/plain string shop\n' >>/etc/haproxy/haproxy.cfg &&
		systemctl restart haproxy && sed -i 1d /etc/keepalived/keepalived.conf`)
	shell(t, "w-1", `echo '# mine' >>/etc/crictl.yaml && mkdir -p /etc/keepalived && echo 'vrrp_instance ingress {}' >/etc/keepalived/keepalived.conf`)
	t.Cleanup(func() {
		shell(t, "w-1", "rm -rf /etc/keepalived")
		shell(t, standby, "rm -f /etc/keepalived/keepalived.conf.old")
	})
	before := onEach(t, []string{standby}, clusterFootprint)
	r := ha(t, "apply", path)
	r.want(t, 4, "(frontend shop)", "keepalived.conf was not written by ha-install")
	wantSame(t, "a refused apply", before, onEach(t, []string{standby}, clusterFootprint))
	shell(t, standby, shop)

	printed := regexp.MustCompile(`mv --backup.*\.old`).FindString(r.stderr)
	shell(t, standby, printed+` && sed -i '/^frontend shop/,$c# the shop has moved' /etc/haproxy/haproxy.cfg`)
	ha(t, "apply", path).want(t, 0)
	shell(t, standby, `grep -q 'has moved' /var/lib/ha-install/kept/etc/haproxy/haproxy.cfg.*`)
	shell(t, "w-1", `grep -q mine /var/lib/ha-install/kept/etc/crictl.yaml.* && grep -q ingress /etc/keepalived/keepalived.conf`)
	awaitFaultless(t, path, time.Minute)
}
