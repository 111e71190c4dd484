// Package retry repeats HTTP requests that fail for a transient reason, with exponential backoff and jitter.
//
// A Policy counts the failures in a row and computes the backoff. Its user decides which errors are transient,
// and how to honor a pause that the server asks for, such as with the header Retry-After.
package retry

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"time"
)

// Policy says when a request is repeated.
type Policy struct {
	// Attempts is the number of failures in a row after which Do gives up.
	Attempts int
	// Backoff is the pause after the first failure, before jitter. It doubles with each of the next six.
	Backoff time.Duration
	// Repeats reports whether an error may pass, after so many failures in a row.
	Repeats func(err error, failures int) bool
	// Wait pauses before the next attempt: for backoff, or as long as the server asks. Its error ends Do.
	Wait func(ctx context.Context, cause error, backoff time.Duration) error
}

// Do calls try until it succeeds or the policy gives up. An attempt that made progress resets the count of failures.
func (p Policy) Do(ctx context.Context, try func() (progress bool, err error)) error {
	for failures := 1; ; failures++ {
		progress, err := try()
		if progress {
			failures = 1
		}
		switch {
		case err != nil && ctx.Err() != nil:
			return ctx.Err()
		case err == nil || !p.Repeats(err, failures):
			return err
		case failures >= p.Attempts:
			return fmt.Errorf("%w (tried %d times)", err, failures)
		}
		backoff := p.Backoff << min(failures-1, 6)
		if err := p.Wait(ctx, err, backoff+rand.N(backoff/2+1)); err != nil {
			return err
		}
	}
}

// Transient reports whether an HTTP status may change by itself.
func Transient(status int) bool {
	return status == http.StatusRequestTimeout || status == http.StatusTooManyRequests || status >= 500 && status != http.StatusNotImplemented
}

// After parses the header Retry-After, which is a date or a number of seconds. It returns 0 if there is none.
func After(header string) time.Duration {
	if at, err := http.ParseTime(header); err == nil {
		return time.Until(at)
	}
	d, _ := time.ParseDuration(header + "s")
	return d
}
