# shellcheck shell=sh
# Sets up HAProxy and keepalived as kubeadm's guide has them. Arguments: the VIP, what to bind, this host's priority, the servers' lines.
set -eu
DEBIAN_FRONTEND=noninteractive dpkg --install /root/software/*.deb
rm -r /root/software
cat >/etc/haproxy/haproxy.cfg <<END
defaults
    log global
    mode tcp
    option redispatch
    retries 1
    timeout connect 5s
    timeout client 35s
    timeout server 35s
frontend apiserver
    bind $2
    default_backend apiserver
backend apiserver
    option httpchk
    http-check connect ssl
    http-check send meth GET uri /healthz
    http-check expect status 200
    balance roundrobin
$4
END
cat >/etc/keepalived/keepalived.conf <<END
vrrp_instance VI_1 {
    state BACKUP
    interface eth0
    virtual_router_id 51
    priority $3
    virtual_ipaddress {
        $1
    }
}
END
systemctl restart haproxy keepalived
