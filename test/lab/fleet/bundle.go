// Package fleet turns the lab's light hosts into workers that run no containers. Their
// programs are small scripts, and this process plays their kubelets and pods.
package fleet

import (
	"context"
	"fmt"
	"io"
	"path"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/software/bundle"
)

// kubeletSize is enough to fill the buffers of an upload, which decide how much memory it takes.
const kubeletSize = 4 << 20

// programs are the stand-ins, by name. An image archive is the line that ctr lists for it.
func programs() map[string]string {
	return map[string]string{
		"kubelet":    "exec sleep infinity\n" + strings.Repeat("#", kubeletSize),
		"containerd": `[ $# != 0 ] || { systemd-notify --ready; exec sleep infinity; }`,
		"ctr":        `case $4 in import) exec cat >>/var/lib/images ;; ls) [ ! -e /var/lib/images ] || exec cat /var/lib/images ;; *) exit 1 ;; esac`,
		"kubeadm": `set -e
[ "$1" = join ]
mkdir -p ` + kubehost.PKIDir + ` /var/lib/kubelet
sed -n 's/.*certificate-authority-data: //p' ` + kubehost.DiscoveryFile + ` | base64 -d >` + kubehost.PKIDir + `/ca.crt
echo 'kind: KubeletConfiguration' >` + kubehost.KubeletConfig + `
echo 'KUBELET_KUBEADM_ARGS=""' >/var/lib/kubelet/kubeadm-flags.env
` + podNetwork + `
systemctl start kubelet
cp ` + kubehost.DiscoveryFile + " " + kubehost.KubeletConf,
	}
}

// podNetwork leaves what flannel, kube-proxy and the policies' agent would, so that status has as much to read as on a real node.
const podNetwork = `mkdir -p /run/flannel /opt/cni/bin
echo FLANNEL_MTU=1450 >/run/flannel/subnet.env
ip link add flannel.1 up type bridge
ip rule add pref 100 table 100 # with any rule, the local route of servePods goes before longer ones
seq 0 255 | sed 's|.*|route add 10.244.&.0/24 dev flannel.1|' | ip -batch -
for p in flannel bridge host-local portmap loopback; do ln -s /bin/true /opt/cni/bin/$p; done
for p in runc containerd-shim-runc-v2; do ln -s /bin/true /usr/local/bin/$p; done
cat >/usr/local/sbin/iptables <<'RULES'
#!/bin/sh
case $* in
*PREROUTING) echo -A PREROUTING -j KUBE-SERVICES ;;
*POSTROUTING) echo -A POSTROUTING -j FLANNEL-POSTRTG ;;
*FORWARD) echo -A FORWARD -j KUBE-ROUTER-FORWARD ;;
esac
RULES
chmod +x /usr/local/sbin/iptables`

// WriteBundle writes a bundle of stand-ins. It names the images of the real bundle, so the lab's
// own nodes lack nothing.
func WriteBundle(ctx context.Context, file, real string) error {
	return WritePaddedBundle(ctx, file, real, 0)
}

// WritePaddedBundle is WriteBundle with a kubelet that is padding bytes larger.
func WritePaddedBundle(ctx context.Context, file, real string, padding int) error {
	b, err := bundle.Open(real)
	if err != nil {
		return err
	}
	defer b.Close()
	var sources []bundle.Source
	add := func(item bundle.Item, content string) {
		item.SHA256, item.Size, item.Origin = "", 0, bundle.Origin{}
		sources = append(sources, bundle.Source{Item: item, Open: func() (io.ReadCloser, error) { return io.NopCloser(strings.NewReader(content)), nil }})
	}
	for _, item := range b.Manifest().Items {
		if script, found := programs()[path.Base(item.Dest)]; found {
			item.Roles = []inventory.Role{inventory.RoleWorker}
			if path.Base(item.Dest) == "kubelet" {
				script += strings.Repeat("#", padding)
			}
			add(item, "#!/bin/sh\n"+script+"\n")
		} else if item.Kind == bundle.KindImage {
			add(item, fmt.Sprintf("%s image %s\n", item.Images[0], item.Digests[item.Images[0]]))
		}
	}
	_, err = bundle.Create(ctx, file, bundle.Manifest{KubernetesVersion: b.Manifest().KubernetesVersion, Arch: b.Manifest().Arch}, sources)
	return err
}
