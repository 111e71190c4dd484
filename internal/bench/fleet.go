package bench

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/lockstep-ml/lockstep/internal/base/buildinfo"
	"github.com/lockstep-ml/lockstep/internal/transport/session"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// How the workers of a fleet pretend to train.
const (
	fleetSteps        = 10                     // steps per second
	fleetEpoch        = 300                    // steps per epoch, after which every worker saves a checkpoint
	fleetStart        = 200 * time.Millisecond // from an assignment to the first step
	throughputSeconds = 5                      // seconds between two reports of a worker's throughput, as in pkg/worker
)

// fleet is many workers in one process. They keep sessions with the code of real workers, and
// report what real workers would, but compute nothing.
type fleet struct {
	coordinators []string
	connected    []atomic.Bool // for each worker
	workers      sync.WaitGroup

	mu   sync.Mutex // guards jobs
	jobs map[string]*fakeProgress
}

// fakeProgress is the progress of a job, which depends only on the time.
type fakeProgress struct {
	generation uint64
	began      time.Time // when the generation does its first step
	done       int64     // steps done before that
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

// startFleet starts n workers, which end with ctx.
func startFleet(ctx context.Context, coordinators []string, n int) *fleet {
	f := &fleet{coordinators: coordinators, connected: make([]atomic.Bool, n), jobs: map[string]*fakeProgress{}}
	for i := range n {
		f.workers.Go(func() { f.work(ctx, i) })
	}
	return f
}

// absent returns the number of workers that have no session.
func (f *fleet) absent() (n int) {
	for i := range f.connected {
		if !f.connected[i].Load() {
			n++
		}
	}
	return n
}

// join returns the progress of a job from the moment in which the first worker joins the generation.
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

// fakeWorker is one worker of a fleet.
type fakeWorker struct {
	id     string
	outbox *session.Outbox

	mu   sync.Mutex // guards what follows
	job  *pb.Assignment
	plan fakeProgress
	told int64 // steps that were reported
	kept int64 // epochs whose checkpoint was reported
}

func (f *fleet) work(ctx context.Context, i int) {
	w := &fakeWorker{id: fmt.Sprintf("w%05d", i+1), outbox: session.NewOutbox()}
	orders := make(chan session.Order)
	s := &session.Session{
		Coordinators: f.coordinators, Dial: []grpc.DialOption{grpc.WithTransportCredentials(insecure.NewCredentials())}, Timeout: 3 * time.Second,
		Hello: w.hello, Heartbeat: w.heartbeat, Progress: w.progress, Outbox: w.outbox, Orders: orders, Connected: &f.connected[i], Log: zap.NewNop(),
	}
	var talk sync.WaitGroup
	talk.Go(func() { _ = s.Run(ctx) }) // it ends with ctx
	defer talk.Wait()
	second := time.NewTicker(time.Second)
	defer second.Stop()
	for n := i; ; {
		select {
		case o := <-orders:
			w.obey(o, func(a *pb.Assignment) fakeProgress { return f.join(a.JobId, a.Generation, time.Now()) })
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
	h := &pb.Hello{WorkerId: w.id, Address: "127.0.0.1:1", Incarnation: w.id, Isa: "none", Threads: 1, Version: buildinfo.Version(), Edition: buildinfo.Edition, MemoryBytes: 1 << 34}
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

// obey carries out an order.
func (w *fakeWorker) obey(o session.Order, join func(*pb.Assignment) fakeProgress) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if r := o.Release; r != nil && w.job != nil && r.JobId == w.job.JobId && r.Generation >= w.job.Generation {
		w.outbox.Forget(r.JobId)
		w.job = nil
	}
	if a := o.Assignment; a != nil && (w.job == nil || a.JobId != w.job.JobId || a.Generation > w.job.Generation) {
		w.job, w.plan = a, join(a)
		w.told, w.kept = w.plan.done, w.plan.done/fleetEpoch
	}
}

// progress returns what rank 0 reports twice per second.
func (w *fakeWorker) progress(all bool) *pb.Progress {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.job == nil || w.job.Members[0].WorkerId != w.id {
		return nil
	}
	steps := w.plan.steps(time.Now())
	if steps == w.told && !all {
		return nil
	}
	p := &pb.Progress{JobId: w.job.JobId, Generation: w.job.Generation, Cursor: cursorAt(steps), RecordsPerSecond: 10 * fleetSteps}
	for n := w.told + 1; n <= steps; n++ {
		p.Points = append(p.Points, &pb.StepPoint{
			GlobalStep: n, Cursor: cursorAt(n), Loss: 1 / float64(n), Metrics: map[string]float64{"accuracy": 0.5}, RecordsPerSecond: 10 * fleetSteps, LearningRate: 0.1,
		})
	}
	first := w.told / fleetEpoch
	if all {
		first = 0
	}
	for e := first; e < steps/fleetEpoch; e++ {
		p.History = append(p.History, &pb.EpochResult{Epoch: int32(e), TrainLoss: 1 / float64(e+1), TrainMetrics: map[string]float64{"accuracy": 0.5}, Seconds: fleetEpoch / fleetSteps, GlobalStep: (e + 1) * fleetEpoch})
	}
	w.told = steps
	return p
}

// report sends what every rank reports: new checkpoints, and its throughput if that is due.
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
	if epochs := w.plan.steps(now) / fleetEpoch; epochs > w.kept {
		w.kept = epochs
		w.outbox.Fact(job, "checkpoint", &pb.ConnectRequest{Message: &pb.ConnectRequest_CheckpointSaved{CheckpointSaved: &pb.CheckpointSaved{
			JobId: job, Cursor: cursorAt(epochs * fleetEpoch), Sha256: fmt.Sprintf("%064x", epochs), Bytes: 1 << 20,
		}}})
	}
}
