package identity

import (
	"maps"
	"net/netip"
	"time"
)

// A source may send failureBurst wrong tokens at once, and then one every failureEvery.
const (
	failureBurst = 5
	failureEvery = 10 * time.Second
	maxSources   = 10_000
)

// failures limits the rate of wrong tokens by their source. Each source has the time at which all its
// failures are forgiven. The zero value is ready to use.
type failures struct{ forgiven map[string]time.Time }

// wait returns how long a source must wait before its next attempt.
func (f *failures) wait(source string, now time.Time) time.Duration {
	until, ok := f.forgiven[source]
	if !ok {
		return 0
	}
	return max(0, until.Sub(now)-(failureBurst-1)*failureEvery)
}

// add counts a failure.
func (f *failures) add(source string, now time.Time) {
	if len(f.forgiven) >= maxSources {
		maps.DeleteFunc(f.forgiven, func(_ string, until time.Time) bool { return until.Before(now) })
	}
	if f.forgiven == nil || len(f.forgiven) >= maxSources { // rather forget than refuse everybody
		f.forgiven = map[string]time.Time{}
	}
	until := f.forgiven[source]
	if until.Before(now) {
		until = now
	}
	f.forgiven[source] = until.Add(failureEvery)
}

// sourceOf returns an IP address, or for IPv6 its network, in which one machine may pick any address.
func sourceOf(ip string) string {
	if a, err := netip.ParseAddr(ip); err == nil && a.Unmap().Is6() {
		return netip.PrefixFrom(a, 64).Masked().String()
	}
	return ip
}
