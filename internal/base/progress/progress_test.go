package progress

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

func TestStallTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var seen int64
		ctx, cancel := WithStallTimeout(With(t.Context(), func(_ string, done, _ int64) { seen = done }), time.Minute)
		defer cancel()
		for i := range int64(100) {
			time.Sleep(59 * time.Second)
			Report(ctx, "counting", i+1, 100)
		}
		if ctx.Err() != nil || seen != 100 {
			t.Fatalf("work that advances: error %v, the outer listener saw %d of 100", ctx.Err(), seen)
		}
		last := time.Now()
		<-ctx.Done()
		if cause := context.Cause(ctx); !errors.Is(cause, ErrStalled) || time.Since(last) != time.Minute {
			t.Errorf("canceled after %s with %v", time.Since(last), cause)
		}
	})
}
