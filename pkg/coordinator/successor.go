package coordinator

import (
	"context"
	"sync"

	"github.com/hashicorp/raft"

	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// transferLeadership transfers leadership to a healthy voter. Raft on its own picks the voter with the most recent log,
// and in an idle cluster that may be a node that is down.
func (c *Coordinator) transferLeadership(ctx context.Context) error {
	id := c.successor(ctx)
	for _, s := range c.raft.GetConfiguration().Configuration().Servers {
		if s.ID == raft.ServerID(id) {
			return c.raft.LeadershipTransferToServer(s.ID, s.Address).Error()
		}
	}
	// No voter was found healthy, but one may just have been slow to respond. Let Raft choose.
	return c.raft.LeadershipTransfer().Error()
}

// successor probes the other voters concurrently, and returns the id of the first that is healthy and has caught up
// with the log. It returns "" if there is none.
func (c *Coordinator) successor(ctx context.Context) (first string) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	var asking sync.WaitGroup
	var found sync.Once
	for id, address := range c.raft.Voters() {
		if id == c.conf.ID {
			continue
		}
		asking.Go(func() {
			node := &pb.Coordinator{Id: id, Address: address}
			c.probeCoordinator(ctx, node)
			if node.Alive && node.Trouble == "" {
				found.Do(func() { first = id })
				cancel()
			}
		})
	}
	asking.Wait()
	return first
}
