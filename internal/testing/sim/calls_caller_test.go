package sim

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
	"github.com/lockstep-ml/lockstep/internal/submission/feed"
	"github.com/lockstep-ml/lockstep/internal/testing/fedjob"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	"github.com/lockstep-ml/lockstep/pkg/client"
	"github.com/lockstep-ml/lockstep/pkg/job"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// callKind says what a job needs of its client.
type callKind string

const (
	plainCall    callKind = "plain"   // only watches, as submit does
	pollingCall  callKind = "polling" // also polls, but has no callbacks
	callbackCall callKind = "callback"
	fedCall      callKind = "fed"
)

// caller is a process that makes a call with a lease, and serves its job until it is replaced.
type caller struct {
	program
	host   string
	answer *pb.SubmitResponse
	asleep bool

	callbacks atomic.Int32
}

// callResult has the hashes of what a caller collects.
type callResult struct{ model, optimizer string }

func (k callKind) request(dir string, settings []string) *pb.SubmitRequest {
	r := &pb.SubmitRequest{JobYaml: []byte(jobFile), FileName: "job.yaml", DataRoot: dir, Overrides: append([]string{"epochs=12"}, settings...),
		AttachKey: "fit", ResumeCancelled: true, WantsLease: true, WithOptimizer: true, Supervised: k == callbackCall}
	if k == callbackCall {
		r.StepCallbacks = &pb.StepCallbacks{Every: []int64{17}, WithLosses: true}
	}
	if k == fedCall {
		r.JobYaml = []byte(strings.Replace(fedjob.Text, "dropout: 0.1", "work: 0.05", 1))
		r.Overrides, r.Feeds = settings, true
	}
	return r
}

// startCaller makes the call on a machine.
func (r *callRun) startCaller(host string, settings ...string) *caller {
	ctx, stop := context.WithCancel(r.t.Context())
	c := &caller{program: program{port: r.net.Port(host), stop: stop, ended: make(chan error, 1)}, host: host}
	var err error
	c.client, err = client.New(client.Config{Coordinators: slices.Sorted(maps.Values(r.peers)), Security: secure.Config{Dialer: c.port}})
	r.must(err)
	r.callers[host] = c

	c.answer, err = c.client.Submit(ctx, r.kind.request(r.dir, settings))
	r.must(err)
	c.id = c.answer.JobId

	serve := func(service func() error) {
		c.running.Go(func() {
			if err := service(); ctx.Err() == nil && !errors.Is(err, client.ErrReplaced) {
				r.t.Errorf("the client on %s: %v", host, err)
			}
		})
	}
	c.running.Go(func() {
		c.ended <- r.follow(ctx, c)
		_ = c.client.Hold(ctx, c.id) // until it is replaced, or a restore forgets the job
	})
	if r.kind == plainCall {
		return c
	}
	if r.kind != fedCall {
		serve(func() error { return c.client.Supervise(ctx, c.id, filepath.Join(r.dir, host), c.decide) })
		return c
	}

	requests := make(chan feed.Request, 10*fedjob.Steps)
	feeder := feed.New(func(request feed.Request) { requests <- request }, io.Discard)
	c.running.Go(func() { r.load(ctx, feeder, requests) })
	serve(func() error {
		return feeder.Run(ctx, c.client, c.id, &job.Spec{Steps: fedjob.Steps, FeedSteps: fedjob.StepsPerEpoch, GlobalBatch: fedjob.GlobalBatch})
	})
	return c
}

// follow waits for the model of a caller. It waits again if a restore has undone the end of the job before the model arrived.
func (r *callRun) follow(ctx context.Context, c *caller) error {
	for {
		restores := r.restores.Load()
		err := c.follow(ctx)
		refusal, ok := errors.AsType[*client.Error](err)
		if !ok || refusal.Code != codes.FailedPrecondition || !hasSucceeded(c.sees()) || r.restores.Load() == restores {
			return err
		}
	}
}

func (c *caller) decide(ctx context.Context, _ *pb.EpochResult) (stop bool, err error) {
	c.callbacks.Add(1)
	return false, ctxtime.Sleep(ctx, 5*time.Second)
}

// collect waits for the end of the job, and takes its result.
func (r *callRun) collect(c *caller) (got callResult) {
	select {
	case err := <-c.ended:
		r.must(err)
	case <-time.After(2 * clientDeadline):
		r.t.Fatalf("the call does not end: %v", c.sees())
	}

	got.model = c.model
	if r.expect(c.id, "it has no result", hasSucceeded).OptimizerSha256 != "" {
		h := sha256.New()
		r.must(c.client.DownloadOptimizer(r.t.Context(), c.id, h))
		got.optimizer = fmt.Sprintf("%x", h.Sum(nil))
	}
	r.must(c.client.Collect(r.t.Context(), c.id))
	return got
}

func hasSucceeded(j *pb.Job) bool { return j.GetState() == pb.JobState_JOB_STATE_SUCCEEDED }

// setAsleep cuts or heals all links of a caller.
func (r *callRun) setAsleep(c *caller, asleep bool) {
	if c.asleep == asleep {
		return
	}
	c.asleep = asleep

	change := r.net.Heal
	if asleep {
		change = r.net.Cut
	}
	for _, m := range r.machines {
		change(c.host, m.host())
		change(m.host(), c.host)
	}
}

// vanish kills the caller on a machine, if there is one.
func (r *callRun) vanish(host string) {
	if c := r.callers[host]; c != nil {
		c.stop()
		c.kill()
		r.setAsleep(c, false)
		delete(r.callers, host)
	}
}
