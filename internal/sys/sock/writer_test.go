//go:build unix

package sock

import (
	"bytes"
	"io"
	"net"
	"testing"
)

func TestWriter(t *testing.T) {
	near, far := connectedPair(t)
	w := NewWriter(near)
	part := bytes.Repeat([]byte("x"), 1<<20)
	sent := 0
	for { // until the socket's buffer is full
		n, err := w.Try(part)
		if err != nil {
			t.Fatal(err)
		}
		sent += n
		if n == 0 {
			break
		}
	}
	if sent == 0 {
		t.Fatal("nothing was written")
	}
	if _, err := io.ReadFull(far, make([]byte, sent)); err != nil {
		t.Fatalf("%d bytes were said to be written: %v", sent, err)
	}
	near.Close()
	if _, err := w.Try(part); err == nil {
		t.Error("no error of a connection that is closed")
	}
	if NewWriter(struct{ net.Conn }{far}) != nil {
		t.Error("a writer for what is not plain TCP")
	}
}

func connectedPair(t *testing.T) (near, far net.Conn) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	if far, err = net.Dial("tcp", l.Addr().String()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { far.Close() })
	if near, err = l.Accept(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { near.Close() })
	return near, far
}
