package coordinator

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/lockstep-ml/lockstep/internal/base/buildinfo"
	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
	"github.com/lockstep-ml/lockstep/internal/base/edition"
	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/pkg/cluster"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/raftnode"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// How coordinators of two releases form a group. Each states the log version of the cluster, not that of its program,
// in the Raft handshake and in State. The previous release therefore accepts it until the leader commits a
// cluster.Upgrade, and refuses it afterwards, before it gets an entry that it cannot read.

// upgradeEvery is the time between two attempts to raise the log version.
const upgradeEvery = time.Second

// upgradePending reports whether this program reads a newer log version than the cluster writes.
func (c *Coordinator) upgradePending() (pending bool) {
	c.fsm.Read(func(s *cluster.State) { pending = !s.Writes(c.conf.newestLog) })
	return pending
}

// awaitUpgrade raises the log version as soon as that is possible, unless the leadership ends first.
func (l *leader) awaitUpgrade() {
	for l.c.upgrade(l.ctx) != nil {
		if ctxtime.Sleep(l.ctx, upgradeEvery) != nil {
			return
		}
	}
}

// upgrade raises the log version as far as it can, and names the member that keeps it below that of this program.
func (c *Coordinator) upgrade(ctx context.Context) error {
	if !c.upgradePending() {
		return nil
	}

	members := c.raft.Members()
	version, obstacle := c.commonLog(ctx, members)
	if c.fsm.Clone().Writes(version) {
		return obstacle
	}

	err := c.raft.WithMembers(members, func() error {
		_, err := c.propose(&cluster.Upgrade{LogVersion: version})
		return err
	})
	if err != nil {
		return err
	}
	c.log.Info("log version raised; earlier releases can no longer be coordinators", zap.Uint32("version", version))
	return obstacle
}

// commonLog returns the newest log version that all members say they read, also those without a vote, and an error unless
// that is this program's. A fresh cluster has no earlier release to go back to, so it needs answers only from a quorum.
func (c *Coordinator) commonLog(ctx context.Context, members raftnode.Peers) (version uint32, obstacle error) {
	version = c.conf.newestLog
	absent := 0
	for _, id := range slices.Sorted(maps.Keys(members)) {
		if id == c.conf.ID {
			continue
		}

		state, err := c.stateOf(ctx, members[id])
		switch {
		case ctx.Err() != nil:
			return 0, context.Cause(ctx)
		case err != nil || state.Id != id || c.identity.Foreign(state.ClusterId):
			absent++
			if !c.fresh.Load() || 2*absent >= len(members) {
				return 0, fmt.Errorf("coordinator %s does not answer: start it, or remove it", id)
			}
		case newestLogOf(state) < version:
			c.fresh.Store(false)
			version, obstacle = newestLogOf(state), fmt.Errorf("coordinator %s runs lockstep %s: upgrade it", id, state.Version)
		}
	}
	return version, obstacle
}

// noteFresh sets c.fresh. A new leader calls it before it gives the cluster an id.
func (c *Coordinator) noteFresh() {
	c.fsm.Read(func(s *cluster.State) { c.fresh.Store(len(s.IDs()) == 0 && s.Empty()) })
}

// canQueue returns an error unless all coordinators can read a job. One that cannot would not know, as the leader,
// which workers compute its edition.
func (c *Coordinator) canQueue(ctx context.Context, op *cluster.Submit) error {
	if c.fsm.Allows(op) == nil {
		return nil
	}
	if err := c.upgrade(ctx); err != nil && c.fsm.Allows(op) != nil { // a new cluster may not have got to it yet
		return fmt.Errorf("%w, and this job needs lockstep %s on each: %w; if it has its edition only for mixed or int8 precision, use %s",
			cluster.ErrLogVersion, buildinfo.Number, err, remedy.Set("edition", edition.First))
	}
	return nil
}

func newestLogOf(state *pb.StateResponse) uint32 {
	return max(state.NewestLogVersion, state.LogVersion)
}

// incompatible says why another coordinator cannot be in this group, or returns "".
func (c *Coordinator) incompatible(state *pb.StateResponse) string {
	var why string
	switch own := c.fsm.LogVersion(); {
	case state.Edition != buildinfo.Protocol:
		why = fmt.Sprintf("has protocol %d, and the cluster has %d", state.Edition, buildinfo.Protocol)
	case newestLogOf(state) < own:
		why = fmt.Sprintf("cannot read the cluster's log version %d", own)
	case state.LogVersion > c.conf.newestLog:
		why = fmt.Sprintf("writes log version %d, and the cluster has %d", state.LogVersion, own)
	default:
		return ""
	}
	return fmt.Sprintf("it runs lockstep %s, which %s: install %s there", state.Version, why, buildinfo.Version())
}
