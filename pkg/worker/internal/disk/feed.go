package disk

import (
	"context"
	"errors"
	"io"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/progress"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// awaitTimeout is the timeout for the Feed.Await RPC, which the leader normally answers within a second.
const awaitTimeout = 15 * time.Second

// Feed fetches training batches from the leader, for a job whose client streams the batches during training. The
// batches are never written to this worker's disk.
type Feed struct {
	job      string
	machines *machines
	stores   *Replicator
}

// OpenFeed returns the Feed for the assigned job. The caller must close it.
func (d *Disk) OpenFeed(a *pb.Assignment) *Feed {
	return &Feed{job: a.JobId, machines: d.machinesOf(a), stores: d.Stores}
}

// Close closes the connections to the coordinators.
func (f *Feed) Close() { f.machines.close() }

// leader returns a client for the last known leader, which is the coordinator with which the worker most recently had a
// session.
func (f *Feed) leader() (pb.FeedClient, error) {
	for _, address := range f.machines.cluster.Coordinators() {
		if found := f.machines.dial([]*pb.Member{{Address: address}}); len(found) > 0 {
			return pb.NewFeedClient(found[0].Conn), nil
		}
	}
	return nil, errors.New("this worker knows no valid address of a coordinator; check --coordinators")
}

// Uploading reports whether a checkpoint of the job is queued for upload to the coordinators or is being uploaded.
func (f *Feed) Uploading() bool { return f.stores.pending(f.job) }

// Await asks the leader which batches are available. If the leader requests a checkpoint, Await lets the job's next
// checkpoint upload skip the usual rate limit.
func (f *Feed) Await(ctx context.Context, r *pb.AwaitBatchesRequest) (*pb.AwaitBatchesResponse, error) {
	leader, err := f.leader()
	if err != nil {
		return nil, err
	}

	ctx, cancel := context.WithTimeout(ctx, awaitTimeout)
	defer cancel()
	answer, err := leader.Await(ctx, r)
	if answer.GetCheckpoint() {
		f.stores.Throttle(f.job)
	}
	return answer, err
}

// Read streams part of one step's batch from the leader, and reports the download's progress to ctx. The stream stays
// open until ctx is done.
func (f *Feed) Read(ctx context.Context, step int, firsts []uint32) (io.Reader, error) {
	leader, err := f.leader()
	if err != nil {
		return nil, err
	}
	stream, err := leader.Read(ctx, &pb.ReadBatchRequest{JobKey: f.job, Step: int64(step), FirstRecords: firsts, Packed: true})
	if err != nil {
		return nil, err
	}

	return blobstore.Receive(func() ([]byte, error) {
		m, err := stream.Recv()
		progress.Advance(ctx)
		return m.GetData(), err
	}), nil
}
