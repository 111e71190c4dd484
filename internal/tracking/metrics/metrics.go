// Package metrics serves a node's metrics to Prometheus.
//
// A node describes its metrics as a list of families. Their values are read at each scrape, so nothing has to be kept
// up to date in between.
package metrics

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/lockstep-ml/lockstep/internal/base/buildinfo"
	"github.com/lockstep-ml/lockstep/internal/base/edition"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
)

// Path is the URL path at which the metrics are served.
const Path = "/metrics"

// Family is a metric, with one value for each combination of its labels.
type Family struct {
	// Name is the metric's name, and ends in its unit. A name that ends in _total denotes a counter, which never
	// decreases except after a restart.
	Name, Help string
	// Labels lists the label names. Each label must have only a few distinct values, whatever happens in the cluster.
	Labels []string
	// Read reports the current values by calling add for each, together with its label values. A scrape may call Read
	// at any time.
	Read func(add func(value float64, labels ...string))
}

// One returns a Family.Read function for a metric that has a single value and no labels.
func One(value func() float64) func(func(float64, ...string)) {
	return func(add func(float64, ...string)) { add(value()) }
}

// DroppedLines returns the metric that counts the lines which a log writer has dropped. The count stays 0 unless the
// writer has a Dropped method.
func DroppedLines(log any) Family {
	return Family{Name: "lockstep_log_dropped_lines_total", Help: "Log lines that were dropped, because standard error was blocked or closed.", Read: One(func() float64 {
		if queue, ok := log.(interface{ Dropped() int64 }); ok {
			return float64(queue.Dropped())
		}
		return 0
	})}
}

// slowMetricInterval is the minimum time between two measurements of a metric that is expensive to compute.
const slowMetricInterval = time.Minute

// Seldom caches an expensive measurement, so that it runs at most once a minute. Pass the result to One.
func Seldom(measure func() int64) func() float64 {
	var mu sync.Mutex // guards value and at
	var value float64
	var at time.Time
	return func() float64 {
		mu.Lock()
		defer mu.Unlock()
		if at.IsZero() || time.Since(at) >= slowMetricInterval {
			value, at = float64(measure()), time.Now()
		}
		return value
	}
}

// Handler returns an HTTP handler that serves the given metrics, together with the standard metrics of every process.
// The TLS configuration is used to report when the process's certificate expires.
func Handler(conf secure.Config, families []Family, histograms ...Histogram) (http.Handler, error) {
	r := prometheus.NewRegistry()
	r.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	families = append(families, Family{
		Name: "lockstep_build_info", Help: "1, with the version and the edition of the program.", Labels: []string{"version", "edition"},
		Read: func(add func(float64, ...string)) { add(1, buildinfo.Version(), strconv.Itoa(edition.Newest)) },
	})
	if conf.Enabled() {
		families = append(families, Family{
			Name: "lockstep_certificate_expiry_timestamp_seconds", Help: "When the certificate of this process expires, in seconds since 1970.",
			Read: One(func() float64 { return float64(conf.Ends().Unix()) }),
		})
	}
	for _, f := range families {
		r.MustRegister(newCollector(f))
	}
	for _, h := range histograms {
		r.MustRegister(h.vec)
	}
	return promhttp.HandlerFor(r, promhttp.HandlerOpts{}), nil
}

// Histogram counts observations in buckets, for each combination of its labels.
type Histogram struct{ vec *prometheus.HistogramVec }

// NewHistogram returns a histogram with the given number of buckets. The argument first is the upper bound of the
// lowest bucket, and each further bound is twice the previous one.
func NewHistogram(name, help string, first float64, count int, labels ...string) Histogram {
	return Histogram{prometheus.NewHistogramVec(prometheus.HistogramOpts{Name: name, Help: help, Buckets: prometheus.ExponentialBuckets(first, 2, count)}, labels)}
}

// Observe adds a value to the histogram.
func (h Histogram) Observe(value float64, labels ...string) {
	h.vec.WithLabelValues(labels...).Observe(value)
}

// collector implements prometheus.Collector for one metric, which a Family describes.
type collector struct {
	Family
	desc *prometheus.Desc
	kind prometheus.ValueType
}

func newCollector(f Family) *collector {
	c := &collector{Family: f, desc: prometheus.NewDesc(f.Name, f.Help, f.Labels, nil), kind: prometheus.GaugeValue}
	if strings.HasSuffix(f.Name, "_total") {
		c.kind = prometheus.CounterValue
	}
	return c
}

// Describe implements prometheus.Collector.
func (c *collector) Describe(to chan<- *prometheus.Desc) { to <- c.desc }

// Collect implements prometheus.Collector.
func (c *collector) Collect(to chan<- prometheus.Metric) {
	c.Read(func(value float64, labels ...string) {
		to <- prometheus.MustNewConstMetric(c.desc, c.kind, value, labels...)
	})
}

// Serve answers Prometheus scrapes on the listener until ctx ends. The TLS configuration is nil for plain HTTP. The
// names are the host names that the server accepts in addition to localhost and IP addresses.
func Serve(ctx context.Context, l net.Listener, conf *tls.Config, names []string, h http.Handler) error {
	mux := http.NewServeMux()
	mux.Handle("GET "+Path, h)
	known := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !secure.KnownHost(r.Host, names) {
			http.Error(w, fmt.Sprintf("this server does not know the name %q: use its IP address, or add the name to --http-hosts", r.Host), http.StatusMisdirectedRequest)
			return
		}
		mux.ServeHTTP(w, r)
	})
	server := &http.Server{Handler: known, TLSConfig: conf, ReadHeaderTimeout: 5 * time.Second, IdleTimeout: 2 * time.Minute}
	defer context.AfterFunc(ctx, func() { server.Close() })()
	var err error
	if conf == nil {
		err = server.Serve(l)
	} else {
		err = server.ServeTLS(l, "", "")
	}
	if errors.Is(err, http.ErrServerClosed) {
		return nil
	}
	return fmt.Errorf("metrics: %w", err)
}

// Flag converts a boolean to the metric value 1 or 0.
func Flag(yes bool) float64 {
	if yes {
		return 1
	}
	return 0
}
