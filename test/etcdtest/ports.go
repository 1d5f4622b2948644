package etcdtest

import (
	"net"
	"os"
	"strconv"
	"sync/atomic"
	"syscall"
	"testing"
)

// nextPort counts up from a per-process start, below the kernel's ephemeral range.
var nextPort atomic.Int32

func init() { nextPort.Store(10_000 + int32(os.Getpid()%400)*50) }

// freePort returns an unused address that is the test's until it ends.
func freePort(t testing.TB) string {
	t.Helper()
	for range 1000 {
		if addr := net.JoinHostPort("127.0.0.1", strconv.Itoa(int(nextPort.Add(1)))); reserve(t, addr) {
			return addr
		}
	}
	t.Fatal("no free port")
	return ""
}

// reserve reports whether it got a TCP address. Nothing listens there while a member is stopped, so
// the UDP port of the same number keeps the tests of other packages away.
func reserve(t testing.TB, addr string) bool {
	lock, err := net.ListenPacket("udp", addr)
	if err != nil {
		return false
	}
	t.Cleanup(func() { _ = lock.Close() })
	// A child that another test forks now would hold the trial listener until its exec.
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	trial, err := net.Listen("tcp", addr)
	return err == nil && trial.Close() == nil
}
