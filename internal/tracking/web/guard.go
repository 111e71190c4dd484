package web

import (
	"fmt"
	"net/http"

	"github.com/lockstep-ml/lockstep/internal/transport/secure"
)

// policy lets the web UI load nothing but files of this server, and run no code but theirs.
const policy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; connect-src 'self'; " +
	"base-uri 'none'; form-action 'self'; frame-ancestors 'none'"

// guard protects the web UI against other sites in the user's browser. Text that got into the web UI
// must not run as code, and no site may frame the web UI. For the rest see own.
func guard(hosts []string, next http.Handler) http.Handler { return withPolicy(own(hosts, next)) }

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

// own lets only requests of this page pass:
//
//   - A site may point its own name to this server's address (DNS rebinding) and then counts as
//     the same origin. So the host must be an IP address, localhost, or one of hosts.
//   - A site may send requests here, without seeing the answers. So requests that change
//     something must come from this page.
func own(hosts []string, next http.Handler) http.Handler {
	next = http.NewCrossOriginProtection().Handler(next)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !secure.KnownHost(r.Host, hosts) {
			refuse(w, http.StatusMisdirectedRequest, fmt.Errorf("this server does not know the name %q: use its IP address or, on a coordinator, add the name to --http-hosts", r.Host))
			return
		}
		next.ServeHTTP(w, r)
	})
}
