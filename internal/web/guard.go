package web

import (
	"fmt"
	"net/http"

	"github.com/lockstep-ml/lockstep/internal/transport/secure"
)

// policy is the Content-Security-Policy. It allows the web UI to load files and run scripts only from this server.
const policy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; connect-src 'self'; " +
	"base-uri 'none'; form-action 'self'; frame-ancestors 'none'"

// guard protects the web UI against other sites in the user's browser. It sets headers that keep injected text from
// running as code and other sites from framing the web UI. It also rejects cross-origin requests.
func guard(hosts []string, next http.Handler) http.Handler {
	return withPolicy(sameOriginOnly(hosts, next))
}

// withPolicy adds the security headers to every response.
func withPolicy(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h := w.Header()
		h.Set("Content-Security-Policy", policy)
		h.Set("X-Content-Type-Options", "nosniff")
		h.Set("Referrer-Policy", "no-referrer")
		h.Set("Cross-Origin-Resource-Policy", "same-origin")
		h.Set("Cache-Control", "no-cache")
		next.ServeHTTP(w, r)
	})
}

// sameOriginOnly admits only requests that come from the web UI itself. It prevents two attacks:
//
//   - Another site can point its own name to this server's address (DNS rebinding), and then counts as the same
//     origin. The Host header must therefore be an IP address, localhost, or one of the given hosts.
//   - Another site can send requests here without seeing the responses (cross-site request forgery). Requests
//     that change something must therefore come from the same origin.
func sameOriginOnly(hosts []string, next http.Handler) http.Handler {
	next = http.NewCrossOriginProtection().Handler(next)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !secure.KnownHost(r.Host, hosts) {
			refuse(w, http.StatusMisdirectedRequest, fmt.Errorf("this server does not accept requests for the host name %q: use its IP address or, on a coordinator, add the name to --http-hosts", r.Host))
			return
		}
		next.ServeHTTP(w, r)
	})
}
