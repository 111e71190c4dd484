// Package retry retries HTTP requests that fail for a transient reason, with exponential backoff and jitter.
//
// A [Policy] counts consecutive failures and computes the backoff. The caller decides which errors are transient, and
// how to honor a pause that the server requests, for example with the Retry-After header.
package retry

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"github.com/cenkalti/backoff/v7"
)

// Policy configures when and how often a request is retried.
type Policy struct {
	// Attempts is the number of failures in a row after which Do gives up.
	Attempts int
	// Backoff is the pause after the first failure, before jitter. It doubles with each further failure, up to 64 times
	// its initial value.
	Backoff time.Duration
	// Repeats reports whether to retry after an error, given the number of consecutive failures so far.
	Repeats func(err error, failures int) bool
	// Wait pauses before the next attempt, either for the computed backoff or for as long as the server requests. If
	// Wait returns an error, Do stops and returns that error.
	Wait func(ctx context.Context, cause error, backoff time.Duration) error
}

// Do calls try until it succeeds or the policy gives up. An attempt that made progress resets the count of failures.
// That lets a large download survive any number of interruptions, and is the reason why Do cannot use [backoff.Retry].
func (p Policy) Do(ctx context.Context, try func() (progress bool, err error)) error {
	// The jitter is symmetric, so these values give a first pause of 1 to 1.5 times p.Backoff.
	mean := p.Backoff * 5 / 4
	pauses := backoff.ExponentialBackOff{InitialInterval: mean, RandomizationFactor: 0.2, Multiplier: 2, MaxInterval: 64 * mean}

	for failures := 1; ; failures++ {
		progress, err := try()
		if progress {
			failures = 1
			pauses.Reset()
		}
		switch {
		case err != nil && ctx.Err() != nil:
			return ctx.Err()
		case err == nil || !p.Repeats(err, failures):
			return err
		case failures >= p.Attempts:
			return fmt.Errorf("%w (tried %d times)", err, failures)
		}
		if err := p.Wait(ctx, err, pauses.NextBackOff()); err != nil {
			return err
		}
	}
}

// Transient reports whether an HTTP status indicates a temporary failure that is worth retrying.
func Transient(status int) bool {
	return status == http.StatusRequestTimeout || status == http.StatusTooManyRequests || status >= 500 && status != http.StatusNotImplemented
}

// After parses a Retry-After header, which is either a date or a number of seconds. It returns 0 if the header is empty
// or invalid.
func After(header string) time.Duration {
	if at, err := http.ParseTime(header); err == nil {
		return time.Until(at)
	}
	d, _ := time.ParseDuration(header + "s")
	return d
}
