package sim

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"

	"github.com/lockstep-ml/lockstep/internal/testing/fedjob"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/internal/workflow/backup"
	"github.com/lockstep-ml/lockstep/pkg/client"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

const (
	laptop, desktop = "10.0.3.7", "10.0.3.8"
	// leaseLapse is longer than the lease of a silent client lasts.
	leaseLapse = 40 * time.Second
)

// callRun is a cluster with one call, whose clients run on two machines.
type callRun struct {
	fedRun
	kind    callKind
	callers map[string]*caller // by host
	owner   *caller

	restores atomic.Int32
	backedUp *pb.Job // as the backup has it
	// withoutOptimizer means that the cluster went back to before the job's end. Workers keep only the model.
	withoutOptimizer bool
}

func simulateCall(t *testing.T, kind callKind, s site, play func(*callRun)) {
	dir := folder(t)
	writeData(t, dir)
	if err := fedjob.Write(dir); err != nil {
		t.Fatal(err)
	}

	synctest.Test(t, func(t *testing.T) {
		r := &callRun{kind: kind, callers: map[string]*caller{}}
		r.scenario = &scenario{cluster: newCluster(t, zap.NewNop(), dir, s)}
		r.delay.Store(int64(time.Second))
		defer func() {
			r.vanish(laptop)
			r.vanish(desktop)
			r.check(r.client.Close())
			r.restartAll()
			r.stop()
		}()
		play(r)
	})
}

func (r *callRun) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

func (r *callRun) job() *pb.Job {
	return r.expect(r.id, "the job is gone", func(j *pb.Job) bool { return j != nil })
}

// repeat makes the call on a machine. It must get the one job, and a higher lease.
func (r *callRun) repeat(host string, settings ...string) {
	r.t.Log("the call on", host, settings)
	r.vanish(host)
	c := r.startCaller(host, settings...)
	if r.owner != nil && (c.id != r.id || !c.answer.Attached || c.answer.Lease <= r.owner.answer.Lease) {
		r.t.Fatalf("the same call has got %v after %v", c.answer, r.owner.answer)
	}
	r.owner, r.id = c, c.id
}

func (r *callRun) backUp() {
	r.backedUp = r.job()
	r.must(backup.Save(r.t.Context(), r.client, io.Discard, filepath.Join(r.dir, "backup"), true))
}

// restore replaces all coordinators by empty ones, and gives them the last backup.
func (r *callRun) restore() {
	r.withoutOptimizer = r.withoutOptimizer || hasSucceeded(r.job()) && !hasSucceeded(r.backedUp)
	r.restores.Add(1)
	r.killAll("c")
	for id := range r.peers {
		r.must(os.RemoveAll(filepath.Join(r.machines[id].disk, "data")))
	}
	r.restartAll()
	r.must(backup.Restore(r.t.Context(), r.client, io.Discard, filepath.Join(r.dir, "backup")))
	time.Sleep(leaseLapse) // workers and clients return
}

// disturb plays up to two incidents. None may end the job.
func (r *callRun) disturb(random *rand.Rand) {
	for range random.IntN(3) {
		name := []string{"lost leader", "backup", "restore", "pause"}[random.IntN(4)]
		r.t.Log("  ", name)
		map[string]func(){"lost leader": r.loseLeader, "backup": r.backUp, "restore": r.restore, "pause": func() { time.Sleep(20 * time.Second) }}[name]()

		if j := r.job(); j.EndedAt != nil && !hasSucceeded(j) {
			r.t.Fatalf("no user has ended the job: %s", j.Reason)
		}
	}
}

// wakeReplaced wakes a client that has a successor. It must be told, and be unable to do anything.
func (r *callRun) wakeReplaced(c *caller) {
	r.t.Log("its predecessor wakes up")
	// An owner that has seen the end no longer watches, so a restored cluster may not know it yet.
	_ = r.owner.client.Watch(r.t.Context(), r.id, func(*pb.WatchResponse) error { return io.EOF })

	before := c.callbacks.Load()
	r.setAsleep(c, false)
	r.expect(r.id, "the replaced client is not told", func(*pb.Job) bool { return c.sees().GetReplaced() || hasSucceeded(c.sees()) })
	time.Sleep(15 * time.Second)

	_, interrupted := c.client.Abandon(r.t.Context(), r.id, nil)
	collected := c.client.Collect(r.t.Context(), r.id)
	if !errors.Is(interrupted, client.ErrReplaced) || !errors.Is(collected, client.ErrReplaced) || c.callbacks.Load() != before {
		r.t.Fatalf("the replaced client: interrupted: %v; collected: %v; %d callbacks", interrupted, collected, c.callbacks.Load()-before)
	}
}

// absence takes the owner away, until it returns or the call is repeated.
func (r *callRun) absence(random *rand.Rand) {
	time.Sleep(time.Duration(1+random.IntN(12)) * time.Second)
	old, workers := r.owner, fmt.Sprint("workers.max=", 1+random.IntN(3))
	other := map[string]string{laptop: desktop, desktop: laptop}[old.host]

	kind := []string{"is interrupted", "vanishes", "naps", "sleeps", "sleeps"}[random.IntN(5)]
	r.t.Log("the owner", kind, "at", r.job().Cursor)
	switch kind {
	case "is interrupted":
		if _, err := old.client.Abandon(r.t.Context(), r.id, nil); !hasSucceeded(r.job()) {
			r.must(err)
		}
		r.vanish(old.host)
		r.repeat(other, workers)
	case "vanishes":
		r.vanish(old.host)
		r.disturb(random)
		time.Sleep(leaseLapse)
		r.repeat(other, workers)
	case "naps":
		r.setAsleep(old, true)
		r.disturb(random)
		time.Sleep(leaseLapse)
		r.setAsleep(old, false)
		time.Sleep(leaseLapse)
	case "sleeps":
		r.setAsleep(old, true)
		r.disturb(random)
		time.Sleep(leaseLapse)
		r.repeat(other, workers)
		r.disturb(random)
		r.wakeReplaced(old)
	}
}

func calmCall(t *testing.T, kind callKind) (calm callResult) {
	simulateCall(t, kind, site{coordinators: 1, workers: 1}, func(r *callRun) {
		r.repeat(laptop)
		calm = r.collect(r.owner)
	})
	if calm.optimizer == "" {
		t.Fatal("a calm call gets no state of the optimizer")
	}
	return calm
}

func TestCalls(t *testing.T) {
	if *clientSeeds == 0 {
		tier.From(t, tier.CI)
	}
	calm := map[callKind]callResult{}
	for seed := *part; seed <= cmp.Or(*clientSeeds, tier.Pick[uint64](4, 40)); seed += *parts {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			random, kind := rand.New(rand.NewPCG(seed, 10)), []callKind{pollingCall, callbackCall, fedCall, plainCall}[seed%4]
			if calm[kind].model == "" {
				calm[kind] = calmCall(t, kind)
			}

			simulateCall(t, kind, site{coordinators: 3, workers: 1 + random.IntN(3)}, func(r *callRun) {
				r.t.Logf("a %s call, %d workers", kind, r.workers)
				r.repeat(laptop)
				r.backUp()
				for range 3 {
					r.absence(random)
				}

				got := r.collect(r.owner)
				if got != calm[kind] && (!r.withoutOptimizer || got != callResult{model: calm[kind].model}) {
					r.t.Errorf("collected %v, want %v", got, calm[kind])
				}
				r.agree()
			})
		})
	}
}

func TestResultWaitsUntilItIsCollected(t *testing.T) {
	tier.From(t, tier.CI)
	calm := calmCall(t, plainCall)
	simulateCall(t, plainCall, site{coordinators: 1, workers: 2}, func(r *callRun) {
		r.repeat(laptop, "workers.min=2")
		r.vanish(laptop)
		r.expect(r.id, "the job needs its client", hasSucceeded)
		r.backUp()
		r.loseWorkers()
		r.restore()

		r.repeat(laptop)
		got := r.collect(r.owner)
		if !r.owner.answer.Finished {
			r.t.Errorf("the late client has got %v", r.owner.answer)
		}
		if got != calm {
			r.t.Errorf("collected %v, want %v", got, calm)
		}
		if c := r.startCaller(desktop); c.answer.Attached {
			r.t.Errorf("after the collection: %v", c.answer)
		}
	})
}

func TestIdentityOfACall(t *testing.T) {
	tier.From(t, tier.CI)
	simulateCall(t, callbackCall, site{coordinators: 1, workers: 1}, func(r *callRun) {
		time.Sleep(5 * time.Second)
		r.repeat(laptop, "scale.machines=all")
		r.vanish(laptop)
		r.addWorkers(2)
		time.Sleep(leaseLapse)
		r.repeat(laptop, "scale.machines=all")

		differs := func(settings ...string) {
			r.vanish(laptop)
			time.Sleep(leaseLapse)
			if c := r.startCaller(laptop, settings...); c.answer.Attached {
				r.t.Errorf("with %v: %v", settings, c.answer)
			}
		}
		differs("workers.max=1")
		differs("workers.max=2", "seed=8")
		writeTable(r.t, filepath.Join(r.dir, "train.csv"), records+1)
		differs("workers.max=2")

		differs("scale.machines=all")
		if notes := fmt.Sprint(r.callers[laptop].answer.Notes); !strings.Contains(notes, "machines: 3") {
			r.t.Errorf("other data are not planned for the present workers: %s", notes)
		}
	})
}

func TestAttachedClientGetsTheOptimizersState(t *testing.T) {
	tier.From(t, tier.CI)
	calm := calmCall(t, plainCall)
	simulateCall(t, plainCall, site{coordinators: 1, workers: 1}, func(r *callRun) {
		first, err := r.client.Submit(r.t.Context(), r.kind.request(r.dir, nil))
		r.must(err)
		_, err = r.client.Cancel(r.t.Context(), first.JobId)
		r.must(err)
		_, err = r.client.Resume(r.t.Context(), first.JobId)
		r.must(err)
		r.expect(first.JobId, "it does not start", func(j *pb.Job) bool { return j.GetGeneration() > 0 })

		r.repeat(laptop)
		if got := r.collect(r.owner); got != calm || r.id != first.JobId {
			r.t.Errorf("after lockstep resume: collected %v from %s, want %v", got, r.id, calm)
		}
	})
}

func TestClientKeepsItsLeaseWhileItSavesTheResult(t *testing.T) {
	tier.From(t, tier.CI)
	simulateCall(t, plainCall, site{coordinators: 3, workers: 1}, func(r *callRun) {
		r.repeat(laptop)
		r.expect(r.id, "it does not end", hasSucceeded)
		r.loseLeader()
		time.Sleep(leaseLapse)
		if c := r.startCaller(desktop); c.answer.Attached {
			r.t.Fatalf("a call beside it has got %v", c.answer)
		}

		r.setAsleep(r.owner, true)
		time.Sleep(leaseLapse)
		r.repeat(laptop)
	})
}
