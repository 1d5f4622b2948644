package sftpio

import (
	"encoding/binary"
	"testing"
)

func TestPacketsAreCountedAcrossReads(t *testing.T) {
	t.Parallel()
	var stream []byte
	for _, length := range []int{1, 9, 300, 5} {
		stream = binary.BigEndian.AppendUint32(stream, uint32(length))
		stream = append(stream, make([]byte, length)...)
	}
	for _, piece := range []int{1, 3, 7, len(stream)} {
		var p packets
		n := 0
		for rest := stream; len(rest) > 0; {
			some := min(piece, len(rest))
			n += p.consume(rest[:some])
			rest = rest[some:]
		}
		if n != 4 || p.consume(stream[:4]) != 0 {
			t.Errorf("in pieces of %d: %d packets", piece, n)
		}
	}
}
