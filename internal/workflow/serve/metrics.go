package serve

import (
	"net/http"
	"sync/atomic"

	"github.com/lockstep-ml/lockstep/internal/tracking/metrics"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	"github.com/lockstep-ml/lockstep/internal/userio/display"
)

// stats holds the server's counters and histograms for Prometheus.
type stats struct {
	requests, batches                 metrics.Histogram
	reloads, failedReloads, generated atomic.Int64
}

func newStats() stats {
	return stats{
		requests: metrics.NewHistogram("lockstep_serve_request_duration_seconds", "Time from the headers of a request to its response.", 0.000125, 20, "route", "code"),
		batches:  metrics.NewHistogram("lockstep_serve_batch_records", "Records per batch.", 1, 9),
	}
}

// metrics returns the HTTP handler that serves the Prometheus metrics.
func (s *Server) metrics() (http.Handler, error) {
	value := func(n *atomic.Int64) func(func(float64, ...string)) {
		return metrics.One(func() float64 { return float64(n.Load()) })
	}
	return metrics.Handler(secure.Config{}, []metrics.Family{
		metrics.DroppedLines(display.Raw(s.conf.Log.Writer())),
		{Name: "lockstep_serve_queue_requests", Help: "Inference requests that run or wait.", Read: value(&s.admitted)},
		{Name: "lockstep_serve_buffered_bytes", Help: "Size of the request bodies in memory.", Read: value(&s.buffered)},
		{Name: "lockstep_serve_generated_tokens_total", Help: "Tokens that the language model has generated.", Read: value(&s.stats.generated)},
		{Name: "lockstep_serve_reloads_total", Help: "Reloads of the model.", Labels: []string{"result"}, Read: func(add func(float64, ...string)) {
			add(float64(s.stats.reloads.Load()), "ok")
			add(float64(s.stats.failedReloads.Load()), "failed")
		}},
		{Name: "lockstep_serve_model_info", Help: "1, with the name and the hash of the current model.", Labels: []string{"name", "weights_sha256"},
			Read: func(add func(float64, ...string)) {
				if in := s.acquire(); in != nil {
					defer in.users.Done()
					add(1, s.conf.Name, in.SHA256())
				}
			}},
	}, s.stats.requests, s.stats.batches)
}
