package web

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"
)

// fixedStatus answers every request with itself. Zero is a broken connection.
type fixedStatus int

func (s fixedStatus) RoundTrip(*http.Request) (*http.Response, error) {
	if s == 0 {
		return nil, io.ErrUnexpectedEOF
	}
	return &http.Response{StatusCode: int(s)}, nil
}

func TestProxyLeavesOnlyACoordinatorThatFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		stopped, stop := context.WithCancel(t.Context())
		stop()

		for name, c := range map[string]struct {
			ctx     context.Context
			status  fixedStatus
			silence time.Duration
			want    string
		}{
			"a refused job":     {t.Context(), http.StatusUnprocessableEntity, 0, "a"},
			"a stopped upload":  {stopped, 0, time.Second, "a"},
			"a reload, if hung": {stopped, 0, time.Minute, "b"},
			"dead":              {t.Context(), 0, 0, "b"},
			"fenced":            {t.Context(), http.StatusServiceUnavailable, 0, "b"},
		} {
			f := &failover{addresses: []string{"a", "b", "c"}}
			send := func(ctx context.Context, status fixedStatus) {
				f.transport = status
				_, _ = f.RoundTrip(httptest.NewRequestWithContext(ctx, "GET", "http://a/", nil)) // only the choice matters
			}

			send(t.Context(), http.StatusOK)
			time.Sleep(c.silence)
			for range 3 { // a page has several requests under way
				send(c.ctx, c.status)
			}
			if got := f.address(); got != c.want {
				t.Errorf("%s: the next request goes to %s, want %s", name, got, c.want)
			}
		}
	})
}
