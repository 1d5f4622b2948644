package fleet

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"runtime"

	"golang.org/x/net/dns/dnsmessage"
	"golang.org/x/sys/unix"

	"github.com/ha-install/ha-install/test/lab"
)

// servePods answers on a host for its kubelet, its CoreDNS and the data path's probe. The host has
// no pod network, so it also answers its own requests to all pods and Services.
func servePods(ctx context.Context, h lab.LightHost) error {
	if _, err := lab.Run(ctx, "nsenter", "--target", h.PID, "--net", "ip", "route", "replace", "local", "10.0.0.0/8", "dev", "lo"); err != nil {
		return err
	}
	healthy := func(l net.Listener) { _ = http.Serve(l, http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})) }
	for address, serve := range map[string]func(net.Listener){"127.0.0.1:10248": healthy, ":8080": healthy, ":53": serveDNS} {
		l, err := listenIn(h.PID, address)
		if err != nil {
			return fmt.Errorf("%s: %w", h.Name, err)
		}
		context.AfterFunc(ctx, func() { l.Close() })
		go serve(l)
	}
	return nil
}

// listenIn listens in the network namespace of a process.
func listenIn(pid, address string) (l net.Listener, err error) {
	namespace, err := os.Open("/proc/" + pid + "/ns/net")
	if err != nil {
		return nil, err
	}
	defer namespace.Close()
	done := make(chan struct{})
	go func() {
		defer close(done)
		runtime.LockOSThread() // never unlocked, so no other goroutine gets this thread
		if err = unix.Setns(int(namespace.Fd()), unix.CLONE_NEWNET); err == nil {
			l, err = net.Listen("tcp4", address)
		}
	}()
	<-done
	return l, err
}

// serveDNS answers one question on each connection, always with the same address.
func serveDNS(l net.Listener) {
	for {
		conn, err := l.Accept()
		if err != nil {
			return
		}
		go func() {
			defer conn.Close()
			var length uint16
			var m dnsmessage.Message
			_ = binary.Read(conn, binary.BigEndian, &length) // an empty message does not unpack
			packed := make([]byte, length)
			if _, err := io.ReadFull(conn, packed); err != nil || m.Unpack(packed) != nil || len(m.Questions) == 0 {
				return
			}
			m.Response = true
			m.Answers = []dnsmessage.Resource{{
				Header: dnsmessage.ResourceHeader{Name: m.Questions[0].Name, Class: dnsmessage.ClassINET},
				Body:   &dnsmessage.AResource{A: [4]byte{10, 96, 0, 1}},
			}}
			if packed, err := m.Pack(); err == nil {
				_, _ = conn.Write(append(binary.BigEndian.AppendUint16(nil, uint16(len(packed))), packed...))
			}
		}()
	}
}
