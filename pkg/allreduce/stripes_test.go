package allreduce_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lockstep-ml/lockstep/internal/testing/alloctest"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/pkg/allreduce"
)

// long is the length of a vector that may be summed in stripes, which differ in length.
const long = allreduce.MaxSegmentBytes/4 + 3

// lines is a Dialer that remembers its connections, and makes only a limited number.
type lines struct {
	most    int
	stalled atomic.Bool // all connections but the first take no more bytes

	mu    sync.Mutex // guards what follows
	conns []net.Conn
}

func (l *lines) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.conns) == l.most {
		return nil, errors.New("too many connections")
	}
	conn, err := new(net.Dialer).DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	if len(l.conns) > 0 {
		closed := make(chan struct{})
		conn = &line{conn, &l.stalled, closed, sync.OnceFunc(func() { close(closed) })}
	}
	l.conns = append(l.conns, conn)
	return conn, nil
}

// line is a connection that can stall.
type line struct {
	net.Conn
	stalled *atomic.Bool
	closed  chan struct{}
	close   func()
}

func (l *line) Write(p []byte) (int, error) {
	if l.stalled.Load() {
		<-l.closed
	}
	return l.Conn.Write(p)
}

func (l *line) Close() error {
	defer l.close()
	return l.Conn.Close()
}

// ringsOver connects rings without shared memory until the test ends. Rank 0 has the given options.
func ringsOver(t *testing.T, size int, first allreduce.HubOptions, opts allreduce.Options) []*allreduce.Ring {
	t.Helper()
	first.NoSharedMemory = true
	others := allreduce.HubOptions{NoSharedMemory: true}
	if network, ok := first.Dialer.(*memoryNetwork); ok {
		others.Dialer = network
	}
	peers := append(newPeers(t, 1, first, plain), newPeers(t, size-1, others, plain)...)
	conns := connect(t, peers, 1, plain)
	t.Cleanup(func() { closeConns(t, conns) })
	rs := make([]*allreduce.Ring, size)
	for i, c := range conns {
		var err error
		if rs[i], err = c.Ring(opts); err != nil {
			t.Fatal(err)
		}
	}
	return rs
}

// striped returns rings that sum long vectors in stripes.
func striped(t *testing.T, size int, first allreduce.HubOptions) []*allreduce.Ring {
	t.Helper()
	rs := ringsOver(t, size, first, allreduce.Options{StepTimeout: time.Minute})
	together(t, size, func(rank int) error {
		return errors.Join(sumKnown(t, rs[rank], long), rs[rank].UseAlternative(long))
	})
	return rs
}

// Long and short vectors take turns, during the trial and after it. Stripes send as many bytes as
// the plain ring.
func TestStripes(t *testing.T) {
	for _, size := range []int{2, 3, 5} {
		rs := striped(t, size, allreduce.HubOptions{})
		together(t, size, func(rank int) (err error) {
			for range 8 {
				err = errors.Join(err, sumKnown(t, rs[rank], long+1), sumKnown(t, rs[rank], 7))
			}
			return err
		})
		sent := func() (bytes int64) {
			for _, r := range rs {
				bytes += r.Sent()
			}
			return bytes
		}
		before := sent()
		together(t, size, func(rank int) error { return sumKnown(t, rs[rank], long) })
		if got, want := sent()-before, int64(2*(size-1)*4*long); got != want {
			t.Errorf("%d ranks sent %d bytes, want %d", size, got, want)
		}
	}
}

// Whichever stripe loses its connection, the sums of all ranks end without waiting for a timeout.
func TestLossOfAStripe(t *testing.T) {
	for stripe := range allreduce.Stripes(long) {
		l := &lines{most: 100}
		rs := striped(t, 3, allreduce.HubOptions{Dialer: l})
		l.conns[1+stripe].Close()
		for rank, err := range all(rs, func(r *allreduce.Ring) error { return sumKnown(t, r, long) }) {
			var lost *allreduce.NeighbourError
			if !errors.As(err, &lost) || errors.Is(err, allreduce.ErrTimeout) {
				t.Errorf("without stripe %d: rank %d: %v, want the loss of a neighbour", stripe, rank, err)
			}
			if sumKnown(t, rs[rank], 1) == nil {
				t.Errorf("without stripe %d: the ring of rank %d is not broken", stripe, rank)
			}
		}
	}
}

// A rank that leaves while its stripes are stuck in a segment is not taken for lost.
func TestLeavingStalledStripes(t *testing.T) {
	l := &lines{most: 100}
	rs := striped(t, 2, allreduce.HubOptions{Dialer: l})
	l.stalled.Store(true)
	contexts := []context.Context{within(t, 200*time.Millisecond), t.Context()}
	errs := all(rs, func(r *allreduce.Ring) error { return r.SumInt32(contexts[r.Rank()], make([]int32, long)) })
	if !errors.Is(errs[1], allreduce.ErrLeft) || !names(errs[1], "w0") {
		t.Errorf("error %v, want that w0 has left", errs[1])
	}
}

// withoutStripes sums long vectors, and fails if the ring has stripes afterwards.
func withoutStripes(t *testing.T, r *allreduce.Ring) (err error) {
	for range 3 {
		err = errors.Join(err, sumKnown(t, r, long))
	}
	if r.UseAlternative(long) == nil {
		return fmt.Errorf("rank %d has stripes", r.Rank())
	}
	return err
}

func TestNoStripesIfOneCannotConnect(t *testing.T) {
	t.Parallel()
	rs := ringsOver(t, 3, allreduce.HubOptions{Dialer: &lines{most: 3}}, allreduce.Options{})
	together(t, len(rs), func(rank int) error { return withoutStripes(t, rs[rank]) })
}

func TestNoStripesCloseToTheTimeout(t *testing.T) { synctest.Test(t, testNoStripesCloseToTheTimeout) }

func testNoStripesCloseToTheTimeout(t *testing.T) {
	rs := ringsOver(t, 2, inMemory(t, allreduce.HubOptions{}), allreduce.Options{SegmentBytes: allreduce.MaxSegmentBytes, StepTimeout: 8 * time.Second})
	together(t, len(rs), func(rank int) error {
		time.Sleep(time.Duration(rank) * 2 * time.Second) // to rank 0, the link seems slow
		return withoutStripes(t, rs[rank])
	})
}

func TestStripesAllocateNothing(t *testing.T) {
	if tier.Race() {
		t.Skip("the race detector allocates")
	}
	rs, ctx := striped(t, 2, allreduce.HubOptions{}), t.Context()
	v, w, done := make([]int32, long), make([]int32, long), make(chan error)
	other := func() { done <- rs[1].SumInt32(ctx, w) }
	n := alloctest.PerRun(20, func() {
		go other()
		if err := errors.Join(rs[0].SumInt32(ctx, v), <-done); err != nil {
			t.Fatal(err)
		}
	})
	if n != 0 {
		t.Errorf("a sum allocates %v times", n)
	}
}
