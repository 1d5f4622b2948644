package etcdtest

import (
	"net"
	"testing"
)

func TestAPortStaysReservedWhileNothingListens(t *testing.T) {
	addr := freePort(t)
	if reserve(t, addr) {
		t.Errorf("%s was given out twice", addr)
	}
	l, err := net.Listen("tcp", addr)
	if err != nil {
		t.Fatalf("its owner cannot use it: %v", err)
	}
	_ = l.Close()
}
