# Sets up HAProxy and keepalived as kubeadm's guide has them. Arguments: the VIP, its port, this host's priority.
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
    bind *:$2
    default_backend apiserver
backend apiserver
    option httpchk
    http-check connect ssl
    http-check send meth GET uri /healthz
    http-check expect status 200
    balance roundrobin
    server cp-1 198.51.100.21:6443 check verify none
    server cp-2 198.51.100.22:6443 check verify none
    server cp-3 198.51.100.23:6443 check verify none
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
