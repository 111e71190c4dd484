package coordinator

import (
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/replica"
)

// drainProposals rejects new proposals, and waits for Raft to answer the pending ones. Each pending proposal has a
// goroutine, even if its caller has given up, and those goroutines must not outlive Run.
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

// propose commits a command through Raft and returns the state machine's result. It blocks until the command is
// committed or this node loses the leadership, which the node notices within ElectionTimeout.
func (c *Coordinator) propose(op cluster.Op) (job string, err error) {
	if deletion, ok := op.(*cluster.Delete); ok && c.conf.Siblings != nil {
		return c.deleteWithSiblings(deletion)
	}
	return c.proposeAsync(op)()
}

// proposeAsync submits a command to Raft, and returns a function that waits for the result. Commands that are submitted
// by the same goroutine are applied in that order.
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
		// future.Error blocks forever if Raft shuts down before it processes the command, so it is called in a separate
		// goroutine.
		result <- future.Error()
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
