package rawgrpc

import (
	"errors"
	"math/rand/v2"
	"testing"

	"golang.org/x/net/http2"
)

// TestQuota: whatever the other side says, no more is taken than it has room for, and no
// window grows beyond that of HTTP/2.
func TestQuota(t *testing.T) {
	r := rand.New(rand.NewPCG(7, 8))
	for range 2000 {
		q := newFlowWindow()
		connection, stream, initial := defaultWindow, defaultWindow, defaultWindow
		for range 20 {
			n := int(r.Uint32() >> (1 + r.IntN(31)))
			var err error
			switch r.IntN(4) {
			case 0:
				err = q.set(http2.Setting{ID: http2.SettingInitialWindowSize, Val: uint32(n)})
				stream, initial = stream+n-initial, n
			case 1:
				err = q.grow(0, uint32(n))
				connection += n
			case 2:
				err = q.grow(streamID, uint32(n))
				stream += n
			default:
				if room := min(connection, stream); room > 0 && n > 0 {
					got, _, _ := q.take(n)
					if got != min(n, room) {
						t.Fatalf("took %d of %d bytes, there was room for %d", got, n, room)
					}
					connection, stream = connection-got, stream-got
				}
			}
			if refused := max(connection, stream) > maxWindow; errors.Is(err, ErrProtocol) != refused {
				t.Fatalf("windows of %d and %d bytes: %v", connection, stream, err)
			} else if refused {
				break
			}
		}
	}
}
