package hub

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"time"

	"github.com/lockstep-ml/lockstep/internal/storage/retry"
)

// maxRateLimitWait is the longest pause that the client accepts when the hub asks it to wait. The hub's rate limits
// normally last 5 minutes.
const maxRateLimitWait = 15 * time.Minute

// rateLimit is an error from a response that specifies how long to wait before retrying.
type rateLimit struct {
	error
	wait time.Duration
}

func (r rateLimit) Unwrap() error { return r.error }

// exhausted matches a RateLimit header whose request quota is used up (r=0). It captures the number of seconds to wait
// (t).
var exhausted = regexp.MustCompile(`;\s*r\s*=\s*0\s*;\s*t\s*=\s*(\d+)`)

// withRateLimit wraps an error in a rateLimit if the response's headers ask the client to wait.
func withRateLimit(err error, resp *http.Response) error {
	after := resp.Header.Get("Retry-After")
	if m := exhausted.FindStringSubmatch(resp.Header.Get("RateLimit")); m != nil && resp.StatusCode == http.StatusTooManyRequests {
		after = m[1]
	}
	if wait := retry.After(after); wait > 0 {
		return rateLimit{err, wait.Round(time.Second) + time.Second}
	}
	return err
}

// retry calls try repeatedly while it fails with ErrUnavailable. Between attempts it waits as long as the hub requests,
// or else with exponential backoff. An attempt that made progress resets the failure count. If fallback is true, the
// caller has an alternative, so retry gives up sooner.
func (c *Client) retry(ctx context.Context, fallback bool, try func() (progress bool, err error)) error {
	repeats := func(err error, failures int) bool {
		_, limited := errors.AsType[rateLimit](err)
		confirmed := failures > 1 && (fallback || errors.Is(err, errPlain404))
		return errors.Is(err, ErrUnavailable) && !confirmed && !(fallback && limited)
	}
	return retry.Policy{Attempts: c.cfg.Attempts, Backoff: c.cfg.Backoff, Repeats: repeats, Wait: c.wait}.Do(ctx, try)
}

// wait pauses after a failed request.
func (c *Client) wait(ctx context.Context, cause error, backoff time.Duration) error {
	switch limit, limited := errors.AsType[rateLimit](cause); {
	// Some mirrors answer with a 404 without an error code for every missing file. Retry immediately to confirm the
	// answer.
	case errors.Is(cause, errPlain404):
		return nil
	case !limited:
		return c.sleep(ctx, backoff)
	case limit.wait > maxRateLimitWait:
		return fmt.Errorf("%w; try again in %v", cause, limit.wait)
	default:
		c.cfg.Notice(fmt.Sprintf("%v; waiting %v, as the hub requests", cause, limit.wait))
		return c.sleep(ctx, limit.wait)
	}
}
