package serve

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"
)

// hashHeader has the SHA-256 of the model that answered.
const hashHeader = "Lockstep-Weights-Sha256"

// statusClientClosed is what the metrics call a request whose client left, as nginx does.
const statusClientClosed = 499

// call is a request with its response.
type call struct {
	http.ResponseWriter
	request *http.Request
	body    []byte    // set by admit
	model   *instance // set by private
	status  int       // 0 until the response has begun
}

// handler answers a call, or returns the error to answer with.
type handler func(*call) error

// refusal is an error in a request, with its HTTP status.
type refusal struct {
	status  int
	field   string // or ""
	message string
}

func (r *refusal) Error() string {
	if r.field == "" {
		return r.message
	}
	return r.field + ": " + r.message
}

func refuse(status int, field, format string, args ...any) error {
	return &refusal{status, field, fmt.Sprintf(format, args...)}
}

func badField(field, format string, args ...any) error {
	return refuse(http.StatusBadRequest, field, format, args...)
}

// endpoint runs a handler, answers its error, and records the metrics of its route.
func (s *Server) endpoint(route string, h handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		c, began := &call{ResponseWriter: w, request: r}, time.Now()
		switch err := h(c); {
		case err == nil:
		case errors.Is(err, context.Canceled):
			c.status = statusClientClosed
		case c.status == 0:
			c.fail(err)
			if c.status == http.StatusInternalServerError {
				s.conf.Log.Printf("%s: %v", route, err)
			}
		}
		s.stats.requests.Observe(time.Since(began).Seconds(), route, strconv.Itoa(cmp.Or(c.status, http.StatusOK)))
	})
}

// fail answers with an error, in the form of the API that was called.
func (c *call) fail(err error) {
	r := &refusal{status: http.StatusInternalServerError}
	errors.As(err, &r)
	var body any = err.Error()
	if strings.HasPrefix(c.request.URL.Path, "/v1/") {
		body = newOpenAIError(r.status, r.field, err)
	}
	_ = c.reply(r.status, map[string]any{"error": body}) // the client has gone
}

// reply answers with JSON.
func (c *call) reply(status int, v any) error {
	text, err := json.Marshal(v)
	if err != nil {
		return err
	}
	return c.send(status, "application/json", append(text, '\n'))
}

func (c *call) send(status int, contentType string, body []byte) error {
	c.Header().Set("Content-Type", contentType)
	c.Header().Set("Content-Length", strconv.Itoa(len(body)))
	c.WriteHeader(status)
	_, err := c.Write(body)
	return err
}

// WriteHeader implements http.ResponseWriter.
func (c *call) WriteHeader(status int) {
	c.status = status
	c.ResponseWriter.WriteHeader(status)
}

// Write implements http.ResponseWriter, with a deadline for a client that does not read.
func (c *call) Write(p []byte) (int, error) {
	_ = http.NewResponseController(c.ResponseWriter).SetWriteDeadline(time.Now().Add(ioTimeout)) // fails only without a connection
	return c.ResponseWriter.Write(p)
}
