package remote

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"time"
)

const (
	// tries is the number of attempts at a request. A transfer continues where the last one broke.
	tries = 5
	// minBackoff is the pause after the first failure, before jitter. It doubles with each one.
	minBackoff = 200 * time.Millisecond
	// maxRetryAfter bounds the pause that a server can ask for.
	maxRetryAfter = time.Minute
)

// transient marks an error after which the request should be retried.
type transient struct {
	error
	after time.Duration // the pause that the server asks for
}

func (e transient) Unwrap() error { return e.error }

// retry calls do again after transient errors, with exponential backoff and jitter.
func retry(ctx context.Context, do func() error) error {
	for try, backoff := 1, minBackoff; ; try, backoff = try+1, 2*backoff {
		err := do()
		failure, ok := errors.AsType[transient](err)
		if !ok || ctx.Err() != nil {
			return err
		}
		if try == tries {
			return fmt.Errorf("%w (tried %d times)", err, tries)
		}
		select {
		case <-time.After(max(backoff+rand.N(backoff/2), min(failure.after, maxRetryAfter))):
		case <-ctx.Done():
			return errors.Join(context.Cause(ctx), err)
		}
	}
}

// transientStatus reports whether an HTTP status may change by itself.
func transientStatus(code int) bool {
	return code == http.StatusRequestTimeout || code == http.StatusTooManyRequests || code >= 500 && code != http.StatusNotImplemented
}

// transportError marks the error of a request that got no response as transient, unless the host
// is unknown or untrusted.
func transportError(err error) error {
	dns, ok := errors.AsType[*net.DNSError](err)
	if ok && dns.IsNotFound || errors.As(err, new(*tls.CertificateVerificationError)) {
		return withoutURL(err)
	}
	return transient{error: withoutURL(err)}
}

// retryAfter parses the header Retry-After, which is a date or a number of seconds.
func retryAfter(header string) time.Duration {
	if at, err := http.ParseTime(header); err == nil {
		return time.Until(at)
	}
	d, _ := time.ParseDuration(header + "s") // 0 if there is none
	return d
}
