package calls

import (
	"bufio"
	"context"
	"crypto/sha256"
	"errors"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/internal/storage/batchfile"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// feedPoll is the longest time for which the long-polling RPCs Poll and Await block.
const feedPoll = time.Second

// turnTimeout limits how long an uploaded file of batches waits to be committed. The files are committed in step order,
// so each must wait for the files that were sent before it.
const turnTimeout = time.Minute

// feed implements the Feed service, through which a client streams training batches to the workers of its job. It runs
// on the leader. The flow control rules are in internal/cluster/feed.go.
type feed struct {
	pb.UnimplementedFeedServer
	gate Gate
}

// ofOwner returns the caller's job with the given id. It fails if the job does not get its batches from a client.
func (s *feed) ofOwner(ctx context.Context, id string) (*Clients, *cluster.Job, error) {
	c, j, err := s.gate.OfOwner(ctx, id)
	if err == nil && !j.Fed {
		return nil, nil, status.Errorf(codes.FailedPrecondition, "job %s does not accept batches from a client, "+
			"because it reads its training data from files (its job file does not set `feed`)", j.ID)
	}
	return c, j, err
}

func (c *Clients) planFeed(j *cluster.Job) cluster.FeedPlan {
	return j.PlanFeed(c.ringStep(j), int64(c.Room()))
}

// awaitFeed waits until the given predicate holds for a job and for its current limits on sending and training batches
// (cluster.FeedPlan). It waits for at most feedPoll, and returns the latest job and limits.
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

// Poll returns the range of steps whose batches the client may send now. If that range is empty, it first waits up to
// feedPoll for a change.
func (s *feed) Poll(ctx context.Context, r *pb.PollFeedRequest) (*pb.PollFeedResponse, error) {
	c, j, err := s.ofOwner(ctx, r.JobId)
	if err != nil {
		return nil, err
	}
	if err := c.checkLease(j, r.Lease); err != nil {
		return nil, err
	}

	takes := func(j *cluster.Job, plan cluster.FeedPlan) bool { return plan.SendUntil > j.Feed.Next }
	j, plan := c.awaitFeed(ctx, j, takes)
	c.heardFrom(j, time.Now())
	if !takes(j, plan) {
		c.supplied(j, time.Now())
	}

	return &pb.PollFeedResponse{Next: j.Feed.Next, Until: plan.SendUntil, LastSha256: j.Feed.Last, BatchesSha256: j.Feed.Chain, FreeBytes: plan.FreeBytes}, nil
}

// Append receives a file of batches (a shard) from the client, replicates it, and adds it to the job's buffer. The
// client may upload several shards concurrently.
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

	// Validate the request before reading any data.
	if r.Steps < 1 || r.Steps > batchfile.MaxSteps {
		return status.Errorf(codes.InvalidArgument, "the client uploaded %d batches at once, but an upload must contain 1 to %d", r.Steps, batchfile.MaxSteps)
	}
	if r.File.GetSize() < 1 || r.File.GetSize() > 2*batchfile.MaxBytes {
		return status.Errorf(codes.InvalidArgument, "the client's upload of batches has %d bytes, but its size must be between 1 byte and %s", r.File.GetSize(), blobstore.Bytes(2*batchfile.MaxBytes))
	}
	if len(r.LastSha256) != 2*sha256.Size || len(r.BatchesSha256) > 2*sha256.Size {
		return status.Error(codes.InvalidArgument, "the client's upload of batches has an invalid checksum: last_sha256 and batches_sha256 must be SHA-256 hashes in hex")
	}
	unwanted := status.Errorf(codes.Aborted, "job %s is not expecting the batch of step %d now; the client must poll the job again to learn which batch it needs", j.ID, r.FirstStep)
	if err := c.checkLease(j, r.Lease); err != nil {
		return err
	}
	if plan := c.planFeed(j); !j.Feed.Open || plan.Full || r.FirstStep < j.Feed.Next || r.FirstStep > plan.SendUntil {
		return unwanted
	}

	// Store and replicate the shard, and then commit it. Each chunk that arrives shows that the client is alive.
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
	// Record whether the blob store is full. Leave the flag unchanged if the upload failed for another reason, for
	// example because it was cancelled when a concurrent upload failed.
	if full || err == nil {
		c.with(j, time.Now(), func(l *lease) { l.storeFull = full })
	}
	c.withFeed(j, func(f *liveFeed) { f.countUpload(began, time.Now()) })

	switch {
	case full: // A full store does not fail the job. The job waits, and reports the full store as the reason.
		// Slow down the client's retries. The response is the same even if the sleep is interrupted.
		_ = ctxtime.Sleep(ctx, feedPoll)
		return status.Errorf(codes.Aborted, "%s; the client must poll the job again to learn which batch it needs", status.Convert(err).Message())
	// Either the job no longer needs these batches, or another client has taken the job over. The client finds out
	// which with its next poll.
	case errors.Is(err, cluster.ErrStale), errors.Is(err, cluster.ErrReplaced):
		return unwanted
	case err != nil:
		return c.Status(err)
	}
	c.supplied(j, time.Now())
	return stream.SendAndClose(&pb.AppendBatchesResponse{})
}

// commitInTurn commits an uploaded file of batches once the files for all earlier steps are committed. If one of the
// earlier uploads fails, the client cancels this RPC. After turnTimeout, commitInTurn returns cluster.ErrStale, so that
// a client that is still connected sends the file again.
func (s *feed) commitInTurn(ctx context.Context, c *Clients, j *cluster.Job, op *cluster.AppendFeed) error {
	due := func(j *cluster.Job, _ cluster.FeedPlan) bool {
		return !j.Feed.Open || j.Feed.Next >= op.Shard.First || j.Call.Replaced(op.Lease)
	}

	for began := time.Now(); !due(c.awaitFeed(ctx, j, due)) && ctx.Err() == nil; {
		// Look the job up again on every iteration, because this node may no longer be the leader.
		if _, _, err := s.ofOwner(ctx, j.ID); err != nil {
			return err
		}
		if time.Since(began) >= turnTimeout {
			return cluster.ErrStale
		}
	}
	// Do not commit a cancelled upload. The buffer may have been rewound and refilled up to the same step with
	// different batches.
	if ctx.Err() != nil {
		return ctx.Err()
	}

	c.Read(func(s *cluster.State) { s.Trim(op) })
	_, err := c.Propose(op)
	return err
}

// Await returns the step up to which the workers may train. If the batch that they need next has not arrived, it waits
// up to feedPoll for it.
func (s *feed) Await(ctx context.Context, r *pb.AwaitBatchesRequest) (*pb.AwaitBatchesResponse, error) {
	c, j, err := s.gate.OfWorker(ctx, r.JobKey)
	if err != nil {
		return nil, err
	}
	if r.Generation != j.Generation {
		return nil, c.Status(cluster.ErrStale)
	}

	// If the workers need a step outside the buffered range, move the buffer to that step.
	//
	// A full buffer is normally freed by a durable checkpoint. If the workers have trained on all of its batches and
	// that checkpoint is overdue, discard the batches anyway, so that the job can continue.
	wasFull := c.planFeed(j).Full
	discard := wasFull && r.Step == j.Feed.Next && c.checkpointOverdue(j)
	if discard || !j.Feed.Reaches(r.Step) {
		seek := &cluster.SeekFeed{Job: j.ID, Generation: r.Generation, Step: r.Step, Last: r.LastSha256, Chain: r.BatchesSha256, Discard: discard}
		if err := c.propose(seek); err != nil {
			return nil, c.Status(err)
		}
	}

	c.withFeed(j, func(f *liveFeed) { f.step = &r.Step })
	c.Notify() // Wake up the client's poll: the workers have advanced, so it may send more batches.

	began := time.Now()
	j, plan := c.awaitFeed(ctx, j, func(_ *cluster.Job, plan cluster.FeedPlan) bool {
		return plan.TrainUntil > r.Step || plan.Checkpoint && !r.Saving
	})
	if r.Generation != j.Generation || !j.Feed.Reaches(r.Step) {
		return nil, c.Status(cluster.ErrStale)
	}

	// Record whether the job is waiting for its client. A job with a full buffer is not, because the client is not
	// allowed to send more batches.
	if plan.TrainUntil > r.Step || plan.Full {
		c.supplied(j, time.Now())
	} else {
		c.starved(j, began)
	}
	c.countFeedWait(j, began, wasFull, time.Duration(r.ReadWaitMs)*time.Millisecond)
	return &pb.AwaitBatchesResponse{Stored: j.Feed.Next, Until: plan.TrainUntil, Checkpoint: plan.Checkpoint}, nil
}

// Read streams part of one batch to a worker: only the lanes (fixed slices of the batch) that the worker requests.
func (s *feed) Read(r *pb.ReadBatchRequest, stream pb.Feed_ReadServer) error {
	c, j, err := s.gate.OfWorker(stream.Context(), r.JobKey)
	if err != nil {
		return err
	}

	to := bufio.NewWriterSize(batchWriter{stream}, batchfile.ChunkBytes)
	lanes := batchfile.Lanes{Firsts: r.FirstRecords, Count: j.Lanes}
	if err := c.Files.ReadBatch(stream.Context(), to, j, r.Step, lanes); err != nil {
		return c.Status(err)
	}
	return to.Flush()
}

// batchWriter is an io.Writer that sends to a gRPC stream without copying the bytes. That is safe because the server
// has no stats handler, which could read a message after Send has returned.
type batchWriter struct{ stream pb.Feed_ReadServer }

func (w batchWriter) Write(p []byte) (int, error) {
	for chunk := range slices.Chunk(p, batchfile.ChunkBytes) {
		if err := w.stream.Send(&pb.ReadBatchResponse{Data: chunk}); err != nil {
			return 0, err
		}
	}
	return len(p), nil
}
