package sim

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"flag"
	"fmt"
	"os"
	"runtime"
	"runtime/debug"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest"

	"github.com/lockstep-ml/lockstep/internal/testing/audittest"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/pkg/client"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

var (
	seeds = flag.Uint64("seeds", 0, "number of schedules for TestSimulated; 0 leaves it to the tier")
	part  = flag.Uint64("part", 1, "runs only this part of the schedules, from 1 to parts")
	parts = flag.Uint64("parts", 1, "number of processes that share the schedules")
	only  = flag.Uint64("seed", 0, "runs only the schedule of this seed, and shows the logs")
)

// recovery bounds the time in which the cluster finishes the job after the last fault.
const recovery = time.Minute

// TestSimulated runs one job through the faults of each schedule.
func TestSimulated(t *testing.T) {
	want := map[bool]string{}
	for _, local := range []bool{false, true} {
		want[local] = run(t, &schedule{workers: 1, local: local})
	}
	if *only > 0 {
		*verbose = true
		try(t, *only, want)
		return
	}
	var done atomic.Uint64
	for i := range runtime.GOMAXPROCS(0) {
		t.Run(fmt.Sprintf("thread=%d", i), func(t *testing.T) {
			t.Parallel()
			next := func() uint64 { return *part + *parts*(done.Add(1)-1) }
			for seed := next(); seed <= cmp.Or(*seeds, tier.Pick[uint64](2, 200)); seed = next() {
				t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) { try(t, seed, want) })
			}
		})
	}
}

// stuck limits the real time of a schedule. Only goroutines that never wait, so that fake time stands
// still, can exceed it.
const stuck = 20 * time.Minute

// try runs the schedule of a seed. The model must have the wanted hash.
func try(t *testing.T, seed uint64, want map[bool]string) {
	short, long := newSchedule(seed), newLongSchedule(seed)
	var s fmt.Stringer = short
	if seed%longEvery == longEvery-1 {
		s = long
	}
	defer time.AfterFunc(stuck, func() {
		debug.SetTraceback("all")
		panic(fmt.Sprintf("seed %d does not end:\n%s", seed, s))
	}).Stop()
	defer func() {
		if t.Failed() {
			t.Logf("GOMAXPROCS=%d go test ./internal/testing/sim -run Simulated -seed %d\n%s", runtime.GOMAXPROCS(0), seed, s)
		}
	}()
	if s == long {
		long.run(t)
	} else if got := run(t, short); got != want[short.local] {
		t.Errorf("weights %s, want those of a calm run, %s", got, want[short.local])
	}
}

// run runs the job through a schedule, and returns the hash of its weights.
func run(t *testing.T, s *schedule) (sha string) {
	dir := folder(t)
	writeData(t, dir)
	synctest.Test(t, func(t *testing.T) {
		log := zap.NewNop()
		if *only > 0 && s.seed > 0 {
			log = zaptest.NewLogger(t)
		}
		c := newCluster(t, log, dir, site{coordinators: 3, workers: s.workers, nat: s.nat})
		user := c.client
		submitted := make(chan string, jobs)
		go func() {
			last := 0
			for i := range jobs {
				time.Sleep(time.Duration(i) * eventful / jobs)
				id, refusals := submitCountingRefusals(t, user, dir, s.settings(i))

				// A refused submission may use up a number. Any other gap means that a job was queued twice.
				var number int
				if _, err := fmt.Sscanf(id, "sim-%d", &number); err != nil || number <= last || number > last+1+refusals {
					t.Errorf("a job has the id %q, after sim-%d and %d refusals", id, last, refusals)
				}
				last = number
				submitted <- id
			}
		}()
		s.play(c)
		c.orders.Wait()
		calm := time.Now()
		var ids []string
		for range jobs {
			id := <-submitted
			ids = append(ids, id)
			if got := finish(t, user, id); sha != "" && got != sha {
				t.Errorf("job %s has the weights %s, the one before %s", id, got, sha)
			} else {
				sha = got
			}
		}
		c.loseWorkers()
		c.corrupt(fault{who: fmt.Sprint("c", 1+s.seed%3)})
		for _, id := range ids {
			download(t, user, id, sha)
		}
		c.restartAll()
		t.Logf("finished %s after the last fault", time.Since(calm))
		c.agree()
		if err := user.Close(); err != nil {
			t.Error(err)
		}
		c.stop()
		for _, id := range ids {
			key := id + "."
			audittest.ExactlyOnce(t, c.audits(), key, epochs, records, batch, lanes)
			if n := audittest.Repeated(t, c.audits(), key); n > s.repeats() {
				t.Errorf("job %s repeated %d steps, want at most %d", key, n, s.repeats())
			}
		}
	})
	return sha
}

// submit submits the job, and returns its id. Like a user, it tries again while the leader's disk is full.
func submit(t *testing.T, user *client.Client, dir string, settings []string) string {
	id, _ := submitCountingRefusals(t, user, dir, settings)
	return id
}

// submitCountingRefusals is submit. It also returns how often a leader with a full disk has refused the job.
func submitCountingRefusals(t *testing.T, user *client.Client, dir string, settings []string) (id string, refusals int) {
	for end := time.Now().Add(recovery); ; time.Sleep(time.Second) {
		r, err := user.Submit(context.Background(), &pb.SubmitRequest{JobYaml: []byte(jobFile), FileName: "job.yaml", DataRoot: dir, Overrides: settings})
		if err == nil {
			return r.JobId, refusals
		}
		if !strings.Contains(err.Error(), "not enough storage space") || time.Now().After(end) {
			t.Errorf("submit: %v", err)
			return "", refusals
		}
		refusals++
	}
}

// finish waits until the job has succeeded, and returns the hash of its weights. Like a user, it
// resumes a job that was cancelled. No fault may fail it.
func finish(t *testing.T, user *client.Client, id string) string {
	ctx, cancel := context.WithTimeout(context.Background(), recovery)
	defer cancel()
	for {
		job, err := user.Job(ctx, id)
		switch {
		case err != nil || job.State == pb.JobState_JOB_STATE_FAILED:
			t.Errorf("%s after the last fault: %v; the job is %v", recovery, err, job)
			return ""
		case job.State == pb.JobState_JOB_STATE_SUCCEEDED:
			return job.WeightsSha256
		case job.State == pb.JobState_JOB_STATE_CANCELLED:
			if _, err := user.Resume(ctx, id); err != nil {
				t.Errorf("resume: %v", err)
			}
		}
		time.Sleep(time.Second)
	}
}

// download fails the test unless the model has this hash.
func download(t *testing.T, user *client.Client, id, sha string) {
	ctx, cancel := context.WithTimeout(context.Background(), recovery)
	defer cancel()
	h := sha256.New()
	err := user.Download(ctx, id, h)
	if err != nil {
		t.Errorf("download the model of %s: %v", id, err)
	} else if got := hex.EncodeToString(h.Sum(nil)); got != sha {
		t.Errorf("the model of %s has the hash %s, want %s", id, got, sha)
	}
}

// folder returns a new folder, in memory if that is possible: nobody measures disks here.
func folder(t *testing.T) string {
	dir, err := os.MkdirTemp("/dev/shm", "sim")
	if err != nil {
		return t.TempDir()
	}
	t.Cleanup(func() {
		if err := os.RemoveAll(dir); err != nil {
			t.Error(err)
		}
	})
	return dir
}
