package coordinator

import (
	"context"
	"fmt"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/lockstep-ml/lockstep/internal/base/buildinfo"
	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/internal/perf/cost"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

const crowdSize = 1000

// crowdedLeader returns a leader with a real Raft log, crowdSize sessions without streams and as many queued jobs.
// It has no loop: the caller runs reconcile.
func crowdedLeader(b *testing.B) (_ *leader, stop func()) {
	c, err := open(Config{ID: "c1", Listen: "127.0.0.1:0", DataDir: b.TempDir(), WorkerTTL: time.Hour, StallTimeout: time.Hour})
	if err != nil {
		b.Fatal(err)
	}
	ctx, cancel := context.WithCancel(b.Context())
	done := make(chan error, 1)
	go func() { done <- c.run(ctx) }()
	for c.leading.Load() == nil {
		time.Sleep(10 * time.Millisecond)
	}
	l := c.leading.Load()
	l.end()
	l.running.Wait()
	model := cost.Job{Lanes: 32, Steps: 1e4, Forward: 1e13, Backward: 2e13, Bytes: 2e7, Memory: cost.NewMemory(32, func(lanes int) float64 { return float64(lanes) * 1e9 }, 1e6)}
	ops := make([]cluster.Op, crowdSize)
	for i := range ops {
		id := fmt.Sprintf("w%04d", i)
		if _, err := l.sessions.Enter(ctx, &pb.Hello{WorkerId: id, Address: id + ":1", Incarnation: "1", Edition: buildinfo.Protocol, MemoryBytes: 64e9, Threads: 16}); err != nil {
			b.Fatal(err)
		}
		ops[i] = &cluster.Submit{Name: "crowd", Owner: fmt.Sprint("user", i%10), Spec: make([]byte, 2000), Lanes: 32, MinWorkers: 1, MaxWorkers: 32, Epochs: 100, StepsPerEpoch: 100, Cost: model}
	}
	l.ctx = ctx
	if err := l.commit(ops, func(int, error) {}); err != nil {
		b.Fatal(err)
	}
	return l, func() { cancel(); <-done }
}

// BenchmarkLeader measures a leader with 1,000 workers and 1,000 jobs: the turn of its loop that starts all jobs,
// an idle turn, and the answers to `lockstep jobs` and `lockstep jobs ID`.
func BenchmarkLeader(b *testing.B) {
	turn := func(b *testing.B, l *leader) {
		if err := l.reconcile(); err != nil {
			b.Fatal(err)
		}
	}
	b.Run("start", func(b *testing.B) {
		for range b.N {
			b.StopTimer()
			l, stop := crowdedLeader(b)
			b.StartTimer()
			turn(b, l)
			b.StopTimer()
			stop()
		}
	})
	l, stop := crowdedLeader(b)
	defer stop()
	turn(b, l)
	for _, j := range l.c.fsm.Recent() {
		if j.Phase != cluster.Running {
			b.Fatalf("%s: %s", j.ID, j.Reason)
		}
	}
	b.Run("idle", func(b *testing.B) {
		for b.Loop() {
			turn(b, l)
		}
	})
	service := &jobs{c: l.c, page: pageSize}
	answer := func(name string, call func() (proto.Message, error)) {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				m, err := call()
				if err == nil {
					_, err = proto.Marshal(m)
				}
				if err != nil {
					b.Fatal(err)
				}
			}
		})
	}
	answer("list", func() (proto.Message, error) { return service.List(b.Context(), &pb.ListRequest{}) })
	answer("get", func() (proto.Message, error) { return service.Get(b.Context(), &pb.GetRequest{JobId: "crowd-7"}) })
}
