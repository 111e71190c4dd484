package web

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"sync"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
)

// keepAliveEvery is well below the 60 seconds after which nginx and load balancers end a silent response.
const keepAliveEvery = 20 * time.Second

// keepAlive sends spaces while a handler works on its JSON, if the query has keep_alive. Once it has begun, the
// status is 200, and only the field error marks a refusal.
func keepAlive(handle http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if !r.URL.Query().Has("keep_alive") {
			handle(w, r)
			return
		}
		body, err := io.ReadAll(bodyOf(w, r, maxListing)) // HTTP/1 cannot read it once the response has begun
		if err != nil {
			refuse(w, http.StatusBadRequest, fmt.Errorf("read the request: %w", err))
			return
		}
		r.Body = io.NopCloser(bytes.NewReader(body))
		w.Header().Set("Content-Type", "application/json")

		held := &heldResponse{header: http.Header{}, status: http.StatusOK}
		if padded := padDuring(r.Context(), w, func() { handle(held, r) }); !padded {
			w.WriteHeader(held.status)
		}
		_, _ = held.WriteTo(w) // the browser has gone
	}
}

// padDuring writes a space now and then until work returns, and reports whether it has written any.
func padDuring(ctx context.Context, w http.ResponseWriter, work func()) (padded bool) {
	var padding sync.WaitGroup
	ctx, stop := context.WithCancel(ctx)

	padding.Go(func() {
		for ctxtime.Sleep(ctx, keepAliveEvery) == nil {
			padded = true
			_, _ = io.WriteString(w, " ") // ctx ends with the connection
			_ = http.NewResponseController(w).Flush()
		}
	})
	work()
	stop()
	padding.Wait()
	return padded
}

// heldResponse is a response that has not been sent.
type heldResponse struct {
	bytes.Buffer
	header http.Header
	status int
}

func (h *heldResponse) Header() http.Header    { return h.header }
func (h *heldResponse) WriteHeader(status int) { h.status = status }
