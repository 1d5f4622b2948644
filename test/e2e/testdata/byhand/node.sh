# Prepares a node as kubeadm's guide has it. Arguments: the apt repository, the pause image.
set -eu
export DEBIAN_FRONTEND=noninteractive
dpkg --install /root/software/*.deb
chmod 755 /usr/local/bin/* /opt/cni/bin/*
echo 'net.ipv4.ip_forward = 1' >/etc/sysctl.d/k8s.conf
sysctl --load /etc/sysctl.d/k8s.conf
mkdir -p /etc/containerd /etc/cni/net.d
cat >/etc/containerd/config.toml <<END
# by hand
version = 3
[plugins.'io.containerd.cri.v1.images'.pinned_images]
sandbox = '$2'
[plugins.'io.containerd.cri.v1.runtime']
restrict_oom_score_adj = true
END
printf '[Service]\nType=notify\nExecStart=/usr/local/bin/containerd\nKillMode=process\nDelegate=yes\nRestart=always\n[Install]\nWantedBy=multi-user.target\n' >/lib/systemd/system/containerd.service
echo '{"name": "cbr0", "cniVersion": "0.3.1", "plugins": [{"type": "flannel", "delegate": {"hairpinMode": true, "isDefaultGateway": true}}]}' >/etc/cni/net.d/10-flannel.conflist
echo "deb [trusted=yes] $1 /" >/etc/apt/sources.list.d/kubernetes.list
apt-get update
apt-get install --yes kubelet kubeadm kubectl
apt-mark hold kubelet kubeadm kubectl
systemctl enable --now containerd kubelet
for image in /root/software/*.tar; do ctr -n k8s.io images import --local "$image"; done
rm -r /root/software
