package web

import (
	"crypto/tls"
	"fmt"
	"net/http"
	"net/http/httputil"
	"net/url"
	"sync"
	"time"

	"github.com/lockstep-ml/lockstep/internal/transport/secure"
)

// maxSilence is how long a coordinator may go without answering any request. After that, a request that the browser
// cancels counts as a failure of the coordinator. An open web UI polls more often than that.
const maxSilence = 10 * time.Second

// Proxy returns a reverse proxy to the web UI of a cluster, given the host:port addresses of its coordinators. The
// proxy authenticates with the certificate in conf, which is nil without TLS, so a local browser needs no certificate.
// If a coordinator does not respond or is unavailable, the next request goes to another coordinator.
//
// The through argument selects an HTTP proxy for reaching the coordinators, like http.Transport.Proxy. It may be nil.
func Proxy(addresses []string, conf *tls.Config, through func(*http.Request) (*url.URL, error)) http.Handler {
	scheme := "http"
	if conf != nil {
		scheme = "https"
	}
	coordinators := &failover{
		addresses: addresses,
		// Offer both HTTP/2 and HTTP/1.1, as browsers do. That is how the coordinator distinguishes requests for the
		// web UI from gRPC; see forBrowsers in pkg/coordinator.
		transport: &http.Transport{Proxy: through, DialContext: secure.Direct(secure.Config{}).DialContext, TLSClientConfig: conf, ForceAttemptHTTP2: true},
	}

	return sameOriginOnly(nil, &httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) {
			r.SetURL(&url.URL{Scheme: scheme, Host: coordinators.address()})
			r.Out.Header.Del("Origin") // The origin was checked here, and would not match the coordinator's.
		},
		Transport: coordinators,
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, err error) {
			refuse(w, http.StatusBadGateway, fmt.Errorf("no coordinator answers: %w", err))
		},
	})
}

// failover sends all requests to one coordinator, and switches only when that fails. It must not alternate, because
// only one coordinator has the beginning of an upload in progress.
type failover struct {
	addresses []string
	transport http.RoundTripper

	mu       sync.Mutex // guards the fields below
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
	case r.URL.Host != f.addresses[f.current]: // Another request has already caused a switch.
	case err == nil && !refusesAll(response):
		f.answered = time.Now()
	case r.Context().Err() == nil || time.Since(f.answered) > maxSilence:
		f.current = (f.current + 1) % len(f.addresses)
	}
	return response, err
}

// refusesAll reports whether a response means that the coordinator cannot serve the web UI at all, for example because
// it is fenced. An error from an individual route is recognized by its JSON body.
func refusesAll(r *http.Response) bool {
	return r.StatusCode == http.StatusServiceUnavailable && r.Header.Get("Content-Type") != "application/json"
}
