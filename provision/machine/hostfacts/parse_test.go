package hostfacts

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"encoding/hex"
	"encoding/pem"
	"errors"
	"fmt"
	"math/big"
	"strings"
	"testing"
	"time"
)

func TestParseFacts(t *testing.T) {
	journal := base64.StdEncoding.EncodeToString([]byte(`{"cluster":"prod","operations":[]}`))
	out := strings.Join([]string{
		"clock_begin=1795356117.500000000", "kernel=Linux", "memory_kb=2048000", "cores=4", "product_uuid=4C4C4544-00",
		`os=ID=ubuntu`, `os=PRETTY_NAME="Ubuntu 24.04 LTS"`, "swap=Filename Type Size Used Priority", "swap=/swap.img file 1 0 -2",
		"disk=/var/lib/etcd 1048576 524288 65536 65000 /mnt/with space", "disk=/ 1048576 524288 0 - /",
		`addr=2: eth0    inet 10.0.0.21/24 brd 10.0.0.255 scope global eth0\       valid_lft forever`,
		`addr=3: eth1@if9    inet6 fd00::2/64 scope global`, "mac=eth0 02:00:00:00:00:01",
		"listen=6443 00000000000000000000000000000000 77", "listen=2379 0100007F 78", "socket=77 4711 kube-apiserver",
		"sysctl_net/ipv4/ip_forward=1", "sysctl_writable=net/ipv4/ip_forward",
		"ufw=# comment", "ufw=ENABLED=no", "firewall=firewalld", "journal=" + journal,
		"resolved=10.0.0.10  STREAM api", "resolved=10.0.0.10  DGRAM", "clock_end=1795356117.700000000", ""}, "\n")
	sent := time.Unix(1795356107, 400000000) // the host is 10 s ahead; 100 ms each way
	f, err := Parse([]byte(out), sent, sent.Add(400*time.Millisecond))
	if err != nil {
		t.Fatal(err)
	}
	got := fmt.Sprint(f.Kernel, f.MemoryMB, f.Cores, f.ProductUUID, f.OS.Name, f.OS.Pretty, f.Swaps, f.Disks, f.Addresses,
		f.MACs, f.Listeners, f.Sysctls, f.SysctlWritable, f.Firewalls, f.Journal, f.Resolved, f.ClockOffset, f.ClockError)
	want := "Linux2000 4 4c4c4544-00 ubuntu Ubuntu 24.04 LTS [/swap.img] [{/var/lib/etcd /mnt/with space 1024 512 65536 65000} {/ / 1024 512 0 0}] " +
		"[{eth0 10.0.0.21/24} {eth1 fd00::2/64}] map[eth0:02:00:00:00:00:01] [{6443 :: kube-apiserver (pid 4711)} {2379 127.0.0.1 }] " +
		"map[net/ipv4/ip_forward:1] map[net/ipv4/ip_forward:true] [firewalld] prod [10.0.0.10] 10s 100ms"
	if strings.ReplaceAll(got, " ", "") != strings.ReplaceAll(want, " ", "") {
		t.Errorf("got  %s\nwant %s", got, want)
	}
	if _, err := Parse([]byte(out[:len(out)-40]), sent, sent); !errors.Is(err, errTruncated) {
		t.Errorf("a truncated answer: %v", err)
	}
	if _, err := Parse([]byte("clock_begin=\nclock_end=\n"), sent, sent); err == nil {
		t.Error("facts without a clock were accepted")
	}
}

func TestUfwCountsWithoutItsUnit(t *testing.T) {
	now := time.Unix(1795356117, 0)
	f, err := Parse([]byte("clock_begin=1795356117.000000000\nufw=ENABLED=yes\nfirewall=nftables\nclock_end=1795356117.000000000\n"), now, now)
	if got := fmt.Sprint(f.Firewalls); err != nil || got != "[ufw]" {
		t.Errorf("got %s, %v; want [ufw]", got, err)
	}
}

func TestAddressesWithoutIP(t *testing.T) {
	fib := strings.Split("Main:\n  |-- 10.0.0.0\n     /24 link UNICAST\n  |-- 10.0.0.21\n     /32 host LOCAL\n  |-- 10.0.0.255\n     /32 link BROADCAST\n"+
		"Local:\n  |-- 127.0.0.1\n     /32 host LOCAL\n  |-- 10.0.0.21\n     /32 host LOCAL", "\n")
	route := []string{"Iface Destination Gateway Flags RefCnt Use Metric Mask MTU Window IRTT",
		"eth0 00000000 0100000A 0003 0 0 0 00000000 0 0 0", "eth0 0000000A 00000000 0001 0 0 0 00FFFFFF 0 0 0"}
	got := fmt.Sprint(addressesOf(fib, route))
	if got != "[{eth0 10.0.0.21/24} {lo 127.0.0.1/32}]" {
		t.Error(got)
	}
	if got := fmt.Sprint(appendInet6(nil, "fd000000000000000000000000000002 02 40 00 80 eth0")); got != "[{eth0 fd00::2/64}]" {
		t.Error(got)
	}
}

func TestFingerprintIsOfTheCertificate(t *testing.T) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	der, err := x509.CreateCertificate(rand.Reader, &x509.Certificate{SerialNumber: big.NewInt(1)}, &x509.Certificate{}, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	plain := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
	sum := sha256.Sum256(der)
	want := hex.EncodeToString(sum[:])
	commented := append([]byte("# the company's CA\n"), append(plain, plain...)...)
	if Fingerprint(plain) != want || Fingerprint(commented) != want {
		t.Error("the same certificate in another file has another fingerprint")
	}
	if Fingerprint([]byte("a")) == Fingerprint([]byte("b")) || len(Fingerprint(nil)) != 64 {
		t.Error("data without a certificate must be hashed as it is")
	}
}
