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

// awaitTimeout bounds a call that the leader answers within a second.
const awaitTimeout = 15 * time.Second

// Feed is the connection of a fed job to the leader. Its batches never reach this worker's disk.
type Feed struct {
	job      string
	machines *machines
	stores   *Replicator
}

// OpenFeed returns the feed of an assignment, which must be closed.
func (d *Disk) OpenFeed(a *pb.Assignment) *Feed {
	return &Feed{job: a.JobId, machines: d.machinesOf(a), stores: d.Stores}
}

// Close hangs up.
func (f *Feed) Close() { f.machines.close() }

// leader returns a client of the coordinator with which the worker has had its last session.
func (f *Feed) leader() (pb.FeedClient, error) {
	for _, address := range f.machines.cluster.Coordinators() {
		if found := f.machines.dial([]*pb.Member{{Address: address}}); len(found) > 0 {
			return pb.NewFeedClient(found[0].Conn), nil
		}
	}
	return nil, errors.New("no coordinator has a valid address")
}

// Uploading reports whether a checkpoint of the job is on its way to the coordinators.
func (f *Feed) Uploading() bool { return f.stores.pending(f.job) }

// Await calls Feed.Await. If the leader needs a checkpoint, the next upload begins without its usual pause.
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

// Read calls Feed.Read, and reports its progress to ctx. The call lasts until ctx ends.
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
