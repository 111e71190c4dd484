package calls

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/base/buildinfo"
	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// feedLeader has one fed job, whose window begins at step 0. It implements Gate, and Files that store at once.
type feedLeader struct {
	Gate
	Files
	clients *Clients
	id      string

	mu      sync.Mutex // guards what follows
	state   *cluster.State
	changed chan struct{}
	deposed bool
}

func newFeedLeader(t *testing.T) *feedLeader {
	l := &feedLeader{state: cluster.NewState(), changed: make(chan struct{})}
	l.clients = &Clients{Config: Config{
		Files: l, Read: l.read, Propose: l.propose, Changed: l.nextChange,
		Room:   func() float64 { return 1 << 40 },
		Status: func(err error) error { return err },
	}}

	_, err := l.propose(&cluster.Upgrade{LogVersion: buildinfo.LogVersion})
	if err == nil {
		l.id, err = l.propose(&cluster.Submit{Name: "a", Fed: true, Lanes: 1, MinWorkers: 1, MaxWorkers: 1, Epochs: 1})
	}
	if err != nil {
		t.Fatal(err)
	}
	l.job().Feed.Open = true // as after the first request of a ring
	return l
}

func (l *feedLeader) read(f func(*cluster.State)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	f(l.state)
}

func (l *feedLeader) propose(op cluster.Op) (string, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	close(l.changed)
	l.changed = make(chan struct{})
	return l.state.Apply(cluster.Command{Op: op})
}

func (l *feedLeader) nextChange() <-chan struct{} {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.changed
}

func (l *feedLeader) depose() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.deposed = true
}

func (l *feedLeader) job() *cluster.Job {
	j, _ := l.clients.job(l.id) // no test deletes it
	return j
}

func (l *feedLeader) OfOwner(context.Context, string) (*Clients, *cluster.Job, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.deposed {
		return nil, nil, status.Error(codes.Unavailable, "no leader")
	}
	j, err := l.state.Job(l.id)
	return l.clients, j, err
}

func (l *feedLeader) StoreBatches(_ context.Context, _ string, f blobstore.File, crc uint32, _ io.Reader) (cluster.Blob, error) {
	return cluster.Blob{SHA256: fmt.Sprint(crc), Size: f.Size}, nil
}

// shardStream is an upload of two steps.
type shardStream struct {
	pb.Feed_AppendServer
	ctx   context.Context
	first int64
}

func (s shardStream) Context() context.Context { return s.ctx }

func (s shardStream) Recv() (*pb.AppendBatchesRequest, error) {
	return &pb.AppendBatchesRequest{FirstStep: s.first, Steps: 2, Crc32C: uint32(s.first), File: &pb.FilePart{Size: 1}, LastSha256: strings.Repeat("0", 64)}, nil
}

func (shardStream) SendAndClose(*pb.AppendBatchesResponse) error { return nil }

// send begins the upload of the shard at a step, and returns once that has ended or waits.
func (l *feedLeader) send(ctx context.Context, first int64) <-chan error {
	answer := make(chan error, 1)
	go func() { answer <- (&feed{gate: l}).Append(shardStream{ctx: ctx, first: first}) }()
	synctest.Wait()
	return answer
}

func TestShardsAreCommittedInOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newFeedLeader(t)
		third, second := l.send(t.Context(), 4), l.send(t.Context(), 2)
		time.Sleep(turnTimeout / 2)
		if f := l.job().Feed; f.Next != 0 || len(second)+len(third) > 0 {
			t.Fatalf("without the first shard, there are %d answers and the window %+v", len(second)+len(third), f)
		}

		began := time.Now()
		if err := errors.Join(<-l.send(t.Context(), 0), <-second, <-third); err != nil || time.Since(began) > 0 {
			t.Errorf("after %s: %v", time.Since(began), err)
		}
		if got := fmt.Sprint(l.job().Feed.Shards); got != "[{0 2 {0 1}} {2 4 {2 1}} {4 6 {4 1}}]" {
			t.Errorf("the window has %s", got)
		}
	})
}

func TestAShardThatLosesItsTurnIsNotCommitted(t *testing.T) {
	for name, c := range map[string]struct {
		event func(l *feedLeader, cancel func())
		want  codes.Code
		after time.Duration
	}{
		"the request is cancelled":      {func(_ *feedLeader, cancel func()) { cancel() }, codes.Canceled, 0},
		"the leadership is lost":        {func(l *feedLeader, _ func()) { l.depose() }, codes.Unavailable, feedPoll},
		"the first shard never arrives": {func(*feedLeader, func()) {}, codes.Aborted, turnTimeout},
		"the job is cancelled":          {func(l *feedLeader, _ func()) { _, _ = l.propose(&cluster.Cancel{Job: l.id}) }, codes.Aborted, 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
				defer cancel()
				l, began := newFeedLeader(t), time.Now()
				second := l.send(ctx, 2)
				c.event(l, cancel)

				err := <-second
				if ctx.Err() != nil {
					err = status.FromContextError(err).Err()
				}
				if status.Code(err) != c.want || time.Since(began) != c.after || len(l.job().Feed.Shards) > 0 {
					t.Errorf("after %s: %v, and the window is %+v", time.Since(began), err, l.job().Feed)
				}
			})
		})
	}
}

func TestACancelledShardIsNotCommittedInItsTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		cancel()

		l := newFeedLeader(t)
		if err := <-l.send(ctx, 0); !errors.Is(err, context.Canceled) || l.job().Feed.Next != 0 {
			t.Errorf("%v, and the window is %+v", err, l.job().Feed)
		}
	})
}
