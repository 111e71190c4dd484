package serve

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/format/imagefile"
	"github.com/lockstep-ml/lockstep/pkg/model"
)

// gate holds the batches of a model back until it is opened, and notes their sizes.
type gate struct {
	open  chan struct{}
	sizes []int
}

func hold(s *Server) *gate {
	g, b := &gate{open: make(chan struct{})}, &s.current.batcher
	compute := b.compute
	b.compute = func(records []*dataset.Record) ([]model.Prediction, error) {
		g.sizes = append(g.sizes, len(records))
		<-g.open
		return compute(records)
	}
	return g
}

// begin sends a request to /predict and waits until it blocks. It returns a function that waits for the response.
func begin(s *Server, body string) func() *httptest.ResponseRecorder {
	done := make(chan *httptest.ResponseRecorder, 1)
	go func() { done <- send(s, "/predict", body) }()
	synctest.Wait()
	return func() *httptest.ResponseRecorder { return <-done }
}

// Requests that wait are merged, whatever their formats and lengths, and get the answers that they get alone.
func TestBatchingChangesNoBit(t *testing.T) {
	for path, bodies := range map[string][]string{
		flats:             {flat, "area,city,age\n20,Chur,\n90,Basel,3\n", `{"area": "big", "city": "Bern", "age": 1}`, `{"area": 7, "city": "Chur", "age": 1}`},
		embeddingModel(t): {`["w4"]`, `["w5 w6 w7 w8 w9", "w4"]`, "text\nw7 w7\n", `[{"text": "w30 w31 w32"}]`},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := start(t, path)
			var alone []string
			for _, body := range bodies {
				alone = append(alone, send(s, "/predict", body).Body.String())
			}
			g, began := hold(s), time.Now()
			var responses []func() *httptest.ResponseRecorder
			for _, body := range bodies {
				responses = append(responses, begin(s, body))
			}
			close(g.open)
			for i, response := range responses {
				if got := response().Body.String(); got != alone[i] || !strings.Contains(got, "predictions") {
					t.Errorf("%s: batched %s, alone %s", bodies[i], got, alone[i])
				}
			}
			if !slices.Equal(g.sizes, []int{1, 4}) || time.Since(began) > 0 {
				t.Errorf("batches of %v records after %v; want 1 and 4 without a delay", g.sizes, time.Since(began))
			}
		})
	}
}

// Requests that wait for a CPU are merged, although a thread is free whenever one of them runs.
func TestRunnableRequestsShareABatch(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	const requests = 32
	batches := 0
	b := batcher{threads: make(semaphore, 1), compute: func(records []*dataset.Record) ([]model.Prediction, error) {
		batches++
		return make([]model.Prediction, len(records)), nil
	}}
	b.fit.Store(maxBatch)
	var clients sync.WaitGroup
	for range requests {
		clients.Go(func() {
			if _, err := b.predict(t.Context(), make([]*dataset.Record, 1)); err != nil {
				t.Error(err)
			}
		})
	}
	if clients.Wait(); batches > requests/2 {
		t.Errorf("%d batches for %d requests", batches, requests)
	}
}

func TestFailedBatchSparesOtherRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := start(t, flats)
		compute := s.current.batcher.compute
		s.current.batcher.compute = func(records []*dataset.Record) ([]model.Prediction, error) {
			if slices.ContainsFunc(records, func(r *dataset.Record) bool { return r.Line > 0 }) {
				panic("broken")
			}
			return compute(records)
		}
		g := hold(s)
		first, bad, good := begin(s, flat), begin(s, "area,city,age\n1,Bern,1\n"), begin(s, flat)
		close(g.open)
		if got := []int{first().Code, bad().Code, good().Code}; !slices.Equal(got, []int{200, 500, 200}) {
			t.Error(got)
		}
	})
}

// Ten times more requests than the queue or the memory for bodies holds are refused at once, and keep nothing.
func TestOverload(t *testing.T) {
	for name, limits := range map[string]Limits{"queue": {1 << 20, 1, 4}, "bodies": {int64(len(flat)), 1, 100}} {
		synctest.Test(t, func(t *testing.T) {
			s := start(t, flats, func(c *Config) { c.Limits = limits })
			g := hold(s)
			admitted := []func() *httptest.ResponseRecorder{begin(s, flat), begin(s, flat), begin(s, flat), begin(s, flat)}
			for range 40 {
				if w := send(s, "/predict", flat); w.Code != 429 || w.Header().Get("Retry-After") == "" {
					t.Fatalf("%s: %d %s", name, w.Code, w.Body)
				}
			}
			if bytes, health := s.buffered.Load(), send(s, "/healthz", "").Code; bytes != 4*int64(len(flat)) || health != 200 {
				t.Errorf("%s: %d bytes are buffered, and the health check gets %d", name, bytes, health)
			}
			close(g.open)
			for _, response := range admitted {
				decoded[any](t, response())
			}
			decoded[any](t, send(s, "/predict", flat))
		})
	}
}

// A large request waits for its turn after one batch, and small ones pass it.
func TestFewLargeRequestsAdvance(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := start(t, flats)
		large, g := s.current.large, hold(s)
		close(g.open)
		for range cap(large) {
			must(t, large.acquire(t.Context()))
		}
		response := begin(s, "area,city,age\n"+strings.Repeat("50,Bern,10\n", 2*maxBatch))
		computed := 0
		for _, size := range g.sizes {
			computed += size
		}
		decoded[any](t, send(s, "/predict", flat))
		large.release()
		if got := len(decoded[predictResponse](t, response()).Predictions); computed != maxBatch || got != 2*maxBatch || len(large) != cap(large)-1 {
			t.Errorf("%d of %d records were computed early, and %d places are taken", computed, got, len(large))
		}
	})
}

func TestImagesWaitForMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, file := start(t, resnet), read(t, photo)
		s.current.images = imagefile.NewBudget(1)
		release, err := imagefile.Reserve(imagefile.WithBudget(t.Context(), s.current.images), []byte(file))
		must(t, err)
		response := begin(s, file)
		if s.admitted.Load() != 1 {
			t.Error("the image did not wait")
		}
		release()
		decoded[any](t, response())
		decoded[any](t, send(s, "/predict", file))
	})
}

// pipes is a listener of in-memory connections, which have no buffer.
type pipes struct {
	conns  chan net.Conn
	closed chan struct{}
	once   sync.Once
}

func (p *pipes) Addr() net.Addr { return &net.TCPAddr{} }
func (p *pipes) Close() error   { p.once.Do(func() { close(p.closed) }); return nil }

func (p *pipes) Accept() (net.Conn, error) {
	select {
	case c := <-p.conns:
		return c, nil
	case <-p.closed:
		return nil, net.ErrClosed
	}
}

// running is a server whose Run has started.
type running struct {
	pipes
	reloads chan os.Signal
	stop    context.CancelFunc
	ended   chan error
}

func run(t *testing.T, s *Server) *running {
	ctx, cancel := context.WithCancel(context.Background())
	r := &running{pipes{conns: make(chan net.Conn), closed: make(chan struct{})}, make(chan os.Signal), cancel, make(chan error, 1)}
	go func() { r.ended <- s.Run(ctx, &r.pipes, r.reloads) }()
	t.Cleanup(func() { cancel(); must(t, <-r.ended) })
	return r
}

// post sends the first bytes of a request to /predict, and waits until the server blocks.
func (r *running) post(t *testing.T, length int, body string) net.Conn {
	client, server := net.Pipe()
	t.Cleanup(func() { client.Close() })
	r.conns <- server
	_, err := fmt.Fprintf(client, "POST /predict HTTP/1.1\r\nHost: localhost\r\nContent-Length: %d\r\n\r\n%s", length, body)
	must(t, err)
	synctest.Wait()
	return client
}

func statusOf(c net.Conn) (int, error) {
	response, err := http.ReadResponse(bufio.NewReader(c), nil)
	if err != nil {
		return 0, err
	}
	_, err = io.Copy(io.Discard, response.Body)
	return response.StatusCode, errors.Join(err, response.Body.Close())
}

func TestSlowClients(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := start(t, flats, func(c *Config) { c.Queue = 1 })
		r, began := run(t, s), time.Now()
		sender, reader := r.post(t, 100, "["), r.post(t, len(flat), flat)
		decoded[any](t, send(s, "/predict", flat))
		if status, err := statusOf(sender); status != 408 || time.Since(began) != ioTimeout {
			t.Errorf("a slow sender gets %d after %v: %v", status, time.Since(began), err)
		}
		time.Sleep(time.Second)
		if _, err := statusOf(reader); err == nil {
			t.Error("the server still waits for a client that does not read")
		}
	})
}

func TestClientThatLeavesFreesItsPlace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := start(t, flats)
		g, r := hold(s), run(t, s)
		first := begin(s, flat)
		must(t, r.post(t, len(flat), flat).Close())
		synctest.Wait()
		admitted := s.admitted.Load()
		close(g.open)
		if first(); admitted != 1 || len(g.sizes) != 1 {
			t.Errorf("%d requests are admitted, and the batches are %v", admitted, g.sizes)
		}
	})
}

func TestShutdownFinishesRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := start(t, flats)
		g, r := hold(s), run(t, s)
		client := r.post(t, len(flat), flat)
		r.stop()
		time.Sleep(drainTimeout / 2)
		if len(r.ended) > 0 {
			t.Error("Run has returned before the request")
		}
		close(g.open)
		if status, err := statusOf(client); status != 200 {
			t.Error(status, err)
		}
	})
}

func TestReload(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "m.safetensors")
		install := func(content string) { must(t, os.WriteFile(path, []byte(content), 0o600)) }
		install(read(t, flats))
		s := start(t, path, func(c *Config) { c.File = path })
		old := s.current.SHA256()
		g, r := hold(s), run(t, s)
		computing, waiting := begin(s, flat), begin(s, flat)
		expect := func(reloads, failed int64, body string) string {
			t.Helper()
			time.Sleep(5 * pollInterval)
			if a, b := s.stats.reloads.Load(), s.stats.failedReloads.Load(); a != reloads || b != failed {
				t.Errorf("%d reloads and %d failures, want %d and %d", a, b, reloads, failed)
			}
			return decoded[predictResponse](t, send(s, "/predict", body)).SHA256
		}

		install(read(t, fruit))
		next := expect(1, 0, apple)
		close(g.open)
		if a, b := decoded[predictResponse](t, computing()), decoded[predictResponse](t, waiting()); a.SHA256 != old || b.SHA256 != old || next == old {
			t.Errorf("requests from before the swap were answered by %s and %s; the old model is %s", a.SHA256, b.SHA256, old)
		}
		install(read(t, flats)[:500])
		if expect(1, 1, apple) != next {
			t.Error("a bad file has changed the model")
		}
		r.reloads <- syscall.SIGHUP
		expect(1, 2, apple)
		install(read(t, flats))
		if expect(2, 2, flat) != old {
			t.Error("the repaired file is not served")
		}
	})
}
