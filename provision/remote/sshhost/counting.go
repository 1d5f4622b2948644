package sshhost

import (
	"io"
	"sync/atomic"
)

type countingReader struct {
	io.Reader
	n *atomic.Int64
}

type countingWriter struct {
	io.Writer
	n *atomic.Int64
}

func (c *countingReader) Read(p []byte) (int, error) {
	n, err := c.Reader.Read(p)
	c.n.Add(int64(n))
	return n, err
}

func (c *countingWriter) Write(p []byte) (int, error) {
	n, err := c.Writer.Write(p)
	c.n.Add(int64(n))
	return n, err
}
