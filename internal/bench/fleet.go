package bench

import (
	"context"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"
	"google.golang.org/grpc"

	"github.com/lockstep-ml/lockstep/internal/base/buildinfo"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	"github.com/lockstep-ml/lockstep/internal/transport/session"
	"github.com/lockstep-ml/lockstep/internal/transport/tunnel"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// These constants set the timing of the simulated workers' training.
const (
	fleetSteps        = 10                     // steps per second
	fleetEpoch        = 300                    // steps per epoch, after which every worker saves a checkpoint
	fleetStart        = 200 * time.Millisecond // time from a job's assignment to its first step
	throughputSeconds = 5                      // seconds between two reports of a worker's throughput, as in pkg/worker
)

// maxStarting limits the number of simulated workers that connect at once. They all share one process, in which
// thousands of simultaneous TLS handshakes would take so long that the workers time out.
const maxStarting = 64

// fleet simulates many workers in one process. Each has its own certificate and port, and uses the real worker code for
// its session with the coordinators. The workers send realistic reports, but compute nothing.
type fleet struct {
	coordinators []string
	all          []*fakeWorker
	workers      sync.WaitGroup

	mu   sync.Mutex // guards jobs
	jobs map[string]*fakeProgress
}

// fakeProgress describes the progress of a simulated job, which is a function of time alone.
type fakeProgress struct {
	generation uint64
	began      time.Time // began is the time of the first step on the job's current set of workers.
	done       int64     // done is the number of steps that the job had completed before it got its current set of workers.
}

func (p fakeProgress) steps(now time.Time) int64 {
	if p.generation == 0 {
		return 0
	}
	return p.done + max(0, int64(now.Sub(p.began).Seconds()*fleetSteps))
}

func cursorAt(steps int64) *pb.Cursor {
	return &pb.Cursor{Epoch: int32(steps / fleetEpoch), Step: steps % fleetEpoch}
}

// startFleet starts n simulated workers, which stop when ctx is canceled. issue returns each worker's certificate.
func startFleet(ctx context.Context, coordinators []string, n int, issue func(name string) (secure.Config, error)) (*fleet, error) {
	f := &fleet{coordinators: coordinators, jobs: map[string]*fakeProgress{}}
	for i := range n {
		w := &fakeWorker{id: fmt.Sprintf("w%05d", i+1), outbox: session.NewOutbox()}
		if err := w.listen(issue); err != nil {
			for _, w := range f.all {
				w.listener.Close()
			}
			return nil, fmt.Errorf("worker %d of %d: %w", i+1, n, err)
		}
		f.all = append(f.all, w)
	}
	f.workers.Go(func() {
		for i, w := range f.all {
			for i >= maxStarting && f.all[i-maxStarting].verdict.Load() == nil && ctx.Err() == nil {
				time.Sleep(time.Millisecond)
			}
			// Serve returns when the method fleet.work stops the server.
			f.workers.Go(func() { _ = w.server.Serve(w.listener) })
			f.workers.Go(func() { f.work(ctx, w, i) })
		}
	})
	return f, nil
}

// absent returns the number of workers that have no session.
func (f *fleet) absent() int {
	return f.count(func(w *fakeWorker) bool { return !w.connected.Load() })
}

// unchecked returns the number of workers that the leader has not yet verified as reachable in their current session.
func (f *fleet) unchecked() int {
	return f.count(func(w *fakeWorker) bool { return !w.connected.Load() || !w.reached.Load() })
}

func (f *fleet) count(match func(*fakeWorker) bool) (n int) {
	for _, w := range f.all {
		if match(w) {
			n++
		}
	}
	return n
}

// join returns the progress of a job for a worker that has been assigned to it. The first worker to join a new
// generation (set of workers) restarts the job's clock.
func (f *fleet) join(job string, generation uint64, now time.Time) fakeProgress {
	f.mu.Lock()
	defer f.mu.Unlock()
	p := f.jobs[job]
	if p == nil {
		p = &fakeProgress{}
		f.jobs[job] = p
	}
	if generation > p.generation {
		*p = fakeProgress{generation: generation, began: now.Add(fleetStart), done: p.steps(now)}
	}
	return *p
}

// fakeWorker is one simulated worker of a fleet.
type fakeWorker struct {
	id       string
	outbox   *session.Outbox
	dial     []grpc.DialOption
	server   *grpc.Server
	listener net.Listener

	connected, reached atomic.Bool
	verdict            atomic.Pointer[pb.Reachability]

	mu             sync.Mutex // guards what follows
	job            *pb.Assignment
	plan           fakeProgress
	reportedSteps  int64 // reportedSteps is the number of steps reported so far.
	reportedEpochs int64 // reportedEpochs is the number of epochs whose checkpoint has been reported.
}

// listen opens the port that the leader connects to when it checks that the worker is reachable.
func (w *fakeWorker) listen(issue func(name string) (secure.Config, error)) error {
	security, err := issue(w.id)
	if err != nil {
		return err
	}
	creds, err := secure.ServerOption(security, loopback+":0")
	if err != nil {
		return err
	}
	if w.dial, err = secure.WorkerDialOptions(security); err != nil {
		return err
	}
	w.server = grpc.NewServer(creds)
	pb.RegisterTunnelsServer(w.server, tunnel.NewEndpoint(tunnel.Config{ID: w.id, Incarnation: w.id}))
	w.listener, err = net.Listen("tcp", loopback+":0")
	return err
}

// work runs simulated worker number i until ctx is canceled.
func (f *fleet) work(ctx context.Context, w *fakeWorker, i int) {
	defer w.server.Stop()
	orders := make(chan session.Order)
	s := &session.Session{
		Coordinators: f.coordinators, Dial: w.dial, Timeout: 3 * time.Second,
		Hello: w.hello, Heartbeat: w.heartbeat, Progress: w.progress, Outbox: w.outbox, Orders: orders, Connected: &w.connected, Log: zap.NewNop(),
		Opened: func(string, time.Duration) { w.reached.Store(false) },
		Checked: func(r *pb.Reachability) {
			w.verdict.Store(r)
			w.reached.Store(r.Problem == "")
		},
	}
	var talk sync.WaitGroup
	talk.Go(func() { _ = s.Run(ctx) }) // Run returns when ctx is canceled.
	defer talk.Wait()
	second := time.NewTicker(time.Second)
	defer second.Stop()
	for n := i; ; {
		select {
		case o := <-orders:
			w.applyOrder(o, func(a *pb.Assignment) fakeProgress { return f.join(a.JobId, a.Generation, time.Now()) })
		case now := <-second.C:
			n++
			w.report(now, n%throughputSeconds == 0)
		case <-ctx.Done():
			return
		}
	}
}

func (w *fakeWorker) hello() *pb.Hello {
	w.mu.Lock()
	defer w.mu.Unlock()
	h := &pb.Hello{WorkerId: w.id, Address: w.listener.Addr().String(), Incarnation: w.id, Isa: "none", Threads: 1, Version: buildinfo.Version(), Edition: buildinfo.Protocol, MemoryBytes: 1 << 34}
	h.Tunnels, h.Reachability = true, w.verdict.Load()
	if w.job != nil {
		h.Held = []*pb.Held{{JobId: w.job.JobId, Cursor: cursorAt(w.plan.steps(time.Now())), Generation: w.job.Generation}}
	}
	return h
}

func (w *fakeWorker) heartbeat() *pb.Heartbeat {
	return &pb.Heartbeat{Load: &pb.Load{
		RecordsPerSecond: fleetSteps, MemoryBytes: 1 << 30, RingBytesPerSecond: 1e8,
		StepSeconds: map[string]float64{"data": 0.001, "forward": 0.03, "backward": 0.05, "waiting": 0.01, "update": 0.009, "ring": 0.05},
	}}
}

// applyOrder applies an order from the leader, which releases the worker from a job or assigns it to one.
func (w *fakeWorker) applyOrder(o session.Order, join func(*pb.Assignment) fakeProgress) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if r := o.Release; r != nil && w.job != nil && r.JobId == w.job.JobId && r.Generation >= w.job.Generation {
		w.outbox.Forget(r.JobId)
		w.job = nil
	}
	if a := o.Assignment; a != nil && (w.job == nil || a.JobId != w.job.JobId || a.Generation > w.job.Generation) {
		w.job, w.plan = a, join(a)
		w.reportedSteps, w.reportedEpochs = w.plan.done, w.plan.done/fleetEpoch
	}
}

// progress returns the progress report that rank 0 sends twice per second. It returns nil on other ranks. If the
// argument is true, the report includes every past epoch and is sent even if there is no new step.
func (w *fakeWorker) progress(all bool) *pb.Progress {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.job == nil || w.job.Members[0].WorkerId != w.id {
		return nil
	}
	steps := w.plan.steps(time.Now())
	if steps == w.reportedSteps && !all {
		return nil
	}
	p := &pb.Progress{JobId: w.job.JobId, Generation: w.job.Generation, Cursor: cursorAt(steps), RecordsPerSecond: 10 * fleetSteps}
	for n := w.reportedSteps + 1; n <= steps; n++ {
		p.Points = append(p.Points, &pb.StepPoint{
			GlobalStep: n, Cursor: cursorAt(n), Loss: 1 / float64(n), Metrics: map[string]float64{"accuracy": 0.5}, RecordsPerSecond: 10 * fleetSteps, LearningRate: 0.1,
		})
	}
	first := w.reportedSteps / fleetEpoch
	if all {
		first = 0
	}
	for e := first; e < steps/fleetEpoch; e++ {
		p.History = append(p.History, &pb.EpochResult{Epoch: int32(e), TrainLoss: 1 / float64(e+1), TrainMetrics: map[string]float64{"accuracy": 0.5}, Seconds: fleetEpoch / fleetSteps, GlobalStep: (e + 1) * fleetEpoch})
	}
	w.reportedSteps = steps
	return p
}

// report sends the messages that come from every rank: a notice for each new checkpoint and, if throughput is set, the
// worker's throughput.
func (w *fakeWorker) report(now time.Time, throughput bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.job == nil {
		return
	}
	job := w.job.JobId
	if throughput {
		w.outbox.Fact(job, "pace", &pb.ConnectRequest{Message: &pb.ConnectRequest_Pace{Pace: &pb.Pace{JobId: job, Generation: w.job.Generation, RecordsPerSecond: 10 * fleetSteps}}})
	}
	if epochs := w.plan.steps(now) / fleetEpoch; epochs > w.reportedEpochs {
		w.reportedEpochs = epochs
		w.outbox.Fact(job, "checkpoint", &pb.ConnectRequest{Message: &pb.ConnectRequest_CheckpointSaved{CheckpointSaved: &pb.CheckpointSaved{
			JobId: job, Cursor: cursorAt(epochs * fleetEpoch), Sha256: fmt.Sprintf("%064x", epochs), Bytes: 1 << 20,
		}}})
	}
}
