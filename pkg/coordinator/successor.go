package coordinator

import (
	"context"
	"sync"

	"github.com/hashicorp/raft"

	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// transferLeadership hands over to a voter that works. Raft alone chooses by the logs, so in an idle cluster it may
// choose one that is down.
func (c *Coordinator) transferLeadership(ctx context.Context) error {
	id := c.successor(ctx)
	for _, s := range c.raft.GetConfiguration().Configuration().Servers {
		if s.ID == raft.ServerID(id) {
			return c.raft.LeadershipTransferToServer(s.ID, s.Address).Error()
		}
	}
	return c.raft.LeadershipTransfer().Error() // one may only have been slow
}

// successor returns the id of the first other voter that answers and has applied the log, or "".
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
