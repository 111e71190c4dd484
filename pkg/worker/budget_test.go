package worker

import (
	"testing"
	"testing/synctest"
	"time"
)

// Training and examining never reserve more than the limit together.
func TestBudget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := &budget{limit: 100}
		if cache := b.train("first", 90, 50); cache != 10 || b.spare(1) {
			t.Errorf("a cache of %d bytes, want the 10 that are left, and no spare ones", cache)
		}
		if _, err := b.examine(t.Context(), "other", 20); err == nil {
			t.Error("examined a model that does not fit besides the trainer")
		}
		began := time.Now()
		time.AfterFunc(time.Second, b.release)
		release, err := b.examine(t.Context(), "first", 20)
		if err != nil || time.Since(began) < time.Second {
			t.Fatalf("error %v after %v, want to wait until the trainer has gone", err, time.Since(began))
		}
		time.AfterFunc(time.Minute, release)
		if b.train("second", 90, 0); time.Since(began) < time.Minute {
			t.Error("the next job did not wait for the examination")
		}
	})
}

// Several models may be in memory beside the trainer, as long as all of them fit.
func TestBorrowedMemoryAddsUp(t *testing.T) {
	b := &budget{limit: 100}
	b.train("a-1", 50, 0)
	first, err := b.borrow(20.1)
	if err != nil {
		t.Fatal(err)
	}
	second, err := b.borrow(20.2)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := b.borrow(20); err == nil {
		t.Error("a third model exceeds the limit, but got its memory")
	}
	first()
	second()
	if b.examining != 0 {
		t.Errorf("%g bytes are still reserved", b.examining)
	}
}
