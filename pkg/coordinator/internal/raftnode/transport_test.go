package raftnode

import (
	"io"
	"net"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// A node that was away while many large jobs were submitted gets them in messages of limited size.
func TestMessagesAreLimited(t *testing.T) {
	entry := func(bytes int) *raft.Log { return &raft.Log{Data: make([]byte, bytes)} }
	for _, c := range []struct {
		sizes []int
		want  int
	}{
		{nil, 0}, {[]int{100, 100, 100}, 3}, {[]int{maxBatch / 2, maxBatch / 2, 1}, 2}, {[]int{3 * maxBatch, 1}, 1}, {[]int{1, 3 * maxBatch}, 1},
	} {
		var entries []*raft.Log
		for _, n := range c.sizes {
			entries = append(entries, entry(n))
		}
		if got := len(firstBatch(entries)); got != c.want {
			t.Errorf("%d of the entries %v are sent, want %d", got, c.sizes, c.want)
		}
	}
}

// A message may take longer than RPCTimeout while the other side receives, and fails soon after it
// has stopped to.
func TestSlowConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		near, far := net.Pipe()
		defer far.Close()
		c := &slidingDeadlineConn{Conn: near}
		defer c.Close()
		var reading sync.WaitGroup
		defer reading.Wait()
		reading.Go(func() {
			for range 20 {
				if _, err := io.CopyN(io.Discard, far, maxWrite); err != nil {
					return
				}
				time.Sleep(RPCTimeout * 3 / 4)
			}
		})
		if err := c.SetDeadline(time.Now().Add(RPCTimeout)); err != nil {
			t.Fatal(err)
		}
		if n, err := c.Write(make([]byte, 20*maxWrite)); err != nil {
			t.Errorf("after %d bytes: %v", n, err)
		}
		began := time.Now()
		if n, err := c.Write(make([]byte, 2*maxWrite)); err == nil || n != 0 || time.Since(began) > RPCTimeout {
			t.Errorf("nobody reads: %d bytes, %v after %s", n, err, time.Since(began))
		}
	})
}
