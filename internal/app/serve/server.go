package serve

import (
	"context"
	"crypto/tls"
	"embed"
	"errors"
	"fmt"
	"io/fs"
	"log"
	"net"
	"net/http"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/net/netutil"

	"github.com/lockstep-ml/lockstep/internal/format/imagefile"
	"github.com/lockstep-ml/lockstep/internal/tracking/web"
	"github.com/lockstep-ml/lockstep/pkg/model"
)

//go:embed static
var static embed.FS

// The fixed limits.
const (
	maxConnections = 4096
	maxHeaderBytes = 32 << 10
	imageMemory    = 1 << 30 // of the images that are decoded at once
	headerTimeout  = 10 * time.Second
	ioTimeout      = 30 * time.Second // to read a request, and for each write of a response
	idleTimeout    = 75 * time.Second // longer than that of common load balancers
	drainTimeout   = 25 * time.Second // Kubernetes kills after 30 s
)

// Config says what a Server serves, and to whom.
type Config struct {
	// Name identifies the model in the APIs.
	Name string
	// Open loads the model, at the start and for each reload. The server closes it.
	Open func(context.Context) (*model.Model, error)
	// File, unless it is "", is watched: when it has changed, the model is reloaded.
	File string
	// Threads is the number of threads that the model computes with, at least 1.
	Threads int
	Limits
	// Token, unless it is "", is the bearer token that all but the health checks and the page need.
	Token string
	// TLS is nil for plain HTTP.
	TLS *tls.Config
	// Hosts lists the names by which clients may reach a server without token and TLS, besides IP
	// addresses and localhost.
	Hosts []string
	// Log gets reloads and failures.
	Log *log.Logger
}

// Server serves one model over HTTP.
type Server struct {
	conf     Config
	handler  http.Handler
	stats    stats
	admitted atomic.Int64 // requests
	buffered atomic.Int64 // bytes of request bodies
	streams  semaphore    // one for each text that is being generated
	images   *imagefile.Budget
	retiring sync.WaitGroup
	loaded   fs.FileInfo // of Config.File at the last load

	mu      sync.Mutex // guards current
	current *instance  // nil after Close
}

// New loads the model. The Server must be closed.
func New(ctx context.Context, conf Config) (*Server, error) {
	s := &Server{conf: conf, stats: newStats(), streams: make(semaphore, max(conf.Threads, minStreams)), images: imagefile.NewBudget(imageMemory)}
	routes, err := s.routes()
	if err != nil {
		return nil, err
	}
	s.handler = s.guard(routes)
	if s.current, err = s.load(ctx); err != nil {
		return nil, err
	}
	return s, nil
}

func (s *Server) routes() (http.Handler, error) {
	scrape, err := s.metrics()
	files, err2 := fs.Sub(static, "static")
	if err := errors.Join(err, err2); err != nil {
		return nil, err
	}
	mux := http.NewServeMux()
	handle := func(method, path string, h handler) { mux.Handle(method+" "+path, s.endpoint(path, h)) }
	handle("GET", "/healthz", status("live"))
	handle("GET", "/readyz", status("ready"))
	handle("GET", "/metrics", s.private(func(c *call) error { scrape.ServeHTTP(c, c.request); return nil }))
	handle("GET", "/model", s.private(describe))
	handle("POST", "/predict", s.private(s.admit(s.predict)))

	handle("GET", "/v2", s.private(serverMetadata))
	handle("GET", "/v2/health/live", status("live"))
	handle("GET", "/v2/health/ready", status("ready"))
	for _, path := range []string{"/v2/models/{name}", "/v2/models/{name}/versions/{version}"} {
		handle("GET", path, s.private(named(modelMetadata)))
		handle("GET", path+"/ready", s.private(named(modelReady)))
		handle("POST", path+"/infer", s.private(s.admit(named(infer))))
	}

	handle("GET", "/v1/models", s.private(listModels))
	handle("GET", "/v1/models/{name}", s.private(named(retrieveModel)))
	handle("POST", "/v1/embeddings", s.private(s.admit(embeddings)))
	handle("POST", "/v1/chat/completions", s.private(s.admit(s.chatCompletions)))
	handle("POST", "/v1/completions", s.private(s.admit(s.completions)))

	page := web.Page(files)
	for _, path := range []string{"{$}", "page.js", "page.css", "style.css", "dom.js", "icon.svg"} {
		mux.Handle("GET /"+path, page)
	}
	return mux, nil
}

// status answers a health check. The server listens only while it has a model, so it is always ready.
func status(name string) handler {
	return func(c *call) error { return c.reply(http.StatusOK, map[string]bool{name: true}) }
}

// ServeHTTP implements http.Handler.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) { s.handler.ServeHTTP(w, r) }

// Run serves at l until ctx ends, and then finishes the requests in flight. It reloads the model
// for each signal of reloads, and when Config.File has changed.
func (s *Server) Run(ctx context.Context, l net.Listener, reloads <-chan os.Signal) error {
	ctx, cancel := context.WithCancel(ctx)
	var tasks sync.WaitGroup
	defer tasks.Wait()
	defer cancel()
	server := &http.Server{Handler: s, TLSConfig: s.conf.TLS, ErrorLog: s.conf.Log, MaxHeaderBytes: maxHeaderBytes,
		ReadHeaderTimeout: headerTimeout, ReadTimeout: ioTimeout, IdleTimeout: idleTimeout}
	tasks.Go(func() { s.watch(ctx, reloads) })
	tasks.Go(func() {
		<-ctx.Done()
		drain, cancel := context.WithTimeout(context.WithoutCancel(ctx), drainTimeout)
		defer cancel()
		if server.Shutdown(drain) != nil {
			s.conf.Log.Printf("requests are still running after %v; closing their connections", drainTimeout)
			server.Close()
		}
	})
	var err error
	if l = netutil.LimitListener(l, maxConnections); s.conf.TLS == nil {
		err = server.Serve(l)
	} else {
		err = server.ServeTLS(l, "", "")
	}
	if errors.Is(err, http.ErrServerClosed) {
		return nil
	}
	return fmt.Errorf("serve: %w", err)
}

// Close waits for the requests that still use a model, and closes it.
func (s *Server) Close() {
	s.swap(nil)
	s.retiring.Wait()
}

// semaphore bounds how many goroutines do something at once. Waiters are served in order.
type semaphore chan struct{}

func (s semaphore) acquire(ctx context.Context) error {
	select {
	case s <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (s semaphore) release() { <-s }
