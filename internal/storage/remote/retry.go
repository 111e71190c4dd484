package remote

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
	"github.com/lockstep-ml/lockstep/internal/storage/retry"
)

const (
	// tries is the maximum number of attempts for a request. A retried download resumes where the previous attempt
	// stopped.
	tries = 5
	// minBackoff is the pause after the first failure, before jitter. It doubles with each further failure.
	minBackoff = 200 * time.Millisecond
	// maxRetryAfter caps the pause that a server can request with the Retry-After header.
	maxRetryAfter = time.Minute
)

// transient marks an error after which the request should be retried.
type transient struct {
	error
	after time.Duration // after is the pause that the server requested with Retry-After, or 0.
}

func (e transient) Unwrap() error { return e.error }

// withRetries calls do, and retries it with backoff after transient errors.
func withRetries(ctx context.Context, do func() error) error {
	return retry.Policy{
		Attempts: tries, Backoff: minBackoff,
		Repeats: func(err error, _ int) bool { return errors.As(err, new(transient)) },
		Wait: func(ctx context.Context, cause error, backoff time.Duration) error {
			failure, _ := errors.AsType[transient](cause)
			return ctxtime.Sleep(ctx, max(backoff, min(failure.after, maxRetryAfter)))
		},
	}.Do(ctx, func() (bool, error) { return false, do() })
}

// transportError classifies the error of a request that got no response. It marks the error as transient, unless the
// host name does not exist or its certificate is not trusted.
func transportError(err error) error {
	dns, ok := errors.AsType[*net.DNSError](err)
	if ok && dns.IsNotFound || errors.As(err, new(*tls.CertificateVerificationError)) {
		return withoutURL(err)
	}
	return transient{error: withoutURL(err)}
}
