package coordinator

import (
	"time"

	"github.com/hashicorp/raft"
	"go.uber.org/zap"

	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// The blob store leaves a reserve of disk space for the Raft log, so a leader whose disk is nearly full can still lead.
// But it cannot prepare any job, because that needs the job's files. It therefore hands over to a coordinator that has
// space. The file store does the same for a single job that is too large for the leader.

// spaceCheckEvery is how often the leader checks its disk space. It is also the shortest time that a leader stays in
// office before it hands over.
const spaceCheckEvery = 5 * time.Second

// storeRoom returns how many more bytes would fit into the blob store. Measuring that is slow, so the result may be a
// minute old, except while the disk is short of space and the choice of the leader depends on it.
func (c *Coordinator) storeRoom() int64 {
	if disk := c.conf.disk(); blobstore.NearlyFull(disk.FreeBytes, disk.TotalBytes, 0) {
		return c.files.Blobs.Room()
	}
	return int64(c.files.Room())
}

// handOverWhenFull transfers the leadership when this node's disk is nearly full. It runs until the leadership ends.
func (l *leader) handOverWhenFull() {
	c := l.c
	for ctxtime.Sleep(l.ctx, spaceCheckEvery) == nil {
		if c.raft.Alone() || c.raft.Disk().Err() != nil || c.restoring.Load() > 0 {
			continue
		}
		if disk := c.conf.disk(); !blobstore.NearlyFull(disk.FreeBytes, disk.TotalBytes, c.storeRoom()) {
			continue
		}
		next := roomiest(c.coordinators(l.ctx))
		if next == nil {
			continue
		}
		c.handOverForSpace(next.Id)
	}
}

// handOverForSpace transfers the leadership to the voter with the given id, which has more disk space.
func (c *Coordinator) handOverForSpace(id string) {
	err := c.raft.LeadershipTransferToServer(raft.ServerID(id), raft.ServerAddress(c.raft.Voters()[id])).Error()
	c.log.Warn("this coordinator is short of disk space, so it hands over the leadership", zap.String("to", id), zap.Error(err))
}

// roomiest returns the healthy follower whose blob store has the most space, or nil if none has enough to take over.
//
// Enough is twice the space below which a leader hands over. Without this margin, coordinators whose disks are about
// equally full would pass the leadership back and forth.
func roomiest(nodes []*pb.Coordinator) (best *pb.Coordinator) {
	for _, n := range nodes {
		enough := n.StoreAvailableBytes > 2*blobstore.Reserve(n.GetDisk().GetTotalBytes())
		if !n.Leader && n.Alive && n.Trouble == "" && enough && n.StoreAvailableBytes > best.GetStoreAvailableBytes() {
			best = n
		}
	}
	return best
}
