package serve

import (
	"crypto/sha256"
	"crypto/subtle"
	"errors"
	"io"
	"net/http"
	"os"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/unicode15"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
)

// Limits bound the work that a server accepts. All must be positive.
type Limits struct {
	// Body is the maximum size of a request body in bytes. The total size of all buffered bodies is limited to Body
	// multiplied by the constant bodyMemory.
	Body int64
	// Records is the maximum number of records in a request.
	Records int
	// Queue is the maximum number of inference requests that are running or waiting.
	Queue int
}

const bodyMemory = 5

// guard is middleware that blocks requests from other websites in the user's browser. It rejects cross-origin requests.
// If the server has neither a token nor TLS, guard also rejects unknown Host headers, because a site could point its
// own domain at this address (DNS rebinding).
func (s *Server) guard(next http.Handler) http.Handler {
	origins := http.NewCrossOriginProtection()
	open := s.conf.Token == "" && s.conf.TLS == nil
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var err error
		switch {
		case open && !secure.KnownHost(r.Host, s.conf.Hosts):
			err = refuse(http.StatusMisdirectedRequest, "Host", "this server does not know the name %q; use its IP address, or add the name to --http-hosts", r.Host)
		case origins.Check(r) != nil:
			err = refuse(http.StatusForbidden, "Origin", "cross-origin requests from other websites are not allowed")
		default:
			next.ServeHTTP(w, r)
			return
		}
		(&call{ResponseWriter: w, request: r}).fail(err)
	})
}

// authenticate is middleware that checks the bearer token, and attaches the current model to the request.
func (s *Server) authenticate(next handler) handler {
	want := sha256.Sum256([]byte(s.conf.Token))
	return func(c *call) error {
		if s.conf.Token != "" {
			scheme, token, _ := strings.Cut(c.request.Header.Get("Authorization"), " ")
			// Compare hashes in constant time, so that the response time reveals nothing about the token.
			if got := sha256.Sum256([]byte(token)); !unicode15.EqualFold(scheme, "Bearer") || subtle.ConstantTimeCompare(got[:], want[:]) != 1 {
				c.Header().Set("WWW-Authenticate", "Bearer")
				return refuse(http.StatusUnauthorized, "Authorization", "the token is missing or wrong; send the header Authorization: Bearer TOKEN")
			}
		}
		c.model = s.acquire()
		if c.model == nil {
			return refuse(http.StatusServiceUnavailable, "", "the server is shutting down")
		}
		defer c.model.users.Done()
		c.Header().Set(hashHeader, c.model.SHA256())
		return next(c)
	}
}

// admit is middleware that reads the request body and reserves a slot in the inference queue. It takes the slot only
// once the body is complete, so that slow clients cannot fill the queue.
func (s *Server) admit(next handler) handler {
	return func(c *call) error {
		r, queue := c.request, int64(s.conf.Queue)
		if coding := r.Header.Get("Content-Encoding"); coding != "" && coding != "identity" {
			return refuse(http.StatusUnsupportedMediaType, "Content-Encoding", "%q is not supported; send the body uncompressed", coding)
		}
		if r.ContentLength > s.conf.Body {
			return s.unreadable(&http.MaxBytesError{})
		}
		body := &meteredBody{server: s, body: http.MaxBytesReader(c.ResponseWriter, r.Body, s.conf.Body)}
		defer func() { s.buffered.Add(-body.read) }()
		// Do not buffer the body if the queue is already full. The queue may fill up during the read, so check again
		// afterwards.
		err := errOverloaded
		if s.admitted.Load() < queue {
			c.body, err = io.ReadAll(body)
		}
		if err == nil {
			if s.admitted.Add(1) <= queue {
				defer s.admitted.Add(-1)
				return next(c)
			}
			s.admitted.Add(-1)
			err = errOverloaded
		}
		if errors.Is(err, errOverloaded) {
			s.buffered.Add(-body.read)
			c.body, body.read = nil, 0
			c.Header().Set("Retry-After", "1")
			// Drain the body, because a client that is still sending would not see the response.
			_, _ = io.Copy(io.Discard, body.body)
		}
		return s.unreadable(err)
	}
}

// errOverloaded means that the queue or the memory for request bodies is full. The client gets status 429.
var errOverloaded = errors.New("the server is overloaded; retry later")

// unreadable converts an error from reading a request body to the HTTP error for the client.
func (s *Server) unreadable(err error) error {
	_, tooLarge := errors.AsType[*http.MaxBytesError](err)
	switch {
	case errors.Is(err, errOverloaded):
		return refuse(http.StatusTooManyRequests, "", "%v", err)
	case tooLarge:
		return refuse(http.StatusRequestEntityTooLarge, "body", "the request has more than %d bytes; send less at once, or raise --max-body-mib", s.conf.Body)
	case errors.Is(err, os.ErrDeadlineExceeded):
		return refuse(http.StatusRequestTimeout, "body", "the request did not arrive within %v", ioTimeout)
	}
	return badField("body", "the request cannot be read: %v", err)
}

// meteredBody wraps a request body, and charges the bytes that are read to the server's memory budget for all bodies. A
// body may grow only while the remaining budget is at least as large as the body itself. Large or stalled uploads
// therefore always leave memory for smaller requests.
type meteredBody struct {
	server *Server
	body   io.Reader
	read   int64
}

// Read implements io.Reader.
func (b *meteredBody) Read(p []byte) (int, error) {
	n, err := b.body.Read(p)
	b.read += int64(n)
	if n > 0 && b.server.buffered.Add(int64(n))+b.read > bodyMemory*b.server.conf.Body {
		return n, errOverloaded
	}
	return n, err
}
