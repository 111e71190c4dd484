package web

import (
	"crypto/tls"
	"fmt"
	"net/http"
	"net/http/httputil"
	"net/url"
	"sync/atomic"
)

// Proxy returns the web UI of a cluster whose coordinators have these addresses, host:port. So a
// browser on this machine needs no certificate: requests carry that of conf, nil without TLS. When
// a coordinator does not answer, the next request goes to another. through chooses the proxy on the
// way to them, as http.Transport has it; nil means none.
func Proxy(addresses []string, conf *tls.Config, through func(*http.Request) (*url.URL, error)) http.Handler {
	var use atomic.Uint32
	scheme := "http"
	if conf != nil {
		scheme = "https"
	}
	return own(nil, &httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) {
			r.SetURL(&url.URL{Scheme: scheme, Host: addresses[int(use.Load())%len(addresses)]})
			r.Out.Header.Del("Origin") // own has checked it, and the coordinator knows another
		},
		Transport: &http.Transport{Proxy: through, TLSClientConfig: conf, ForceAttemptHTTP2: true}, // as browsers do; see forBrowsers in pkg/coordinator
		ErrorHandler: func(w http.ResponseWriter, r *http.Request, err error) {
			use.Add(1)
			refuse(w, http.StatusBadGateway, fmt.Errorf("no coordinator answers: %w", err))
		},
	})
}
