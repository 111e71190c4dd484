package worker

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/lockstep-ml/lockstep/internal/models/checkpoint"
	"github.com/lockstep-ml/lockstep/internal/perf/timeline"
	"github.com/lockstep-ml/lockstep/internal/task/heldout"
	"github.com/lockstep-ml/lockstep/internal/transport/session"
	"github.com/lockstep-ml/lockstep/pkg/shard"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// The simulation runs whole jobs, with several workers and a coordinator, in one process
// under fake time. At every call that a generation makes to its surroundings, the worker may
// be killed. From then on nobody sees anything that it does, but its disk survives.
//
// The simulation of internal/testing/sim has the real coordinators, network and disks, but there processes
// die only while all goroutines wait, so never within a step.

var errKilled = errors.New("killed")

// All simulations run the same job: 2 epochs of 5 steps, the last one with fewer records.
const (
	simID      = "toy-1"
	simLanes   = 4
	simBatch   = 8
	simRecords = 37
	simTest    = 11
	simEpochs  = 2
)

// simNet connects the workers of a simulation.
type simNet struct {
	mu      sync.Mutex            // guards rings
	rings   map[string]*simRing   // by job and generation
	workers map[string]*simWorker // by address

	localSteps int  // of the job
	refits     bool // the job ends with a refit
	stopAfter  int  // the number of epochs after which the job stops early; 0 means never
	continued  bool // the job has start weights
}

// simRing sums vectors when all ranks have contributed theirs to a meeting.
type simRing struct {
	net     *simNet
	members []string

	mu      sync.Mutex // guards what follows
	meeting *meeting
	broken  chan struct{}
	blamed  int
}

type meeting struct {
	vectors map[int][]int32
	done    chan struct{}
}

func (r *simRing) fail(rank int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	select {
	case <-r.broken:
	default:
		r.blamed = rank
		close(r.broken)
	}
}

// sum adds v to the meeting of its round and waits for the others.
func (r *simRing) sum(ctx context.Context, rank int, v []int32) error {
	r.mu.Lock()
	select {
	case <-r.broken:
		r.mu.Unlock()
		return r.blame()
	default:
	}
	if r.meeting == nil {
		r.meeting = &meeting{vectors: map[int][]int32{}, done: make(chan struct{})}
	}
	m := r.meeting
	m.vectors[rank] = slices.Clone(v)
	if len(m.vectors) == len(r.members) {
		r.meeting = nil
		close(m.done)
	}
	r.mu.Unlock()
	timeout := time.NewTimer(time.Minute)
	defer timeout.Stop()
	select {
	case <-m.done:
	case <-ctx.Done():
		return ctx.Err()
	case <-timeout.C:
		return errors.New("ring: timeout")
	case <-r.broken:
		select {
		case <-m.done: // the sum was complete before the ring broke
		default:
			return r.blame()
		}
	}
	clear(v)
	for _, part := range m.vectors {
		for i := range v {
			v[i] += part[i]
		}
	}
	return nil
}

func (r *simRing) blame() error {
	return &brokenError{suspect: r.members[r.blamed], err: fmt.Errorf("ring: lost %s", r.members[r.blamed])}
}

// simSeat is one rank's end of a simRing.
type simSeat struct {
	*simRing
	rank   int
	worker *simProcess
}

// Near is true for some of the ranks: the order of the sums must be the same for all.
func (s *simSeat) Near() bool { return s.rank%2 == 1 }
func (s *simSeat) Rank() int  { return s.rank }
func (s *simSeat) Size() int  { return len(s.members) }

func (s *simSeat) SumInt32(ctx context.Context, v []int32) error {
	if err := s.worker.point("before sum"); err != nil {
		return err
	}
	if err := s.sum(ctx, s.rank, v); err != nil {
		return err
	}
	return s.worker.point("after sum")
}

func (s *simSeat) SumPackedWith(ctx context.Context, v []int32, _ int, exact []int32) error {
	both := slices.Concat(v, exact)
	err := s.SumInt32(ctx, both)
	copy(exact, both[copy(v, both):])
	return err
}

func (s *simSeat) StartPacked(ctx context.Context, v []int32, _ int) error { return s.SumInt32(ctx, v) }

// Gather sums the parts, each with zeros from the other ranks.
func (s *simSeat) Gather(ctx context.Context, parts [][]int32) error {
	for rank, part := range parts {
		if rank != s.rank {
			clear(part)
		}
		if err := s.SumInt32(ctx, part); err != nil {
			return err
		}
	}
	return nil
}

func (s *simSeat) Sent() int64 { return 0 }

func (s *simSeat) SumFloat32(context.Context, []float32) error { return errors.New("not simulated") }

// simWorker is one machine with a disk. It runs one process after another.
type simWorker struct {
	net  *simNet
	id   string
	disk map[checkpoint.Cursor][]byte

	killAt   atomic.Int64 // the point at which to die; 0 means never
	killNext []int64      // the same for later processes, counted from their start
	points   atomic.Int64
	where    atomic.Pointer[string] // the name of the point at which it last died
	panicAt  atomic.Value           // the name of the point at which to panic, if any

	now atomic.Pointer[simProcess]
}

// simProcess is one process of a simWorker.
type simProcess struct {
	*simWorker
	*exports
	dead     chan struct{}
	kill     func()
	outbox   *session.Outbox
	reporter *reporter
	orders   chan session.Order
	stopped  chan struct{}
	after    func(point string) // if not nil, called at every point
}

// point is called whenever the process touches its surroundings. It returns errKilled if the
// process is dead.
func (w *simProcess) point(name string) error {
	if !w.alive() {
		return errKilled
	}
	if w.after != nil {
		w.after(name)
	}
	if w.panicAt.Load() == name {
		panic("boom")
	}
	if w.points.Add(1) == w.killAt.Load() {
		w.where.Store(&name)
		w.kill()
		return errKilled
	}
	return nil
}

func (w *simProcess) hook(name string) { _ = w.point(name) }

// newProcess returns a process that is not running yet.
func (w *simWorker) newProcess() (*simProcess, context.Context) {
	ctx, cancel := context.WithCancel(context.Background())
	p := &simProcess{simWorker: w, exports: newExports(), dead: make(chan struct{}), outbox: session.NewOutbox(), reporter: &reporter{}, orders: make(chan session.Order), stopped: make(chan struct{})}
	p.outbox.Begin()
	p.kill = sync.OnceFunc(func() { close(p.dead); cancel() })
	w.now.Store(p)
	return p, ctx
}

// agent returns what the process runs, unless a test changes it.
func (w *simProcess) agent() *agent {
	return &agent{
		use: func(string) func() { return func() {} }, released: func(*pb.Release) {},
		watch: func() func() bool { return func() bool { return false } },
		world: w, id: w.id, orders: w.orders, prepare: w.prepare, newest: w.newest, save: w.save,
		outbox: w.outbox, reporter: w.reporter, times: timeline.New(), log: zap.NewNop(),
	}
}

func (w *simProcess) run(ctx context.Context, a *agent) {
	go func() {
		defer close(w.stopped)
		_ = a.run(ctx)
	}()
}

// start starts a new process.
func (w *simWorker) start() {
	p, ctx := w.newProcess()
	p.run(ctx, p.agent())
}

func (w *simProcess) alive() bool {
	select {
	case <-w.dead:
		return false
	default:
		return true
	}
}

func (w *simProcess) connect(ctx context.Context, a *pb.Assignment, rank int) (ring, func(), error) {
	if err := w.point("connect"); err != nil {
		return nil, nil, err
	}
	w.net.mu.Lock()
	defer w.net.mu.Unlock()
	key := fmt.Sprint(a.JobId, a.Generation)
	r := w.net.rings[key]
	if r == nil {
		r = &simRing{net: w.net, broken: make(chan struct{})}
		for _, m := range a.Members {
			r.members = append(r.members, m.WorkerId)
		}
		w.net.rings[key] = r
	}
	return &simSeat{r, rank, w}, func() { r.fail(rank) }, nil
}

// fetch loses the end of the state if its source or this process dies in the middle.
func (w *simProcess) fetch(ctx context.Context, from *pb.Member, want *pb.FetchStateRequest, whole bool, through func(io.Reader) io.Reader, use func(io.Reader) error) error {
	if err := w.point("before fetch"); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	var data []byte
	source := w.net.workers[from.Address].now.Load()
	err := source.exports.serve(ctx, exportOf(want), func(c *pb.StateChunk) error {
		data = append(data, c.Data...)
		return nil
	})
	if err != nil {
		return errors.New(err.Error()) // a real network transfers only the text
	}
	if err := errors.Join(source.point("send"), w.point("after fetch")); err != nil {
		if whole {
			return err
		}
		data = data[:len(data)-64]
	}
	return use(through(bytes.NewReader(data)))
}

func (w *simProcess) publish(want *pb.FetchStateRequest, size int64, encode func(io.Writer) error) func() {
	return w.exports.publish(want, size, func(to io.Writer) error {
		if err := w.point("encode"); err != nil {
			return err
		}
		return encode(to)
	})
}

func (w *simProcess) prepare(_ context.Context, a *pb.Assignment) (*task, error) {
	train, test := simDealers()
	t := &task{
		job: a.JobId, digest: "d", metrics: []string{"m"}, checkpointEvery: 3, checkpointKeep: 2, digestEvery: 2,
		span: span{Epochs: simEpochs, StepsPerEpoch: train.StepsPerEpoch(), Steps: simEpochs*train.StepsPerEpoch() - 1},
		newLearner: func(_ []int, old learner) (learner, error) {
			if old != nil {
				return old, nil
			}
			l := newToy(simLanes, w.hook)
			l.stopAfter = w.net.stopAfter
			return l, nil
		},
		localSteps: w.net.localSteps, evaluatesStart: w.net.continued, judgesStart: true,
		replicas: func(l learner) replicas { return newToyReplicas(l.(*toy)) },
		saveModel: func(r *replica, _ *heldout.Result) (finished, error) {
			l := r.learner
			return finished{l.(*toy).weights(), func(context.Context) error { return w.point("store model") }}, w.point("save model")
		},
		close: func() error { return nil },
	}
	t.train = func(_ context.Context, lanes []int, from position) (batches, error) {
		read := func(point string) {
			time.Sleep(time.Millisecond) // steps take time
			w.hook(point)
		}
		return &toyBatches{dealer: train, lanes: lanes, at: from, hook: read}, nil
	}
	tested := measured{steps: test.StepsPerEpoch(), open: func(_ context.Context, lanes []int) (batches, error) {
		return &toyBatches{dealer: test, lanes: lanes, hook: w.hook}, nil
	}}
	t.epochEnd, t.jobEnd = &measured{validation: true, open: tested.open, steps: tested.steps}, &tested
	if w.net.refits { // the records do not matter, only that there are others
		all := simDealer(simRecords + 2*simTest)
		t.span.RefitPass = all.StepsPerEpoch()
		t.refit = &refitData{steps: all.StepsPerEpoch(), setLength: func(learner, int) {}, open: func(_ context.Context, lanes []int, pass, step int) batches {
			return &toyBatches{dealer: all, lanes: lanes, at: position{Epoch: pass, Step: step}, hook: func(point string) {
				time.Sleep(time.Millisecond)
				w.hook(point)
			}}
		}}
	}
	return t, w.point("prepare")
}

func simManifest(n int64) *shard.Manifest {
	m := &shard.Manifest{Version: shard.Version, Records: n, Window: 5, Shards: shard.Cut(n, 1<<12),
		Planes: []shard.Plane{{Role: shard.RoleX, Type: shard.U8, Count: 1}}}
	for i := range m.Shards {
		m.Shards[i].SHA256 = strings.Repeat("0", 64)
	}
	return m
}

func simDealer(records int64) *shard.Sampler {
	d, err := shard.NewSampler(simManifest(records), 7, simLanes, simBatch)
	if err != nil {
		panic(err)
	}
	return d
}

func simDealers() (train, test *shard.Sampler) {
	test, err := shard.Sequential(simManifest(simTest), simLanes, simBatch)
	if err != nil {
		panic(err)
	}
	return simDealer(simRecords), test
}

func (w *simProcess) newest(_ string, decode checkpoint.Decoder) (*checkpoint.State, error) {
	var best *checkpoint.Cursor
	for c := range w.disk {
		if best == nil || best.Before(c) {
			best = &c
		}
	}
	if best == nil {
		return nil, nil
	}
	return decode(bytes.NewReader(w.disk[*best]))
}

func (w *simProcess) save(_ string, _ int, s *checkpoint.State, written func()) (checkpoint.Entry, error) {
	if err := w.point("before save"); err != nil {
		return checkpoint.Entry{}, err
	}
	var b bytes.Buffer
	sha, n, err := checkpoint.Encode(&b, s)
	if err != nil {
		return checkpoint.Entry{}, err
	}
	written()
	time.Sleep(time.Millisecond) // syncing takes time, while steps continue
	if !w.alive() {
		return checkpoint.Entry{}, errKilled
	}
	w.disk[s.Cursor] = b.Bytes()
	return checkpoint.Entry{Cursor: s.Cursor, SHA256: sha, Bytes: n}, w.point("after save")
}
