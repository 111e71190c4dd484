package web

import (
	"crypto/tls"
	"fmt"
	"net/http"
	"net/http/httputil"
	"net/url"
	"sync"
	"time"
)

// maxSilence is how long a coordinator may have answered nothing when a browser gives up a request. An open page asks more often.
const maxSilence = 10 * time.Second

// Proxy returns the web UI of a cluster whose coordinators have these addresses, host:port. So a
// browser on this machine needs no certificate: requests carry that of conf, nil without TLS. When
// a coordinator does not answer or is unavailable, the next request goes to another. through chooses the proxy on the
// way to them, as http.Transport has it; nil means none.
func Proxy(addresses []string, conf *tls.Config, through func(*http.Request) (*url.URL, error)) http.Handler {
	scheme := "http"
	if conf != nil {
		scheme = "https"
	}
	coordinators := &failover{
		addresses: addresses,
		transport: &http.Transport{Proxy: through, TLSClientConfig: conf, ForceAttemptHTTP2: true}, // as browsers do; see forBrowsers in pkg/coordinator
	}

	return own(nil, &httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) {
			r.SetURL(&url.URL{Scheme: scheme, Host: coordinators.address()})
			r.Out.Header.Del("Origin") // own has checked it, and the coordinator knows another
		},
		Transport: coordinators,
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, err error) {
			refuse(w, http.StatusBadGateway, fmt.Errorf("no coordinator answers: %w", err))
		},
	})
}

// failover stays with one coordinator while that works, because only it has the beginning of an upload.
type failover struct {
	addresses []string
	transport http.RoundTripper

	mu       sync.Mutex // guards what follows
	current  int
	answered time.Time
}

func (f *failover) address() string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.addresses[f.current]
}

// RoundTrip implements [http.RoundTripper].
func (f *failover) RoundTrip(r *http.Request) (*http.Response, error) {
	response, err := f.transport.RoundTrip(r)

	f.mu.Lock()
	defer f.mu.Unlock()
	switch {
	case r.URL.Host != f.addresses[f.current]: // another request has failed first
	case err == nil && !refusesAll(response):
		f.answered = time.Now()
	case r.Context().Err() == nil || time.Since(f.answered) > maxSilence:
		f.current = (f.current + 1) % len(f.addresses)
	}
	return response, err
}

// refusesAll reports whether a coordinator serves no web UI, as when it is fenced. Errors of single routes are in JSON.
func refusesAll(r *http.Response) bool {
	return r.StatusCode == http.StatusServiceUnavailable && r.Header.Get("Content-Type") != "application/json"
}
