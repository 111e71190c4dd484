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

// hashHeader is the response header that holds the SHA-256 of the model that served the request.
const hashHeader = "Lockstep-Weights-Sha256"

// statusClientClosed is the status code under which the metrics count a request whose client disconnected. nginx uses
// the same code.
const statusClientClosed = 499

// call holds the state of one HTTP request and its response.
type call struct {
	http.ResponseWriter
	request *http.Request
	body    []byte    // body is the request body. The admit middleware reads it.
	model   *instance // model is the model that serves this request. The authenticate middleware sets it.
	status  int       // status is the HTTP status that was sent, or 0 before the response has started.
}

// handler writes the response to a request, or returns an error that is sent to the client instead.
type handler func(*call) error

// refusal is an error that rejects a request with a specific HTTP status.
type refusal struct {
	status  int
	field   string // field is the request field or header that is at fault. It may be empty.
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

// endpoint adapts a handler to http.Handler. It sends the handler's error to the client, and records the request in the
// route's metrics.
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

// fail sends an error response, in the JSON format of the API that the client called.
func (c *call) fail(err error) {
	r := &refusal{status: http.StatusInternalServerError}
	errors.As(err, &r)
	var body any = err.Error()
	if strings.HasPrefix(c.request.URL.Path, "/v1/") {
		body = newOpenAIError(r.status, r.field, err)
	}
	_ = c.reply(r.status, map[string]any{"error": body}) // Ignore the error: it means that the client has disconnected.
}

// reply sends a JSON response with the given status.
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

// Write implements http.ResponseWriter. It sets a write deadline, so that a client that stops reading cannot block the
// server.
func (c *call) Write(p []byte) (int, error) {
	// Ignore the error: setting the deadline fails only if there is no connection.
	_ = http.NewResponseController(c.ResponseWriter).SetWriteDeadline(time.Now().Add(ioTimeout))
	return c.ResponseWriter.Write(p)
}
