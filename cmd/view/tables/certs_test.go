package tables

import (
	"bytes"
	"testing"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/units"
	"github.com/ha-install/ha-install/provision/machine/certs"
	"github.com/ha-install/ha-install/provision/report/status"
	"github.com/ha-install/ha-install/test/helper/golden"
)

func TestRenderCerts(t *testing.T) {
	now := time.Date(2026, 11, 23, 12, 0, 0, 0, time.UTC)
	one := func(file, subject, serial string, left time.Duration, state certs.State) certs.Certificate {
		return certs.Certificate{File: "/etc/kubernetes/" + file, Subject: subject, Issuer: "CN=kubernetes", Serial: serial, NotBefore: now.Add(-time.Hour), NotAfter: now.Add(left), State: state}
	}
	day := 24 * time.Hour
	server := one("pki/apiserver.crt", "CN=kube-apiserver", "1f", 364*day, certs.Good)
	server.Names = []string{"cp-1", "kubernetes", "kubernetes.default", "10.96.0.1", "198.51.100.21"}
	server.Served = &certs.Served{Address: "198.51.100.21:6443", Serial: "1f", Same: true}
	old := one("pki/etcd/server.crt", "CN=cp-1", "2a", 364*day, certs.Good)
	old.Names, old.Process, old.Restart = []string{"cp-1", "127.0.0.1"}, certs.Etcd, "etcd runs since 2026-11-22T00:00:00Z, before the file was written"
	old.Served = &certs.Served{Address: "198.51.100.21:2379", Serial: "29"}
	silent := one("pki/etcd/peer.crt", "CN=cp-1", "2b", -3*time.Hour, certs.Expired)
	silent.Served = &certs.Served{Address: "198.51.100.21:2380", Err: "connection refused"}
	scheduler := one("scheduler.conf", "CN=system:kube-scheduler", "2c", 29*day, certs.Due)
	scheduler.Process, scheduler.Restart = certs.Scheduler, "kube-scheduler runs since 2026-11-22T00:00:00Z, before the file was written"
	early := one("admin.conf", "O=kubeadm:cluster-admins,CN=kubernetes-admin", "2d", 364*day, certs.Expired)
	early.NotBefore = now.Add(time.Hour)
	all := status.Certificates{At: now, Within: units.Seconds(30 * day), State: certs.Expired, Hosts: []status.HostCertificates{
		{Name: "cp-1", Role: inventory.RoleControlPlane, SSH: "ok", Certificates: []certs.Certificate{server, old, silent, scheduler, early}, Problems: []string{"/etc/kubernetes/super-admin.conf: no certificate in it"}},
		{Name: "cp-2", Role: inventory.RoleControlPlane, SSH: "cp-2: dial 198.51.100.22:22: no SSH connection within 1.3s"},
	}}
	var out bytes.Buffer
	if err := RenderCerts(&out, all); err != nil {
		t.Fatal(err)
	}
	golden.Check(t, "certs.txt", out.Bytes())
}
