// Package encoders lets idle workers help the leader prepare a dataset.
//
// Before a job is queued, a child process of the leader decodes the job's images and tokenizes its texts. For a large
// dataset that would be slow on one machine, so the child splits the work into tasks of tens of milliseconds each. A
// [Pool] sends those tasks to the workers that have no job, over one gRPC stream per worker (call.go).
//
// The pool is best-effort. The child process repeats any task that fails, so a worker may be lost, or be given a job,
// at any time.
//
// Workers can also keep the images that they decode, as shards. All tasks of a shard then go to one worker (keep.go).
package encoders

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"go.uber.org/zap"
	"google.golang.org/grpc"

	"github.com/lockstep-ml/lockstep/internal/base/buildinfo"
	"github.com/lockstep-ml/lockstep/internal/intake"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

const (
	// maxEncodeMessage is the maximum size in bytes of a task or its result. Larger tasks run on the leader.
	maxEncodeMessage = 60 << 20
	// encodeTimeout is how long a worker with pending tasks may go without returning a result. A task normally takes
	// tens of milliseconds.
	encodeTimeout = 30 * time.Second
	// encodeBackoff is how long a worker gets no tasks after its stream has failed.
	encodeBackoff = 10 * time.Second
	// tasksPerThread is the number of tasks in flight for each thread of a worker. With two, a thread stays busy while
	// its previous result and its next task are on the network.
	tasksPerThread = 2
	// refreshEvery is how often the pool updates its list of idle workers.
	refreshEvery = 200 * time.Millisecond
)

var errNoEncoder = errors.New("no worker is available to encode the dataset")

// DialFunc returns the connection to a worker.
type DialFunc func(worker, address string) (*grpc.ClientConn, error)

// Pool holds the idle workers that help to encode the data of one job. Pass it to intake.WithWorkers.
type Pool struct {
	ctx  context.Context
	dial DialFunc
	log  *zap.Logger
	free func() []*pb.Hello
	work sync.WaitGroup
	// registry and eligible are the arguments of AllowKeeping.
	registry Registry
	eligible func() map[string]bool

	mu        sync.Mutex // guards the fields below
	refreshed time.Time
	workers   map[string]*encoder // by id
	done      map[string]int      // the number of finished tasks, by worker id
	asked     map[string]string   // the address of each worker that has received a task, by worker id
	repeated  int
	reused    int
	placed    map[int64]placement // the unfinished shards, by Piece.Shard
	kept      int                 // the number of finished shards
}

// encoder is the pool's record of one idle worker that can take tasks.
type encoder struct {
	hello   *pb.Hello
	call    *encodeCall // the gRPC stream that carries tasks to the worker; nil before the first task
	running int
	failed  time.Time
	// eligible is true if the worker may keep shards, and refused is true once it has had no space for one. shards is
	// the number of shards that it is writing.
	eligible, refused bool
	shards            int
}

// NewPool returns a pool for encoding the data of one job. The caller must close it. The function argument named free
// must return the idle workers that may receive the job's data, and the one named dial must return the connection to a
// worker.
func NewPool(ctx context.Context, free func() []*pb.Hello, dial DialFunc, log *zap.Logger) *Pool {
	return &Pool{ctx: ctx, free: free, dial: dial, log: log, workers: map[string]*encoder{}, done: map[string]int{}, asked: map[string]string{},
		placed: map[int64]placement{}, eligible: func() map[string]bool { return nil }}
}

// Candidates returns the idle workers that can take tasks, which are those that run the same release as the leader.
func (p *Pool) Candidates() []*pb.Hello { return slices.DeleteFunc(p.free(), runsOtherRelease) }

// runsOtherRelease reports whether a worker runs a different lockstep release. Such a worker might ignore a setting of
// a task, return a different result, and then be mistaken for a faulty machine.
func runsOtherRelease(worker *pb.Hello) bool {
	return buildinfo.CompareReleases(worker.Version, buildinfo.Version()) != 0
}

// Size returns the number of tasks that the free workers can take at once.
func (p *Pool) Size() (size int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.refreshLocked()
	for _, w := range p.workers {
		size += w.slots()
	}
	return size
}

// refreshLocked adds the workers that have become idle, and closes the streams to workers that are no longer idle.
func (p *Pool) refreshLocked() {
	if time.Since(p.refreshed) < refreshEvery {
		return
	}
	old, eligible := p.workers, p.eligible()
	p.workers, p.refreshed = map[string]*encoder{}, time.Now()
	for _, hello := range p.Candidates() {
		w := old[hello.WorkerId]
		if w != nil && w.hello.Incarnation == hello.Incarnation {
			delete(old, hello.WorkerId)
		} else {
			w = &encoder{hello: hello}
		}
		w.eligible = eligible[hello.WorkerId]
		p.workers[hello.WorkerId] = w
	}
	for _, w := range old {
		w.closeStream()
	}
}

func (w *encoder) slots() int {
	if time.Since(w.failed) < encodeBackoff {
		return 0
	}
	return tasksPerThread * int(max(w.hello.EncodingThreads, w.hello.Threads, 1))
}

func (w *encoder) closeStream() {
	if w.call != nil {
		w.call.cancel(context.Canceled)
		w.call = nil
	}
}

// Run runs one task on a worker. It prefers a worker that has the task's result cached, and otherwise picks the worker
// with the most free slots.
func (p *Pool) Run(ctx context.Context, setupNumber int, t intake.Task) ([]byte, error) {
	if len(t.Setup)+len(t.Input)+len(t.Piece.End) > maxEncodeMessage {
		return nil, errNoEncoder
	}
	tag := intake.TagOf(t.Input)
	w, call := p.acquire(setupNumber, t, tag)
	if w == nil {
		return nil, errNoEncoder
	}
	answer, err := call.run(ctx, t)
	p.mu.Lock()
	defer p.mu.Unlock()
	w.running--
	if t.Piece.Shard != 0 {
		p.settleLocked(ctx, placement{w, call}, t.Piece, answer.GetKeptSha256(), err)
	}
	if err == nil {
		p.done[w.hello.WorkerId]++
		if call.hasCached(tag) {
			p.reused++
		}
		return append(answer.Output, answer.KeptSha256...), nil
	}
	p.repeated++
	if w.call == call && call.ctx.Err() != nil && p.ctx.Err() == nil {
		p.log.Warn("a worker could not encode data, so the leader encodes it instead", zap.String("worker", w.hello.WorkerId), zap.Error(err))
		w.call, w.failed = nil, time.Now()
	}
	return nil, err
}

// acquire picks a worker for a task, reserves one of its slots, and opens a stream to it if necessary. It returns nil
// if no worker has a free slot.
func (p *Pool) acquire(setupNumber int, t intake.Task, tag intake.Tag) (*encoder, *encodeCall) {
	p.mu.Lock()
	defer p.mu.Unlock()
	var at placement
	if t.Piece.Shard != 0 {
		at = p.placeLocked(t.Piece.Shard, setupNumber, t.Setup, tag)
	} else if w := p.leastBusyLocked(tag); w != nil {
		at = placement{w, p.streamLocked(w, setupNumber, t.Setup)}
	}
	if at.worker != nil {
		at.worker.running++
	}
	return at.worker, at.call
}

func (p *Pool) leastBusyLocked(tag intake.Tag) (best *encoder) {
	most := 0
	for _, w := range p.workers {
		if w.call.hasCached(tag) { // Returning a cached result takes no CPU time, so this worker needs no free slot.
			return w
		}
		if unused := w.slots() - w.running; unused > most {
			best, most = w, unused
		}
	}
	return best
}

// streamLocked returns the stream to a worker for tasks with the given setup, and opens it if necessary.
func (p *Pool) streamLocked(w *encoder, setupNumber int, setup []byte) *encodeCall {
	// A worker ends a stream that has been idle for a minute, which is no reason to avoid that worker.
	if w.call == nil || w.call.setupNumber != setupNumber || w.running == 0 && w.call.ctx.Err() != nil {
		w.closeStream()
		call, hello := newEncodeCall(p.ctx, setupNumber, setup), w.hello
		p.work.Go(func() {
			conn, err := p.dial(hello.WorkerId, hello.Address)
			if err == nil {
				err = call.exchange(conn)
			}
			call.cancel(err)
		})
		w.call = call
		p.asked[hello.WorkerId] = hello.Address
	}
	return w.call
}

// Forget makes every worker that has received a task discard its cached results, even a worker that is no longer idle.
// It is called when a worker's result turns out to be wrong.
func (p *Pool) Forget() {
	p.mu.Lock()
	asked := maps.Clone(p.asked)
	p.mu.Unlock()
	if p.registry != nil {
		p.registry.ForgetKept()
	}

	var calls sync.WaitGroup
	for id, address := range asked {
		calls.Go(func() {
			conn, err := p.dial(id, address)
			if err == nil {
				err = forgetResults(p.ctx, conn)
			}
			if err != nil {
				p.log.Warn("a worker may have cached wrongly encoded training data, and the request to clear its cache failed. "+
					"Restart that worker", zap.String("worker", id), zap.Error(err))
			}
		})
	}
	calls.Wait()
}

// Close closes all streams. If workers finished any tasks, it returns a summary for the job's log.
func (p *Pool) Close() (notes []string) {
	defer p.work.Wait()
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, w := range p.workers {
		w.closeStream()
	}
	p.workers = nil
	if len(p.done) == 0 {
		return nil
	}
	tasks := 0
	for _, n := range p.done {
		tasks += n
	}
	note := fmt.Sprintf("%s encoded %d of the dataset's batches", strings.Join(slices.Sorted(maps.Keys(p.done)), ", "), tasks)
	if p.kept > 0 {
		note += fmt.Sprintf(", and keep them in %d shards", p.kept)
	}
	if p.reused > 0 {
		note += fmt.Sprintf("; %d were kept from an earlier preparation", p.reused)
	}
	if p.repeated > 0 {
		note += fmt.Sprintf("; %d failed on workers and were repeated", p.repeated)
	}
	return []string{note}
}
