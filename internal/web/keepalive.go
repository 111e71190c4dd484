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

// keepAliveEvery is the interval between keep-alive bytes. It is well below the 60 seconds after which nginx and load
// balancers close a silent response.
const keepAliveEvery = 20 * time.Second

// keepAlive wraps a slow JSON handler so that proxies do not time out. If the query has the parameter keep_alive, it
// sends spaces until the handler has finished. Once a space has been sent the status is fixed at 200, and only the
// response's "error" field indicates a failure.
func keepAlive(handle http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if !r.URL.Query().Has("keep_alive") {
			handle(w, r)
			return
		}
		// Read the whole request first, because HTTP/1 cannot read it once the response has begun.
		body, err := io.ReadAll(bodyOf(w, r, maxListing))
		if err != nil {
			refuse(w, http.StatusBadRequest, fmt.Errorf("cannot read the request: %w", err))
			return
		}
		r.Body = io.NopCloser(bytes.NewReader(body))
		w.Header().Set("Content-Type", "application/json")

		held := &heldResponse{header: http.Header{}, status: http.StatusOK}
		if padded := padDuring(r.Context(), w, func() { handle(held, r) }); !padded {
			w.WriteHeader(held.status)
		}
		_, _ = held.WriteTo(w) // An error means that the browser has disconnected.
	}
}

// padDuring calls work, and writes a space to the response at regular intervals until work returns. It reports whether
// it wrote anything.
func padDuring(ctx context.Context, w http.ResponseWriter, work func()) (padded bool) {
	var padding sync.WaitGroup
	ctx, stop := context.WithCancel(ctx)

	padding.Go(func() {
		for ctxtime.Sleep(ctx, keepAliveEvery) == nil {
			padded = true
			_, _ = io.WriteString(w, " ") // If the connection is lost, ctx ends and stops the loop.
			_ = http.NewResponseController(w).Flush()
		}
	})
	work()
	stop()
	padding.Wait()
	return padded
}

// heldResponse is an http.ResponseWriter that buffers a response, so that it can be sent later.
type heldResponse struct {
	bytes.Buffer
	header http.Header
	status int
}

func (h *heldResponse) Header() http.Header    { return h.header }
func (h *heldResponse) WriteHeader(status int) { h.status = status }
