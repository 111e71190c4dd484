package simnet

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"os"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/net/nettest"
)

// pair returns both ends of a connection between the machines a and b.
func pair(t *testing.T, n *Network) (near, far net.Conn) {
	t.Helper()
	l := n.Port("b").Listen("b:1")
	near, err := n.Port("a").DialContext(context.Background(), "tcp", "b:1")
	if err != nil {
		t.Fatal(err)
	}
	if far, err = l.Accept(); err != nil {
		t.Fatal(err)
	}
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	return near, far
}

func TestConnectionsBehaveAsOthers(t *testing.T) {
	nettest.TestConn(t, func() (c1, c2 net.Conn, stop func(), err error) {
		c1, c2 = pair(t, New(0))
		return c1, c2, func() { c1.Close(); c2.Close() }, nil
	})
}

// What is sent while a link is cut arrives in order when it has healed. The other direction works.
func TestCutLink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := New(time.Millisecond)
		near, far := pair(t, n)
		began := time.Now()
		n.Cut("a", "b")
		near.Write([]byte("one "))
		far.Write([]byte("back"))
		b := make([]byte, 8)
		if _, err := io.ReadFull(near, b[:4]); err != nil || string(b[:4]) != "back" || time.Since(began) != time.Millisecond {
			t.Errorf("%q after %s, %v", b[:4], time.Since(began), err)
		}
		far.SetReadDeadline(time.Now().Add(time.Second))
		if _, err := far.Read(b); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("read through a cut link: %v", err)
		}
		far.SetReadDeadline(time.Time{})
		n.Heal("a", "b")
		near.Write([]byte("two "))
		if _, err := io.ReadFull(far, b); err != nil || !bytes.Equal(b, []byte("one two ")) {
			t.Errorf("%q, %v", b, err)
		}
		if took := time.Since(began); took != 1400*time.Millisecond { // sent again after 0.2, 0.4 and 0.8 s
			t.Errorf("it arrived after %s", took)
		}
	})
}

// The connections of a dead process end, and its machine refuses new ones.
func TestDeadProcess(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := New(time.Millisecond)
		near, far := pair(t, n)
		far.(*conn).port.Close()
		if _, err := near.Read(make([]byte, 1)); err != io.EOF {
			t.Errorf("read: %v", err)
		}
		if _, err := near.Write([]byte("x")); !errors.Is(err, syscall.ECONNRESET) {
			t.Errorf("write: %v", err)
		}
		if _, err := far.Write([]byte("x")); !errors.Is(err, net.ErrClosed) {
			t.Errorf("write of the dead: %v", err)
		}
		if _, err := n.Port("a").DialContext(context.Background(), "tcp", "b:1"); !errors.Is(err, syscall.ECONNREFUSED) {
			t.Errorf("dial: %v", err)
		}
	})
}

// A connection that is reset ends for reader and writer at once, even if the end of the stream is
// still on its way. gRPC would otherwise try to write again and again until the reader knows it.
func TestReset(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := New(time.Millisecond)
		near, far := pair(t, n)
		n.Lose("a", "b", true)
		for range 4 {
			far.Write([]byte("x"))
		}
		far.Close() // the fifth packet, which is lost
		if _, err := io.ReadFull(near, make([]byte, 4)); err != nil {
			t.Fatal(err)
		}
		began := time.Now()
		read := make(chan error)
		go func() {
			_, err := near.Read(make([]byte, 1))
			read <- err
		}()
		time.Sleep(10 * time.Millisecond)
		if _, err := near.Write([]byte("x")); !errors.Is(err, syscall.ECONNRESET) {
			t.Errorf("write: %v", err)
		}
		if err := <-read; !errors.Is(err, syscall.ECONNRESET) || time.Since(began) > 10*time.Millisecond {
			t.Errorf("read: %v after %s", err, time.Since(began))
		}
	})
}
