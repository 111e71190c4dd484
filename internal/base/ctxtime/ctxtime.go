// Package ctxtime provides a sleep that a context can cancel.
//
// Loops that poll or back off use it instead of time.Sleep, so that they return as soon as their work is cancelled. It
// uses the timers of package time, and therefore follows the fake clock of testing/synctest.
package ctxtime

import (
	"context"
	"time"
)

// Sleep waits for d. If ctx ends first, it returns the error of ctx.
func Sleep(ctx context.Context, d time.Duration) error {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
