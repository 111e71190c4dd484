package e2e

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lockstep-ml/lockstep/internal/connection/connect"
	"github.com/lockstep-ml/lockstep/internal/submission/jobfile"
	"github.com/lockstep-ml/lockstep/internal/submission/runner"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/internal/workflow/jobbench"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

func TestBenchJobLeavesNothing(t *testing.T) {
	tier.From(t, tier.CI)
	c := newCluster(t, 1, 2)
	b := jobbench.Benchmark{On: runner.Target{Remote: true, Send: "always", Log: io.Discard, Session: connect.Session{Coordinators: c.addresses}}, Steps: 4, Wait: patience}
	run := func(ctx context.Context) (jobbench.Report, error) { return b.Run(ctx, &jobfile.File{Path: jobFile}) }
	trials := func() (n int) {
		jobs, err := c.client.Jobs(c.context())
		if err != nil {
			t.Fatal(err)
		}
		for _, j := range jobs {
			if strings.HasPrefix(j.Name, "bench-") {
				n++
			}
		}
		return n
	}

	r, err := run(t.Context())
	if err != nil || len(r.Trials) != 2 || !r.HashesAgree || r.Busy || r.Trials[1].Limit == jobbench.Unknown || len(r.Trials[1].WorkerIDs) != 2 || trials() > 0 {
		t.Fatalf("%+v, %d jobs remain: %v", r, trials(), err)
	}

	other := c.submit(jobFile, "steps=1000000000", "workers.min=2", "priority=1")
	c.until("the other job runs", func() bool {
		j, _ := c.client.Job(c.context(), other)
		return len(j.GetMembers()) == 2
	})
	c.until("its timeline has the work by which a straggler is found", func() bool {
		trace, _ := c.client.Trace(c.context(), other, "w1") // there may be none yet
		return slices.ContainsFunc(trace.GetSpans(), func(s *pb.Span) bool { return s.Work > 0 })
	})

	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	ended := make(chan error, 1)
	go func() {
		_, err := run(ctx)
		ended <- err
	}()
	c.until("a trial is queued", func() bool { return trials() > 0 })
	interrupt()
	if err := <-ended; !errors.Is(err, context.Canceled) || trials() > 0 {
		t.Errorf("after an interrupt %d jobs remain: %v", trials(), err)
	}

	b.Wait = 100 * time.Millisecond
	if r, err := run(t.Context()); !r.Busy || err == nil || !strings.Contains(err.Error(), "--wait") || trials() > 0 {
		t.Errorf("on a busy cluster: %+v, %d jobs remain: %v", r, trials(), err)
	}

	c.until("no checkpoint, model or run of a trial remains", func() bool {
		err := filepath.WalkDir(c.dir, func(path string, _ fs.DirEntry, _ error) error {
			if name := filepath.Base(path); strings.HasPrefix(name, "bench-") || name == r.Trials[0].WeightsSHA256 {
				return fs.ErrExist
			}
			return nil
		})
		return err == nil
	})
}
