package worker

import (
	"context"
	"errors"
	"io"
	"testing"
	"testing/synctest"
	"time"

	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

func TestExports(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newExports()
		want := &pb.FetchStateRequest{JobId: "j", Generation: 2, Cursor: &pb.Cursor{Epoch: 1, Step: 3}}
		encode := func(to io.Writer) error {
			_, err := to.Write([]byte("state"))
			return err
		}
		// Two requests arrive before the state is offered.
		got := make(chan *pb.StateChunk, 2)
		for range 2 {
			go func() {
				if err := e.serve(t.Context(), exportOf(want), func(c *pb.StateChunk) error { got <- c; return nil }); err != nil {
					t.Error(err)
				}
			}()
		}
		synctest.Wait()
		e.publish(&pb.FetchStateRequest{JobId: "j", Generation: 1, Cursor: want.Cursor}, 5, encode)()
		withdraw := e.publish(want, 5, encode)
		for range 2 {
			if c := <-got; string(c.Data) != "state" || c.TotalBytes != 5 {
				t.Errorf("got %v", c)
			}
		}
		synctest.Wait()
		withdraw()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := e.serve(ctx, exportOf(want), nil); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("after withdrawal: %v, want the deadline", err)
		}
	})
}

// A stalled receiver does not hold up the withdrawal, and gets nothing of the state from after it.
func TestWithdrawalEndsTransfers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e, want := newExports(), &pb.FetchStateRequest{JobId: "j"}
		state := make([]byte, 3*chunkBytes)
		withdraw := e.publish(want, int64(len(state)), func(to io.Writer) error {
			_, err := to.Write(state)
			return err
		})
		chunks, ended := make(chan *pb.StateChunk), make(chan error)
		go func() {
			ended <- e.serve(t.Context(), exportOf(want), func(c *pb.StateChunk) error { chunks <- c; return nil })
		}()
		synctest.Wait()
		withdraw()
		state[0] = 1
		if c := <-chunks; c.Data[0] != 0 {
			t.Error("the chunk shares memory with the state")
		}
		if err := <-ended; !errors.Is(err, errWithdrawn) {
			t.Errorf("got %v, want errWithdrawn", err)
		}
	})
}
