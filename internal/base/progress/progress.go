// Package progress lets a long operation, such as reading a dataset, report its progress through its context. The
// caller can display the reports, and can cancel an operation that stalls instead of limiting its total time. Without a
// listener, a report costs one lookup in the context.
package progress

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// ErrStalled is the cause of a context that WithStallTimeout has canceled.
var ErrStalled = errors.New("no progress")

// Func is a listener for progress reports. It receives a description of the current activity, the number of finished
// items, and the total number of items, which is 0 if unknown. The description is empty in a report from Advance. A
// Func may be called concurrently.
type Func func(doing string, done, total int64)

type key struct{}

// With returns a context whose reports go to f, and to the listeners of ctx.
func With(ctx context.Context, f Func) context.Context {
	return context.WithValue(ctx, key{}, Func(func(doing string, done, total int64) {
		f(doing, done, total)
		Report(ctx, doing, done, total)
	}))
}

// Report passes the current activity and its progress to the callbacks that With has attached to ctx.
func Report(ctx context.Context, doing string, done, total int64) {
	if f, ok := ctx.Value(key{}).(Func); ok {
		f(doing, done, total)
	}
}

// Advance reports that the work is making progress, without a description or a count.
func Advance(ctx context.Context) { Report(ctx, "", 0, 0) }

// WithStallTimeout returns a context that is canceled, with the cause ErrStalled, when nothing was
// reported for the duration timeout.
func WithStallTimeout(ctx context.Context, timeout time.Duration) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	timer := time.AfterFunc(timeout, func() { cancel(fmt.Errorf("%w for %s", ErrStalled, timeout)) })
	return With(ctx, func(string, int64, int64) { timer.Reset(timeout) }), func() {
		timer.Stop()
		cancel(nil)
	}
}
