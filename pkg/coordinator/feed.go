package coordinator

import (
	"bufio"
	"context"
	"crypto/sha256"
	"errors"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/storage/batchfile"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	"github.com/lockstep-ml/lockstep/pkg/cluster"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// feedPoll is the longest time for which Poll and Await wait.
const feedPoll = time.Second

// feed implements the service Feed on the leader; pkg/cluster/feed.go has its rules.
type feed struct {
	pb.UnimplementedFeedServer
	jobs *jobs
}

// ofOwner returns a fed job of the caller.
func (s *feed) ofOwner(ctx context.Context, id string) (*leader, *cluster.Job, error) {
	l, j, err := s.jobs.owned(ctx, id)
	if err == nil && !j.Fed {
		return nil, nil, status.Errorf(codes.FailedPrecondition, "%s takes no batches: its job file lacks the field feed", j.ID)
	}
	return l, j, err
}

// ofWorker returns a job that the caller trains. It is called in every step, so it asks no quorum.
func (s *feed) ofWorker(ctx context.Context, key string) (*leader, *cluster.Job, error) {
	c := s.jobs.c
	l := c.leading.Load()
	if l == nil {
		return nil, nil, c.toStatus(errNotLeading)
	}

	j, err := c.fsm.byKey(key)
	if who := userOf(ctx); err == nil && who.Role == secure.Worker && j.Member(who.name) == nil {
		return nil, nil, status.Errorf(codes.FailedPrecondition, "worker %s does not train %s", who.name, j.ID)
	}
	return l, j, c.toStatus(err)
}

func (l *leader) planFeed(j *cluster.Job) cluster.FeedPlan {
	return j.PlanFeed(l.ringStep(j), int64(l.c.files.Room()))
}

// awaitFeed returns the newest state of a job and its plan, once ready accepts them or feedPoll has passed.
func (l *leader) awaitFeed(ctx context.Context, j *cluster.Job, ready func(*cluster.Job, cluster.FeedPlan) bool) (*cluster.Job, cluster.FeedPlan) {
	ctx, cancel := context.WithTimeout(ctx, feedPoll)
	defer cancel()

	for {
		changed := l.c.fsm.changed.next()
		if newer, err := l.c.fsm.job(j.ID); err == nil {
			j = newer
		}
		if plan := l.planFeed(j); ready(j, plan) || ctx.Err() != nil {
			return j, plan
		}

		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
}

// Poll says which batches the job takes.
func (s *feed) Poll(ctx context.Context, r *pb.PollFeedRequest) (*pb.PollFeedResponse, error) {
	l, j, err := s.ofOwner(ctx, r.JobId)
	if err != nil {
		return nil, err
	}

	takes := func(j *cluster.Job, plan cluster.FeedPlan) bool { return plan.SendUntil > j.Feed.Next }
	j, plan := l.awaitFeed(ctx, j, takes)
	l.clients.heardFrom(j, time.Now())
	if !takes(j, plan) {
		l.clients.supplied(j, time.Now())
	}
	return &pb.PollFeedResponse{Next: j.Feed.Next, Until: plan.SendUntil, LastSha256: j.Feed.Last}, nil
}

// Append adds a shard to the window.
func (s *feed) Append(stream pb.Feed_AppendServer) error {
	ctx := stream.Context()
	r, err := stream.Recv()
	if err == nil {
		err = s.jobs.c.resolve(ctx, r)
	}
	if err != nil {
		return err
	}
	l, j, err := s.ofOwner(ctx, r.JobId)
	if err != nil {
		return err
	}

	if r.Steps < 1 || r.Steps > batchfile.MaxSteps || r.File.GetSize() > 2*batchfile.MaxBytes || len(r.LastSha256) != 2*sha256.Size {
		return status.Errorf(codes.InvalidArgument, "a shard needs 1 to %d batches, at most %s, and the digest of its last batch", batchfile.MaxSteps, blobstore.Bytes(2*batchfile.MaxBytes))
	}
	unwanted := status.Errorf(codes.Aborted, "%s takes no batch for step %d now; poll again", j.ID, r.FirstStep)
	if !j.Feed.Open || r.FirstStep != j.Feed.Next || l.planFeed(j).Full {
		return unwanted
	}

	began := time.Now()
	content := blobstore.Receive(func() ([]byte, error) {
		l.clients.heardFrom(j, time.Now())
		l.clients.supplied(j, time.Now()) // a transfer that advances is work
		m, err := stream.Recv()
		return m.GetData(), err
	})
	shard := cluster.FeedShard{First: r.FirstStep, End: r.FirstStep + r.Steps, Blob: cluster.Blob(blobstore.FileOf(r.File))}
	err = l.c.files.AppendBatches(ctx, &cluster.AppendFeed{Job: j.ID, Shard: shard, Last: r.LastSha256}, content)
	l.withLive(j, func(p *live) { p.feed.spent.uploading += time.Since(began) })

	if errors.Is(err, cluster.ErrStale) {
		return unwanted
	}
	if err != nil {
		return l.c.toStatus(err)
	}
	return stream.SendAndClose(&pb.AppendBatchesResponse{})
}

// Await says how far the ring may train.
func (s *feed) Await(ctx context.Context, r *pb.AwaitBatchesRequest) (*pb.AwaitBatchesResponse, error) {
	l, j, err := s.ofWorker(ctx, r.JobKey)
	if err != nil {
		return nil, err
	}
	if r.Generation != j.Generation {
		return nil, l.c.toStatus(cluster.ErrStale)
	}

	wasFull := l.planFeed(j).Full
	discard := wasFull && r.Step == j.Feed.Next && l.checkpointOverdue(j)
	if discard || !j.Feed.Reaches(r.Step) {
		if _, err := l.c.propose(&cluster.SeekFeed{Job: j.ID, Generation: r.Generation, Step: r.Step, Last: r.LastSha256, Discard: discard}); err != nil {
			return nil, l.c.toStatus(err)
		}
	}

	l.withLive(j, func(p *live) { p.feed.step = &r.Step })
	l.c.fsm.changed.fire() // the client may send more now

	began := time.Now()
	j, plan := l.awaitFeed(ctx, j, func(_ *cluster.Job, plan cluster.FeedPlan) bool {
		return plan.TrainUntil > r.Step || plan.Checkpoint && !r.Saving
	})
	if r.Generation != j.Generation || !j.Feed.Reaches(r.Step) {
		return nil, l.c.toStatus(cluster.ErrStale)
	}

	if plan.TrainUntil > r.Step || plan.Full {
		l.clients.supplied(j, time.Now())
	} else {
		l.clients.starved(j, began)
	}
	l.countFeedWait(j, began, wasFull, time.Duration(r.ReadWaitMs)*time.Millisecond)
	return &pb.AwaitBatchesResponse{Stored: j.Feed.Next, Until: plan.TrainUntil, Checkpoint: plan.Checkpoint}, nil
}

// Read sends some lanes of a batch.
func (s *feed) Read(r *pb.ReadBatchRequest, stream pb.Feed_ReadServer) error {
	l, j, err := s.ofWorker(stream.Context(), r.JobKey)
	if err != nil {
		return err
	}

	to := bufio.NewWriterSize(batchWriter{stream}, batchfile.ChunkBytes)
	if err := l.c.files.ReadBatch(stream.Context(), to, j, r.Step, r.FirstRecords); err != nil {
		return l.c.toStatus(err)
	}
	return to.Flush()
}

// batchWriter sends bytes without a copy: the server has no stats handler that could read a message after Send.
type batchWriter struct{ stream pb.Feed_ReadServer }

func (w batchWriter) Write(p []byte) (int, error) {
	for chunk := range slices.Chunk(p, batchfile.ChunkBytes) {
		if err := w.stream.Send(&pb.ReadBatchResponse{Data: chunk}); err != nil {
			return 0, err
		}
	}
	return len(p), nil
}
