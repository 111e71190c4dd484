package sim

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"

	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
	"github.com/lockstep-ml/lockstep/internal/submission/feed"
	"github.com/lockstep-ml/lockstep/internal/testing/fedjob"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	"github.com/lockstep-ml/lockstep/pkg/client"
	"github.com/lockstep-ml/lockstep/pkg/job"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// fedRun is a cluster with a fed job.
type fedRun struct {
	clientRun
	delay atomic.Int64 // nanoseconds that the loader takes for a batch
	seeks atomic.Int64 // requests with From
	end   atomic.Int64 // the step before which the loader ends the job, or 0
}

// simulateFed calls play once the job is submitted, and returns the hash of its model.
func simulateFed(t *testing.T, s site, settings []string, play func(*fedRun)) (hash string) {
	dir := folder(t)
	writeData(t, dir)
	if err := fedjob.Write(dir); err != nil {
		t.Fatal(err)
	}

	synctest.Test(t, func(t *testing.T) {
		r := &fedRun{clientRun: clientRun{scenario: &scenario{cluster: newCluster(t, zap.NewNop(), dir, s)}, settings: settings}}
		defer func() {
			r.killProgram()
			r.check(r.client.Close())
			r.restartAll()
			r.stop()
		}()

		r.startLoader()
		play(r)
		hash = r.expect(r.id, "the job does not end", func(j *pb.Job) bool { return j.GetWeightsSha256() != "" }).WeightsSha256
		r.agree()
	})
	return hash
}

// startLoader starts a process of the user, which must get the job of the first.
func (r *fedRun) startLoader() {
	ctx, stop := context.WithCancel(r.t.Context())
	p := &program{port: r.net.Port(programHost), stop: stop}
	var err error
	p.client, err = client.New(client.Config{Coordinators: slices.Sorted(maps.Values(r.peers)), Security: secure.Config{Dialer: p.port}})
	r.check(err)
	r.program = p

	text := strings.Replace(fedjob.Text, "dropout: 0.1", "work: 0.05", 1)
	answer, err := p.client.Submit(ctx, &pb.SubmitRequest{JobYaml: []byte(text), FileName: "job.yaml", DataRoot: r.dir, Overrides: r.settings, Feeds: true, AttachKey: "fit"})
	r.id = cmp.Or(r.id, answer.GetJobId())
	if err != nil || answer.JobId != r.id {
		r.t.Fatalf("the call has got %v, want %s: %v", answer, r.id, err)
	}

	requests := make(chan feed.Request, 10*fedjob.Steps)
	var warnings strings.Builder
	feeder := feed.New(func(request feed.Request) { requests <- request }, &warnings)
	p.running.Go(func() {
		err := feeder.Run(ctx, p.client, answer.JobId, &job.Spec{Steps: fedjob.Steps, FeedSteps: fedjob.StepsPerEpoch, GlobalBatch: fedjob.GlobalBatch})
		if ctx.Err() == nil {
			r.t.Error(err)
		}
	})
	p.running.Go(func() {
		r.load(ctx, feeder, requests)
		if warnings.Len() > 0 {
			r.t.Error(&warnings)
		}
	})
}

func (r *fedRun) load(ctx context.Context, to *feed.Feeder, requests <-chan feed.Request) {
	for step := int64(0); ; {
		var request feed.Request
		select {
		case request = <-requests:
		case <-ctx.Done():
			return
		}

		if request.From != nil {
			step = *request.From
			r.seeks.Add(1)
		}
		if request.Replay {
			for earlier := range step {
				to.Put(earlier, fedjob.Batch(earlier))
			}
		}
		for ; step < request.Until && ctxtime.Sleep(ctx, time.Duration(r.delay.Load())) == nil; step++ {
			if end := r.end.Load(); end == 0 || step < end {
				to.Put(step, fedjob.Batch(step))
			} else if step == end {
				to.End(step)
			}
		}
	}
}

func (r *fedRun) reach(step int64) *pb.Job {
	r.t.Helper()
	return r.expect(r.id, "the job does not advance", func(j *pb.Job) bool {
		return int64(j.GetCursor().GetEpoch())*fedjob.StepsPerEpoch+j.GetCursor().GetStep() >= step
	})
}

func (r *fedRun) says(text string) *pb.Job {
	r.t.Helper()
	return r.expect(r.id, "the job does not say "+text, func(j *pb.Job) bool { return strings.Contains(j.GetReason()+j.GetFeedLimit()+".", text) })
}

func (r *fedRun) expectSeeks(want int64) {
	r.t.Helper()
	r.reach(fedjob.Steps)
	if got := r.seeks.Load(); got != want {
		r.t.Errorf("the loader was positioned %d times, want %d", got, want)
	}
}

func TestLoaderEndsItsJob(t *testing.T) {
	tier.From(t, tier.CI)
	for _, end := range []int64{2 * fedjob.StepsPerEpoch, 2*fedjob.StepsPerEpoch + 7} {
		want := simulateFed(t, site{coordinators: 1, workers: 1}, nil, func(r *fedRun) {
			r.end.Store(end)
			history := r.reach(fedjob.Steps).History
			if got := history[len(history)-1].GlobalStep; got != end {
				r.t.Errorf("the job has ended after %d steps, want %d", got, end)
			}
		})
		got := simulateFed(t, site{coordinators: 1, workers: 3}, []string{"workers.min=3"}, func(r *fedRun) {
			r.end.Store(end)
			r.reach(end - 20)
			r.killProgram()
			r.loseWorkers()
			r.startLoader()
			r.restartAll()
		})
		if got != want {
			t.Errorf("end %d: hash %s, want %s", end, got, want)
		}
	}
}

func calmFeed(t *testing.T) string {
	return simulateFed(t, site{coordinators: 1, workers: 1}, nil, func(r *fedRun) {
		if limit := r.reach(60).FeedLimit; limit != "" {
			r.t.Errorf("with a quick loader, the job %s", limit)
		}
	})
}

// Client and worker are both 200 ms from the leader and back.
func TestFedStepsDoNotWaitForRoundTrips(t *testing.T) {
	const roundTrip, from = 200 * time.Millisecond, 20
	simulateFed(t, site{coordinators: 1, workers: 1, latency: roundTrip / 2}, []string{"model=[{dense: 3}]"}, func(r *fedRun) {
		j := r.reach(from)
		left, began := fedjob.Steps-int64(j.Cursor.Epoch)*fedjob.StepsPerEpoch-j.Cursor.Step, time.Now()
		r.reach(fedjob.Steps)
		if took := time.Since(began); left < fedjob.StepsPerEpoch || took > time.Duration(left)*roundTrip/2 {
			t.Errorf("%d steps take %s", left, took)
		}
	})
}

// The batches take more than the whole store, and the job itself asks for no checkpoint.
func TestFullFeedWindow(t *testing.T) {
	got := simulateFed(t, site{coordinators: 1, workers: 2, store: 64 << 10}, []string{"checkpoint.every=1000", "workers.min=2"}, func(r *fedRun) {
		r.expectSeeks(1)
	})
	if want := calmFeed(t); got != want {
		t.Errorf("hash %s, want %s", got, want)
	}
}

// A checkpoint is larger than the store, which has room for the model and for some of the batches.
func TestFedJobWithoutDurableCheckpoints(t *testing.T) {
	tier.From(t, tier.CI)
	settings := []string{"model=[{dense: 256}, {work: 0.05}, {dense: 3}]"}
	want := simulateFed(t, site{coordinators: 1, workers: 1}, settings, func(*fedRun) {})
	got := simulateFed(t, site{coordinators: 1, workers: 1, store: 128 << 10}, settings, func(r *fedRun) {
		r.says("a checkpoint to make room")
		time.Sleep(2 * time.Minute)
		r.expectSeeks(1)
	})
	if got != want {
		t.Errorf("hash %s, want %s", got, want)
	}
}

func TestFedJobThroughFaults(t *testing.T) {
	tier.From(t, tier.CI)
	want := calmFeed(t)
	for name, play := range map[string]func(*fedRun){
		"lost workers and leader": func(r *fedRun) {
			r.loseWorkers()
			r.restartAll()
			r.reach(70)
			r.loseLeader()
			r.expectSeeks(1)
		},
		"long outage": func(r *fedRun) {
			r.killAll("c")
			time.Sleep(3 * time.Minute)
			r.restartAll()
			r.expectSeeks(1)
		},
		"rollback": func(r *fedRun) {
			r.addWorkers(1)
			r.machines["w2"].wrong.Store(1)
			r.expect(r.id, "no rollback", func(j *pb.Job) bool { return len(j.GetRollbacks()) > 0 })
			r.expectSeeks(2)
		},
		"lost batches": func(r *fedRun) {
			files, _ := filepath.Glob(filepath.Join(r.dir, "c*", "data", "sent", "files", "*"))
			for _, file := range files {
				if content, _ := os.ReadFile(file); strings.Contains(string(content), `[{"name":"x"`) {
					r.check(os.Chmod(file, 0o600))
					r.check(os.WriteFile(file, make([]byte, len(content)), 0o600))
				}
			}
			r.expectSeeks(2)
		},
		"absent client": func(r *fedRun) {
			r.killProgram()
			r.says("not connected, to send the batch")
			r.yieldsTo(r.submitRival(-1))
			r.loseLeader()
			r.says("suspended, waiting for its client")
			r.startLoader()
		},
		"client that stays away": func(r *fedRun) {
			r.killProgram()
			time.Sleep(11 * time.Minute)
			r.says("suspended, waiting for its client")
			r.startLoader()
		},
		"slow loader": func(r *fedRun) {
			r.delay.Store(int64(time.Second))
			before := r.says("of the time for the loader.")
			r.delay.Store(int64(3 * time.Minute))
			r.says("the loader has not sent")
			r.delay.Store(0)
			time.Sleep(3 * time.Minute)
			if j := r.reach(fedjob.Steps); j.Generation != before.Generation {
				r.t.Errorf("waiting has cost %d generations", j.Generation-before.Generation)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			got := simulateFed(t, site{coordinators: 3, workers: 3}, []string{"workers.min=3", "workers.max=3", "workers.verify=0.5"}, func(r *fedRun) {
				r.reach(45)
				play(r)
			})
			if got != want {
				t.Errorf("hash %s, want %s", got, want)
			}
		})
	}

	simulateFed(t, site{coordinators: 1, workers: 1}, nil, func(r *fedRun) {
		r.net.Rate(programHost, 2000)
		r.says("the loader's link")
	})
}

func TestFedJobWaitsForAFullStore(t *testing.T) {
	tier.From(t, tier.CI)
	got := simulateFed(t, site{coordinators: 1, store: 1 << 20}, nil, func(r *fedRun) {
		var datasets []string
		for size := 1 << 19; size >= 64; size /= 2 {
			name := fmt.Sprint("filler", size)
			file := filepath.Join(r.dir, name)
			r.check(os.WriteFile(file, make([]byte, size), 0o644))
			if _, err := r.client.AddData(r.t.Context(), name, map[string]string{name: file}, nil); err == nil {
				datasets = append(datasets, name)
			}
		}
		r.addWorkers(1)

		waits := func(j *pb.Job) bool { return j.GetWait().GetKind() == pb.Wait_KIND_STORE }
		r.expect(r.id, "the job does not wait for room", waits)
		time.Sleep(2 * time.Minute)
		r.outage(time.Second)
		r.says("blob store is full")

		for _, name := range datasets {
			r.check(r.client.RemoveData(r.t.Context(), name, 0))
		}
	})
	if want := calmFeed(t); got != want {
		t.Errorf("hash %s, want %s", got, want)
	}
}
