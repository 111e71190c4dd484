package throttle

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func TestWorkRunsInBatches(t *testing.T) {
	for work, want := range map[time.Duration]time.Duration{
		10 * time.Millisecond: 4 * 10 * time.Millisecond,
		time.Minute:           3*Lease + time.Minute, // slow work gives up its slot
	} {
		synctest.Test(t, func(t *testing.T) {
			th, began := New(3), time.Now()
			var all sync.WaitGroup
			for range 12 {
				all.Go(func() {
					release, _ := th.Acquire(t.Context())
					time.Sleep(work)
					release()
					release()
				})
			}
			if synctest.Wait(); !th.Congested(began) {
				t.Error("not congested while work waits")
			}
			if all.Wait(); time.Since(began) != want || th.Congested(began) {
				t.Errorf("work of %s took %s in all, want %s; congested: %v", work, time.Since(began), want, th.Congested(began))
			}
		})
	}
}

func TestWaitsEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		th, began := New(1), time.Now()
		release, _ := th.Acquire(t.Context())
		defer release()
		ctx, cancel := context.WithTimeout(t.Context(), Lease/4)
		defer cancel()
		if _, err := th.Acquire(ctx); !errors.Is(err, context.DeadlineExceeded) || th.Congested(began) {
			t.Errorf("after the deadline: %v, congested: %v", err, th.Congested(began))
		}
		if _, err := th.TryAcquire(t.Context(), Lease/4); !errors.Is(err, ErrBusy) {
			t.Errorf("got %v, want ErrBusy", err)
		}
		if !th.Congested(began) || th.Congested(time.Now()) {
			t.Error("a refusal must count from its time, and only then")
		}
	})
}
