package hpsearch

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/base/child"
	"github.com/lockstep-ml/lockstep/internal/base/defaults"
	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/internal/intake"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

const jobFile = `name: flats
data: {format: csv, train: train.csv, target: price}
model: [dense: 1]
loss: mse
optimizer: sgd
epochs: 1
global_batch: 2
lanes: 2
`

// fakeCluster is a state with one search over the seeds 5 and 6, without Raft and workers.
type fakeCluster struct {
	t       *testing.T
	intake  *intake.Intake
	search  string
	invalid string      // the setting that Check refuses
	full    atomic.Bool // Queue fails

	mu      sync.Mutex // guards what follows
	state   *cluster.State
	changed chan struct{}
}

func newFakeCluster(t *testing.T, changes ...func(*cluster.StartSearch)) *fakeCluster {
	c := &fakeCluster{t: t, intake: intake.New(nn.Kinds{}, child.Config{}, time.Minute, zap.NewNop()), state: cluster.NewState(), changed: make(chan struct{})}
	r := &pb.SubmitSearchRequest{Job: &pb.SubmitRequest{JobYaml: []byte(jobFile)}, SearchYaml: []byte("search: {method: grid, fields: {seed: [5, 6]}}"), Parallel: 1}
	baseline, _ := c.Check(t.Context(), nil, r.Job)
	op, _, err := Start(t.Context(), c.intake, r, baseline)
	if err == nil {
		op.Owner = "sue"
		for _, change := range changes {
			change(op)
		}
		c.search, err = c.propose(op)
	}
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func (c *fakeCluster) propose(op cluster.Op) (string, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	close(c.changed)
	c.changed = make(chan struct{})
	return c.state.Apply(cluster.Command{At: time.Now(), Op: op})
}

func (c *fakeCluster) read() *cluster.State {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.state.Clone()
}

func (c *fakeCluster) next() <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.changed
}

func (*fakeCluster) Load(_ context.Context, h *cluster.Search) (*cluster.Search, error) {
	return h, nil
}

func (*fakeCluster) Fetch(context.Context, *cluster.Search, time.Duration) error { return nil }

func (c *fakeCluster) Check(_ context.Context, _ *cluster.Search, r *pb.SubmitRequest) (*cluster.Submit, error) {
	if slices.Contains(r.Overrides, c.invalid) {
		return nil, status.Error(codes.InvalidArgument, "bad seed")
	}
	return &cluster.Submit{Name: "flats", Spec: r.JobYaml, Settings: r.Overrides, Epochs: 1, StepsPerEpoch: 1, Lanes: 2, MinWorkers: 1, MaxWorkers: 2}, nil
}

func (c *fakeCluster) Queue(_ context.Context, op cluster.Submit) (string, error) {
	if c.full.Load() {
		return "", errors.New("no room")
	}
	return c.propose(&op)
}

// lead runs a new driver for a minute, and returns the last reason of the search.
func (c *fakeCluster) lead() string {
	d := &Driver{Propose: c.propose, NotLeading: errors.New("not leading"), Changed: c.next, Notify: func() {}, Jobs: c, Intake: c.intake, Log: zap.NewNop(),
		Workers: func() int { return 1 }, ToJob: func(*cluster.Job) *pb.Job { return nil },
		HoldShards: func(ctx context.Context) (context.Context, func()) { return ctx, func() {} },
		State: State{
			Job:      func(id string) (*cluster.Job, error) { return c.read().Job(id) },
			Search:   func(id string) (*cluster.Search, error) { return c.read().Search(id) },
			Searches: func() []*cluster.Search { return c.read().Searches() },
		},
		Await: func(ctx context.Context, changed <-chan struct{}) error {
			select {
			case <-changed:
			case <-ctx.Done():
			}
			return ctx.Err()
		}}
	ctx, resign := context.WithCancel(c.t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer resign()
	running.Go(func() { d.Run(ctx) })
	time.Sleep(time.Minute)
	return d.Reason(d.Searches()[0])
}

// endTrial cancels the newest job, which must be queued, and have this number and these settings.
func (c *fakeCluster) endTrial(number int, settings ...string) {
	c.t.Helper()
	jobs := c.read().Jobs()
	if len(jobs) != number {
		c.t.Fatalf("%d jobs, want %d: %+v", len(jobs), number, c.read().Searches()[0])
	}
	j := jobs[number-1]
	if j.Phase != cluster.Queued || j.Owner != "sue" || j.Search != c.search || !slices.Equal(j.Settings, settings) {
		c.t.Fatalf("want sue's queued trial with %v: %+v", settings, j)
	}
	if _, err := c.propose(&cluster.Cancel{Job: j.ID}); err != nil {
		c.t.Fatal(err)
	}
}

func TestNewLeadersQueueEachTrialOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newFakeCluster(t)
		for i, settings := range [][]string{nil, {"seed=5"}, {"seed=6"}} {
			c.lead()
			c.lead()
			c.endTrial(i+1, settings...)
		}
		if reason, h := c.lead(), c.read().Searches()[0]; h.Phase != cluster.Failed || reason == "" {
			t.Errorf("a search without a model is %s: %q", h.Phase, reason)
		}
	})
}

func TestTrialWaitsForRoomAndFailsForItsSettings(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newFakeCluster(t)
		c.invalid = "seed=5"
		c.lead()
		c.endTrial(1)
		c.full.Store(true)
		if reason := c.lead(); reason != "trial 2 waits: no room" {
			t.Errorf("the reason is %q", reason)
		}
		c.full.Store(false)
		c.lead()
		var m pb.Search
		if err := Describe(&m, c.read().Searches()[0]); err != nil || m.Done != 1 || m.Trials[1].Error != "bad seed" {
			t.Errorf("want only trial 1 to have failed: %v, %v", m.Trials, err)
		}
		c.endTrial(2, "seed=6")
	})
}

// The stored baseline has a setting that the search's job file lacks, like a default of its release.
func TestTrialsOfAnOlderSearchAreItsBaselineWithOverrides(t *testing.T) {
	for version, want := range map[defaults.Version]bool{0: true, defaults.Release09: true, defaults.Newest - 1: true, defaults.Newest: false} {
		synctest.Test(t, func(t *testing.T) {
			c := newFakeCluster(t, func(op *cluster.StartSearch) {
				op.Spec = defaults.Mark{Version: version, Resolved: true}.AddTo([]byte(jobFile + "\ndrop_last: true\n"))
			})
			c.lead()
			c.endTrial(1)
			c.lead()
			c.endTrial(2, "seed=5")
			spec := c.read().Jobs()[1].Spec
			if got := bytes.Contains(spec, []byte("drop_last")) && defaults.MarkOf(spec).Resolved; got != want {
				t.Errorf("a trial of a search of version %d is\n%s", version, spec)
			}
		})
	}
}
