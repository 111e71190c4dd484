package cost

import (
	"testing"
	"time"
)

func TestExchanges(t *testing.T) {
	link := Link{BitsPerSecond: 8e6, Latency: time.Millisecond - 30*time.Microsecond} // a round and a kilobyte take 1 ms each
	for _, c := range []struct {
		workers           int
		kilobytes, millis float64
	}{{2, 1, 2 + 1}, {3, 3, 4 + 4}, {8, 1, 3 + 3}, {7, 1, 3 + 4}, {32, 1, 5 + 5}, {8, 100, 6 + 175}} {
		j := Job{Exchanges: 10, ExchangeBytes: 10e3 * c.kilobytes}
		if got := j.exchanges(c.workers, link); !near(got, c.millis/100) {
			t.Errorf("%+v: ten take %v s", c, got)
		}
	}
}
