package calls

import (
	"bufio"
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
	"github.com/lockstep-ml/lockstep/internal/storage/batchfile"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/pkg/cluster"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// feedPoll is the longest time for which Poll and Await wait.
const feedPoll = time.Second

// turnTimeout is the longest time for which a stored shard waits for the earlier ones, which were sent before it.
const turnTimeout = time.Minute

// packedLogVersion is the log version from which every possible leader can serve packed batches.
const packedLogVersion = 6

// feed implements the service Feed on the leader; pkg/cluster/feed.go has its rules.
type feed struct {
	pb.UnimplementedFeedServer
	gate Gate
}

// ofOwner returns a fed job of the caller.
func (s *feed) ofOwner(ctx context.Context, id string) (*Clients, *cluster.Job, error) {
	c, j, err := s.gate.OfOwner(ctx, id)
	if err == nil && !j.Fed {
		return nil, nil, status.Errorf(codes.FailedPrecondition, "%s takes no batches: its job file lacks the field feed", j.ID)
	}
	return c, j, err
}

func (c *Clients) planFeed(j *cluster.Job) cluster.FeedPlan {
	return j.PlanFeed(c.ringStep(j), int64(c.Room()))
}

// awaitFeed returns the newest state of a job and its plan, once ready accepts them or feedPoll has passed.
func (c *Clients) awaitFeed(ctx context.Context, j *cluster.Job, ready func(*cluster.Job, cluster.FeedPlan) bool) (*cluster.Job, cluster.FeedPlan) {
	ctx, cancel := context.WithTimeout(ctx, feedPoll)
	defer cancel()

	for {
		changed := c.Changed()
		if newer, err := c.job(j.ID); err == nil {
			j = newer
		}
		if plan := c.planFeed(j); ready(j, plan) || ctx.Err() != nil {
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
	c, j, err := s.ofOwner(ctx, r.JobId)
	if err != nil {
		return nil, err
	}
	if owns, err := c.owns(j, r.Lease); err != nil {
		return nil, err
	} else if !owns {
		return &pb.PollFeedResponse{}, ctxtime.Sleep(ctx, feedPoll)
	}

	takes := func(j *cluster.Job, plan cluster.FeedPlan) bool { return plan.SendUntil > j.Feed.Next }
	j, plan := c.awaitFeed(ctx, j, takes)
	c.heardFrom(j, time.Now())
	if !takes(j, plan) {
		c.supplied(j, time.Now())
	}

	answer := &pb.PollFeedResponse{Next: j.Feed.Next, Until: plan.SendUntil, LastSha256: j.Feed.Last, BatchesSha256: j.Feed.Chain, FreeBytes: plan.FreeBytes}
	c.Read(func(s *cluster.State) { answer.Packed = s.Writes(packedLogVersion) })
	return answer, nil
}

// Append adds a shard to the window. It may arrive beside the earlier ones.
func (s *feed) Append(stream pb.Feed_AppendServer) error {
	ctx := stream.Context()
	r, err := stream.Recv()
	if err != nil {
		return err
	}
	c, j, err := s.ofOwner(ctx, r.JobId)
	if err != nil {
		return err
	}

	if r.Steps < 1 || r.Steps > batchfile.MaxSteps || r.File.GetSize() < 1 || r.File.GetSize() > 2*batchfile.MaxBytes || len(r.LastSha256) != 2*sha256.Size || len(r.BatchesSha256) > 2*sha256.Size {
		return status.Errorf(codes.InvalidArgument, "a shard needs 1 to %d batches, at most %s, and the digest of its last batch", batchfile.MaxSteps, blobstore.Bytes(2*batchfile.MaxBytes))
	}
	unwanted := status.Errorf(codes.Aborted, "%s takes no batch for step %d now; poll again", j.ID, r.FirstStep)
	if owns, err := c.owns(j, r.Lease); !owns {
		return cmp.Or(err, unwanted)
	}
	if plan := c.planFeed(j); !j.Feed.Open || plan.Full || r.FirstStep < j.Feed.Next || r.FirstStep > plan.SendUntil {
		return unwanted
	}

	began := time.Now()
	content := blobstore.Receive(func() ([]byte, error) {
		c.uploading(j, time.Now())
		m, err := stream.Recv()
		return m.GetData(), err
	})
	blob, err := c.Files.StoreBatches(ctx, j.ID, blobstore.FileOf(r.File), r.Crc32C, content)
	if err == nil {
		shard := cluster.FeedShard{First: r.FirstStep, End: r.FirstStep + r.Steps, Blob: blob}
		err = s.commitInTurn(ctx, c, j, &cluster.AppendFeed{Job: j.ID, Shard: shard, Last: r.LastSha256, Chain: r.BatchesSha256, Lease: r.Lease})
	}

	full := status.Code(c.Status(err)) == codes.ResourceExhausted
	if full || err == nil { // an upload that was cancelled beside another shows nothing
		c.with(j, time.Now(), func(l *lease) { l.storeFull = full })
	}
	c.withFeed(j, func(f *liveFeed) { f.countUpload(began, time.Now()) })

	switch {
	case full: // the job waits, and says why
		_ = ctxtime.Sleep(ctx, feedPoll) // the answer is the same
		return status.Errorf(codes.Aborted, "%s; poll again", status.Convert(err).Message())
	case errors.Is(err, cluster.ErrStale), errors.Is(err, cluster.ErrReplaced): // the next poll tells which
		return unwanted
	case err != nil:
		return c.Status(err)
	}
	c.supplied(j, time.Now())
	return stream.SendAndClose(&pb.AppendBatchesResponse{})
}

// commitInTurn proposes a shard once the earlier ones are committed. If one of those fails, the client cancels the call.
// After turnTimeout the error is cluster.ErrStale, so a client that is still there sends the shard again.
func (s *feed) commitInTurn(ctx context.Context, c *Clients, j *cluster.Job, op *cluster.AppendFeed) error {
	due := func(j *cluster.Job, _ cluster.FeedPlan) bool {
		return !j.Feed.Open || j.Feed.Next >= op.Shard.First || j.Call.Replaced(op.Lease)
	}

	for began := time.Now(); !due(c.awaitFeed(ctx, j, due)) && ctx.Err() == nil; {
		if _, _, err := s.ofOwner(ctx, j.ID); err != nil { // the leadership may have ended
			return err
		}
		if time.Since(began) >= turnTimeout {
			return cluster.ErrStale
		}
	}
	if ctx.Err() != nil { // the window may have gone back, and come here again with other batches
		return ctx.Err()
	}

	c.Read(func(s *cluster.State) { s.Trim(op) })
	_, err := c.Propose(op)
	return err
}

// Await says how far the ring may train.
func (s *feed) Await(ctx context.Context, r *pb.AwaitBatchesRequest) (*pb.AwaitBatchesResponse, error) {
	c, j, err := s.gate.OfWorker(ctx, r.JobKey)
	if err != nil {
		return nil, err
	}
	if r.Generation != j.Generation {
		return nil, c.Status(cluster.ErrStale)
	}

	wasFull := c.planFeed(j).Full
	discard := wasFull && r.Step == j.Feed.Next && c.checkpointOverdue(j)
	if discard || !j.Feed.Reaches(r.Step) {
		seek := &cluster.SeekFeed{Job: j.ID, Generation: r.Generation, Step: r.Step, Last: r.LastSha256, Chain: r.BatchesSha256, Discard: discard}
		if err := c.propose(seek); err != nil {
			return nil, c.Status(err)
		}
	}

	c.withFeed(j, func(f *liveFeed) { f.step = &r.Step })
	c.Notify() // the client may send more now

	began := time.Now()
	j, plan := c.awaitFeed(ctx, j, func(_ *cluster.Job, plan cluster.FeedPlan) bool {
		return plan.TrainUntil > r.Step || plan.Checkpoint && !r.Saving
	})
	if r.Generation != j.Generation || !j.Feed.Reaches(r.Step) {
		return nil, c.Status(cluster.ErrStale)
	}

	if plan.TrainUntil > r.Step || plan.Full {
		c.supplied(j, time.Now())
	} else {
		c.starved(j, began)
	}
	c.countFeedWait(j, began, wasFull, time.Duration(r.ReadWaitMs)*time.Millisecond)
	return &pb.AwaitBatchesResponse{Stored: j.Feed.Next, Until: plan.TrainUntil, Checkpoint: plan.Checkpoint}, nil
}

// Read sends some lanes of a batch.
func (s *feed) Read(r *pb.ReadBatchRequest, stream pb.Feed_ReadServer) error {
	c, j, err := s.gate.OfWorker(stream.Context(), r.JobKey)
	if err != nil {
		return err
	}

	to := bufio.NewWriterSize(batchWriter{stream}, batchfile.ChunkBytes)
	lanes := batchfile.Lanes{Firsts: r.FirstRecords, Count: j.Lanes, Unpacked: !r.Packed}
	if err := c.Files.ReadBatch(stream.Context(), to, j, r.Step, lanes); err != nil {
		return c.Status(err)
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
