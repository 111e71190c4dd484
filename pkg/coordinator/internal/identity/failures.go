package identity

import (
	"maps"
	"net/netip"
	"time"
)

// These constants limit the rate of failed join attempts. A source may send failureBurst wrong tokens in a row, and
// then one per failureEvery. At most maxSources sources are tracked.
const (
	failureBurst = 5
	failureEvery = 10 * time.Second
	maxSources   = 10_000
)

// failures is a leaky-bucket rate limiter for wrong join tokens. For each source, it stores the time at which all of
// the source's failures will have expired. The zero value is ready to use.
type failures struct{ forgiven map[string]time.Time }

// wait returns how long a source must wait before its next attempt.
func (f *failures) wait(source string, now time.Time) time.Duration {
	until, ok := f.forgiven[source]
	if !ok {
		return 0
	}
	return max(0, until.Sub(now)-(failureBurst-1)*failureEvery)
}

// add records a failed attempt from source.
func (f *failures) add(source string, now time.Time) {
	if len(f.forgiven) >= maxSources {
		maps.DeleteFunc(f.forgiven, func(_ string, until time.Time) bool { return until.Before(now) })
	}
	// If the table is still full, reset it. Forgetting failures is better than refusing every new source.
	if f.forgiven == nil || len(f.forgiven) >= maxSources {
		f.forgiven = map[string]time.Time{}
	}
	until := f.forgiven[source]
	if until.Before(now) {
		until = now
	}
	f.forgiven[source] = until.Add(failureEvery)
}

// sourceOf returns the rate-limiting key for an IP address. For IPv4 that is the address itself. For IPv6 it is the /64
// network, because one machine can choose any address in that network.
func sourceOf(ip string) string {
	if a, err := netip.ParseAddr(ip); err == nil && a.Unmap().Is6() {
		return netip.PrefixFrom(a, 64).Masked().String()
	}
	return ip
}
