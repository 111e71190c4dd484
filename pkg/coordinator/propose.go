package coordinator

import (
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"github.com/lockstep-ml/lockstep/pkg/cluster"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/replica"
)

// drainProposals refuses further proposals, and waits for the answers to those whose callers have
// given up. Their goroutines would otherwise outlive Run.
func (c *Coordinator) drainProposals() {
	c.closing.Store(true)
	for deadline := time.Now().Add(2 * c.conf.ElectionTimeout); c.proposals.Load() > 0 && time.Now().Before(deadline); {
		time.Sleep(time.Millisecond)
	}
}

func (c *Coordinator) endRaft() error {
	defer c.end()
	c.drainProposals()
	return c.raft.Shutdown().Error()
}

// propose commits a command through Raft and returns the state machine's answer. It
// waits until the command is committed or this node no longer leads, which the node
// notices within ElectionTimeout.
func (c *Coordinator) propose(op cluster.Op) (job string, err error) { return c.proposeAsync(op)() }

// proposeAsync gives a command to Raft. The function that it returns waits for the answer, as propose
// does. Commands are applied in the order in which one goroutine offers them.
func (c *Coordinator) proposeAsync(op cluster.Op) (answer func() (job string, err error)) {
	if err := c.fsm.Allows(op); err != nil {
		return func() (string, error) { return "", err }
	}
	data, err := cluster.Command{At: c.conf.Faults.Now(), Node: c.conf.ID, Op: op}.Encode()
	if err != nil {
		return func() (string, error) { return "", err }
	}
	c.proposals.Add(1)
	if c.closing.Load() {
		c.proposals.Add(-1)
		return func() (string, error) { return "", fmt.Errorf("%w: %w", replica.ErrNotLeading, raft.ErrRaftShutdown) }
	}
	future := c.raft.Apply(data, proposeTimeout)
	result := make(chan error, 1)
	go func() {
		result <- future.Error() // waits forever if Raft is shut down before it looks at the command
		c.proposals.Add(-1)
	}()
	return func() (string, error) {
		var err error
		select {
		case err = <-result:
		case <-c.ended.Done():
			err = raft.ErrRaftShutdown
		}
		if err != nil {
			return "", fmt.Errorf("%w: %w", replica.ErrNotLeading, err)
		}
		answer := future.Response().(replica.Applied)
		return answer.Job, answer.Err
	}
}
