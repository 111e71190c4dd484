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
	"github.com/lockstep-ml/lockstep/internal/web"
	"github.com/lockstep-ml/lockstep/pkg/model"
)

//go:embed static
var static embed.FS

// These limits are not configurable.
const (
	maxConnections = 4096
	maxHeaderBytes = 32 << 10
	imageMemory    = 1 << 30 // imageMemory is the memory budget, in bytes, for all images that are being decoded at once.
	headerTimeout  = 10 * time.Second
	ioTimeout      = 30 * time.Second // ioTimeout applies to reading a request, and to each write of a response.
	idleTimeout    = 75 * time.Second // idleTimeout is longer than the idle timeout of common load balancers.
	drainTimeout   = 25 * time.Second // drainTimeout is shorter than the 30 s after which Kubernetes kills a terminating pod.
)

// Config specifies the model that a Server serves, and who may access it.
type Config struct {
	// Name identifies the model in the APIs.
	Name string
	// Open loads the model. It is called at startup and for each reload. The server closes the returned model.
	Open func(context.Context) (*model.Model, error)
	// File, if not empty, is the path of a file to watch. The model is reloaded when that file changes.
	File string
	// Threads is the number of threads that the model computes with, at least 1.
	Threads int
	Limits
	// Token, if not empty, is the bearer token that clients must send. Only the health checks and the web UI's static
	// files are served without it.
	Token string
	// TLS is the configuration for HTTPS. If it is nil, the server uses plain HTTP.
	TLS *tls.Config
	// Hosts lists the host names that clients may use, in addition to IP addresses and localhost. It is enforced only
	// if the server has neither a token nor TLS.
	Hosts []string
	// Log receives messages about reloads and failures.
	Log *log.Logger
}

// Server serves one model over HTTP.
type Server struct {
	conf     Config
	handler  http.Handler
	stats    stats
	admitted atomic.Int64 // number of requests in the queue
	buffered atomic.Int64 // total bytes of buffered request bodies
	streams  semaphore    // streams limits the number of concurrent text generations.
	images   *imagefile.Budget
	retiring sync.WaitGroup
	loaded   fs.FileInfo // loaded is the state of Config.File when the model was last loaded.

	mu      sync.Mutex // guards current
	current *instance  // current is the model that serves new requests. It is nil after Close.
}

// New loads the model and returns a Server for it. The caller must close the Server.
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
	handle("GET", "/metrics", s.authenticate(func(c *call) error { scrape.ServeHTTP(c, c.request); return nil }))
	handle("GET", "/model", s.authenticate(describe))
	handle("POST", "/predict", s.authenticate(s.admit(s.predict)))

	handle("GET", "/v2", s.authenticate(serverMetadata))
	handle("GET", "/v2/health/live", status("live"))
	handle("GET", "/v2/health/ready", status("ready"))
	for _, path := range []string{"/v2/models/{name}", "/v2/models/{name}/versions/{version}"} {
		handle("GET", path, s.authenticate(checkModelPath(modelMetadata)))
		handle("GET", path+"/ready", s.authenticate(checkModelPath(modelReady)))
		handle("POST", path+"/infer", s.authenticate(s.admit(checkModelPath(infer))))
	}

	handle("GET", "/v1/models", s.authenticate(listModels))
	handle("GET", "/v1/models/{name}", s.authenticate(checkModelPath(retrieveModel)))
	handle("POST", "/v1/embeddings", s.authenticate(s.admit(embeddings)))
	handle("POST", "/v1/chat/completions", s.authenticate(s.admit(s.chatCompletions)))
	handle("POST", "/v1/completions", s.authenticate(s.admit(s.completions)))

	page := web.Page(files)
	for _, path := range []string{"{$}", "page.js", "prediction.js", "page.css", "style.css", "dom.js", "icon.svg"} {
		mux.Handle("GET /"+path, page)
	}
	return mux, nil
}

// status returns a handler for a health check. The check always succeeds, because the server listens only while it has
// a model.
func status(name string) handler {
	return func(c *call) error { return c.reply(http.StatusOK, map[string]bool{name: true}) }
}

// ServeHTTP implements http.Handler.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) { s.handler.ServeHTTP(w, r) }

// Run serves HTTP on the listener until ctx is done, and then finishes the requests in flight. It reloads the model
// whenever a signal arrives on the reloads channel, or Config.File changes.
func (s *Server) Run(ctx context.Context, l net.Listener, reloads <-chan os.Signal) error {
	ctx, cancel := context.WithCancel(ctx)
	var tasks sync.WaitGroup
	defer tasks.Wait()
	defer cancel()
	server := &http.Server{Handler: s, TLSConfig: s.conf.TLS, ErrorLog: s.conf.Log, MaxHeaderBytes: maxHeaderBytes,
		ReadHeaderTimeout: headerTimeout, ReadTimeout: ioTimeout, IdleTimeout: idleTimeout}
	tasks.Go(func() { s.watch(ctx, reloads) })
	// On shutdown, give the requests in flight some time to finish before closing their connections.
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
	l = netutil.LimitListener(l, maxConnections)
	if s.conf.TLS == nil {
		err = server.Serve(l)
	} else {
		err = server.ServeTLS(l, "", "")
	}
	if errors.Is(err, http.ErrServerClosed) {
		return nil
	}
	return fmt.Errorf("serve: %w", err)
}

// Close waits for all requests that are still using the model, and then closes the model.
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
