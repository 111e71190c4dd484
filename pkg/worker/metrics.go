package worker

import (
	"context"
	"fmt"
	"net"

	"github.com/lockstep-ml/lockstep/internal/perf/timeline"
	"github.com/lockstep-ml/lockstep/internal/tracking/metrics"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
)

// openMetrics opens the listener for Prometheus metrics, if Config.Metrics is set. The caller must call the returned
// function, which handles requests until its context is done.
func (w *worker) openMetrics() (serve func(context.Context) error, err error) {
	address := w.config.Metrics
	if address == "" {
		return func(context.Context) error { return nil }, nil
	}
	conf, err := secure.ServerTLS(w.config.Secure, address)
	if err != nil {
		return nil, fmt.Errorf("--metrics-listen: %w", err)
	}
	h, err := metrics.Handler(w.config.Secure, append(w.metrics(), metrics.DroppedLines(w.logCore)))
	if err != nil {
		return nil, err
	}
	l, err := net.Listen("tcp", address)
	if err != nil {
		return nil, fmt.Errorf("--metrics-listen %s: %w", address, err)
	}
	return func(ctx context.Context) error {
		return metrics.Serve(ctx, l, secure.ForUsers(conf), secure.HostNames(w.address, w.config.HTTPHosts...), w.refuseRevoked(h))
	}, nil
}

// metrics returns the metrics that this worker exports to Prometheus.
func (w *worker) metrics() []metrics.Family {
	one := func(name, help string, value func() float64) metrics.Family {
		return metrics.Family{Name: name, Help: help, Read: metrics.One(value)}
	}
	counted := func(name, help string, value func(timeline.Totals) float64) metrics.Family {
		return one(name, help, func() float64 { return value(w.times.Totals()) })
	}
	return []metrics.Family{
		counted("lockstep_worker_steps_total", "Training steps.", func(t timeline.Totals) float64 { return float64(t.Steps) }),
		counted("lockstep_worker_records_total", "Records of this worker's lanes that it has trained with.", func(t timeline.Totals) float64 { return float64(t.Records) }),
		{Name: "lockstep_worker_phase_seconds_total", Help: "Time by what the worker did.", Labels: []string{"phase"}, Read: w.phases},
		counted("lockstep_worker_ring_seconds_total", "Time in which gradients went round the ring. What exceeds the phase waiting was hidden behind computing.",
			func(t timeline.Totals) float64 { return t.Time[timeline.Ring].Seconds() }),
		counted("lockstep_worker_ring_sent_bytes_total", "Bytes of gradients sent to the right neighbour in the ring.", func(t timeline.Totals) float64 { return float64(t.Sent) }),
		one("lockstep_worker_lanes", "Lanes that the worker trains; 0 if it does not train.", func() float64 { return float64(w.reporter.training()) }),
		one("lockstep_worker_memory_limit_bytes", "Memory that the worker may use, 0 if unknown.", func() float64 { return float64(w.memory.limit) }),
		one("lockstep_worker_connected", "1 while the worker has a session with the leading coordinator.", func() float64 { return metrics.Flag(w.dialer.connected.Load()) }),
		{Name: "lockstep_worker_checkpoints_total", Help: "Checkpoints that were written, or failed.", Labels: []string{"result"}, Read: func(add func(float64, ...string)) {
			s := w.disk.Saves()
			add(float64(s.Saved), "saved")
			add(float64(s.Failed), "failed")
		}},
		one("lockstep_worker_checkpoint_seconds_total", "Time spent on writing checkpoints, while training continued.", func() float64 { return w.disk.Saves().Took.Seconds() }),
		one("lockstep_worker_checkpoint_bytes_total", "Bytes of checkpoints written.", func() float64 { return float64(w.disk.Saves().Bytes) }),
		one("lockstep_worker_cache_bytes", "Disk space taken by all caches: checkpoints, models, shards, uploads and prepared datasets.", metrics.Seldom(func() int64 {
			used, _ := w.disk.Usage()
			return used
		})),
		one("lockstep_worker_cache_limit_bytes", "Disk space that the caches may take.", metrics.Seldom(func() int64 {
			_, limit := w.disk.Usage()
			return limit
		})),
		one("lockstep_disk_free_bytes", "Free space on the disk of the data directory.", func() float64 { return float64(w.diskSpace().FreeBytes) }),
		one("lockstep_disk_size_bytes", "Size of the disk of the data directory.", func() float64 { return float64(w.diskSpace().TotalBytes) }),
		one("lockstep_sent_data_bytes", "Disk space taken by data that users sent with jobs.", metrics.Seldom(w.disk.SentBytes)),
	}
}

// phases reports the total time that the worker has spent in each phase of the training loop.
func (w *worker) phases(add func(float64, ...string)) {
	t := w.times.Totals()
	for p := range timeline.Ring {
		add(t.Time[p].Seconds(), p.String())
	}
}
