package rawgrpc

import (
	"bytes"
	"errors"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"
)

// TestSilence: a side that stands still is noticed by the other one 15 s later.
func TestSilence(t *testing.T) {
	t.Run("callee", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			near, far := net.Pipe()
			go func() { _, _ = io.Copy(io.Discard, far) }() // reads, but answers nothing
			c, err := Start(near, method, nil)
			if err != nil {
				t.Fatal(err)
			}
			defer c.Close()
			begin := time.Now()
			if err := c.Wait(); !errors.Is(err, errSilent) || time.Since(begin) != keepaliveTime+keepaliveTimeout {
				t.Errorf("after %s: %v, want %v after %s", time.Since(begin), err, errSilent, keepaliveTime+keepaliveTimeout)
			}
		})
	})
	t.Run("caller", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			near, far := net.Pipe()
			go func() {
				_, _ = near.Write(said(t)[:len(said(t))-headerSize]) // without the end
				_, _ = io.Copy(io.Discard, near)
			}()
			begin := time.Now()
			err := Serve(far, method, func(r *Request) error {
				_, err := r.Next()
				return err
			})
			if d := time.Since(begin); !errors.Is(err, errSilent) || d < keepaliveTime+keepaliveTimeout || d > 2*keepaliveTime+keepaliveTimeout {
				t.Errorf("after %s: %v, want %v after %s", d, err, errSilent, keepaliveTime+keepaliveTimeout)
			}
		})
	})
}

// bufferedPipe is an end of a net.Pipe with room for what was written, as a socket has.
type bufferedPipe struct {
	net.Conn
	written chan []byte
}

func newMailbox(t *testing.T, conn net.Conn) *bufferedPipe {
	m := &bufferedPipe{conn, make(chan []byte, 100)}
	go func() {
		for {
			select {
			case b := <-m.written:
				_, _ = m.Conn.Write(b)
			case <-t.Context().Done():
				return
			}
		}
	}()
	return m
}

func (m *bufferedPipe) Write(b []byte) (int, error) {
	m.written <- bytes.Clone(b)
	return len(b), nil
}

// TestQuietIsNotSilence: two sides that have nothing to say keep their connection.
func TestQuietIsNotSilence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		near, far := net.Pipe()
		out := newMailbox(t, far)
		go func() {
			_ = Serve(out, method, func(r *Request) error {
				if err := r.Accept(nil); err != nil {
					return err
				}
				_, err := r.Next()
				return err
			})
		}()
		c, err := Start(near, method, nil)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		if _, err := c.Accepted(); err != nil {
			t.Fatal(err)
		}
		ended := make(chan error, 1)
		go func() { ended <- c.Wait() }()
		select {
		case err := <-ended:
			t.Fatalf("the call ended: %v", err)
		case <-time.After(time.Hour):
		}
		if err := c.CloseSend(); err != nil {
			t.Fatal(err)
		}
		<-ended
	})
}

// After the handler has returned, a reader need not wait for the caller to close the connection.
func TestLateReaderIsNotBlocked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		near, far := net.Pipe()
		requests, served := make(chan *Request, 1), make(chan error)
		go func() {
			served <- Serve(newMailbox(t, far), method, func(r *Request) error { requests <- r; return nil })
		}()
		if _, err := Start(newMailbox(t, near), method, nil); err != nil {
			t.Fatal(err)
		}
		r := <-requests
		synctest.Wait()
		if !r.reading.TryLock() { // waiting for a mutex would stop the fake clock
			t.Error("a reader would wait until the connection has drained")
		} else {
			r.reading.Unlock()
			if err := r.Read(nil); !errors.Is(err, net.ErrClosed) {
				t.Errorf("a late reader gets %v, want %v", err, net.ErrClosed)
			}
		}
		<-served
	})
}

// A callee that computes for an hour without reading keeps its connection, although the caller is stuck in a write.
func TestBusyCalleeIsNotSilent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		near, far := net.Pipe()
		message, served := make([]byte, 1<<20), make(chan error, 1)
		go func() {
			served <- Serve(newMailbox(t, far), method, func(r *Request) error {
				if err := r.Accept(nil); err != nil {
					return err
				}
				time.Sleep(time.Hour)
				n, err := r.Next()
				if err != nil {
					return err
				}
				return r.Read(make([]byte, n))
			})
		}()
		c, err := Start(near, method, nil)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := c.Accepted(); err != nil {
			t.Fatal(err)
		}
		ended := make(chan error, 1)
		go func() { ended <- c.Wait() }()
		if err := errors.Join(c.Send(nil, message), <-ended); err != nil {
			t.Error(err)
		}
		c.Close()
		if err := <-served; err != nil {
			t.Error(err)
		}
	})
}

func TestPatienceOutlastsSilence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		near, far := net.Pipe()
		defer far.Close()
		go func() { _, _ = io.Copy(io.Discard, far) }()
		c, err := Start(near, method, nil)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		c.SetPatience(time.Minute)
		began := time.Now()
		if err := c.Wait(); !errors.Is(err, errSilent) || time.Since(began) != keepaliveTime+time.Minute {
			t.Errorf("after %s: %v", time.Since(began), err)
		}
	})
}
