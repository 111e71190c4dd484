package hub

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"strconv"
	"time"
)

// maxRateLimitWait is the longest pause that the hub may ask for. Its rate limits last 5 minutes.
const maxRateLimitWait = 15 * time.Minute

// rateLimit is an error whose response says when to try again.
type rateLimit struct {
	error
	wait time.Duration
}

func (r rateLimit) Unwrap() error { return r.error }

// exhausted matches a RateLimit header that allows no more requests for some seconds.
var exhausted = regexp.MustCompile(`;\s*r\s*=\s*0\s*;\s*t\s*=\s*(\d+)`)

// withRateLimit adds to an error the pause that its response asks for, if any.
func withRateLimit(err error, resp *http.Response) error {
	after := resp.Header.Get("Retry-After")
	if m := exhausted.FindStringSubmatch(resp.Header.Get("RateLimit")); m != nil && resp.StatusCode == http.StatusTooManyRequests {
		after = m[1]
	}
	if seconds, bad := strconv.ParseUint(after, 10, 31); bad == nil {
		return rateLimit{err, time.Duration(seconds+1) * time.Second}
	}
	return err
}

// retry repeats try while it fails with ErrUnavailable, after the pause that the hub asks for or else with
// exponential backoff. An attempt that made progress resets the count. If the caller has a fallback at
// hand, retry gives up early.
func (c *Client) retry(ctx context.Context, fallback bool, try func() (progress bool, err error)) error {
	for failures := 0; ; {
		progress, err := try()
		if err != nil && ctx.Err() != nil {
			return ctx.Err()
		}
		if progress {
			failures = 0
		}
		failures++
		limit, limited := errors.AsType[rateLimit](err)
		wait := c.cfg.Backoff << min(failures-1, 6)
		switch {
		case !errors.Is(err, ErrUnavailable), failures >= c.cfg.Attempts, fallback && (limited || failures > 1):
			return err
		case errors.Is(err, errPlain404): // mirrors answer so for every absent file, so confirm it at once
			if wait = 0; failures > 1 {
				return err
			}
		case limited && limit.wait > maxRateLimitWait:
			return fmt.Errorf("%w; try again in %v", err, limit.wait)
		case limited:
			wait = limit.wait
			c.cfg.Notice(fmt.Sprintf("%v; waiting %v, as it asks", err, wait))
		}
		if err := c.sleep(ctx, wait); err != nil {
			return err
		}
	}
}

func sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(d):
		return nil
	}
}
