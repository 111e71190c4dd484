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
	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/raftnode"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// This file implements rolling upgrades, during which coordinators of two releases form one group.
//
// The log version determines which commands may be written to the Raft log. In the Raft handshake and in the State RPC,
// each coordinator reports the cluster's current log version as its own, even if its program supports a newer one.
// Coordinators of the previous release therefore accept an upgraded peer until the leader commits a cluster.Upgrade.
// After that they reject the peer, so they never receive an entry that they cannot decode.

// upgradeEvery is the time between two attempts to raise the log version.
const upgradeEvery = time.Second

// upgradePending reports whether this program supports a newer Raft log version than the cluster currently uses.
func (c *Coordinator) upgradePending() (pending bool) {
	c.fsm.Read(func(s *cluster.State) { pending = !s.Writes(c.conf.newestLog) })
	return pending
}

// awaitUpgrade keeps trying to raise the cluster's log version to the newest that this program supports. It returns
// when that succeeds or the leadership ends.
func (l *leader) awaitUpgrade() {
	for l.c.upgrade(l.ctx) != nil {
		if ctxtime.Sleep(l.ctx, upgradeEvery) != nil {
			return
		}
	}
}

// upgrade raises the cluster's log version to the newest that all coordinators support. If that is older than this
// program's version, the error identifies the coordinator that holds the cluster back.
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

// commonLog returns the newest version of the Raft log format that all coordinators support, including non-voters. If
// that is older than this program's version, the returned error explains why.
//
// Normally every coordinator must respond. For a newly created cluster a quorum is enough, because there is no earlier
// release to roll back to.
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

// noteFresh records in c.fresh whether the cluster is newly created. A new leader must call it before assigning the
// cluster's id, because a missing id is the sign of a new cluster.
func (c *Coordinator) noteFresh() {
	c.fsm.Read(func(s *cluster.State) { c.fresh.Store(len(s.IDs()) == 0 && s.Empty()) })
}

// canQueue returns an error if the job needs a newer log version than some coordinator supports. If such a coordinator
// became the leader, it could not tell which workers have the job's feature level.
func (c *Coordinator) canQueue(ctx context.Context, op *cluster.Submit) error {
	if c.fsm.Allows(op) == nil {
		return nil
	}
	// Try to raise the cluster's log version now, because a newly created cluster may not have raised it yet.
	if err := c.upgrade(ctx); err != nil && c.fsm.Allows(op) != nil {
		return fmt.Errorf("%w, and this job needs lockstep %s on every coordinator: %w", cluster.ErrLogVersion, buildinfo.Number, err)
	}
	return nil
}

func newestLogOf(state *pb.StateResponse) uint32 {
	return max(state.NewestLogVersion, state.LogVersion)
}

// incompatible returns the reason why another coordinator's release cannot work with this group, or "" if it can.
func (c *Coordinator) incompatible(state *pb.StateResponse) string {
	var why string
	switch own := c.fsm.LogVersion(); {
	case state.Edition != buildinfo.Protocol:
		why = fmt.Sprintf("uses protocol version %d, while the cluster uses version %d", state.Edition, buildinfo.Protocol)
	case buildinfo.TooOld(state.Version):
		why = "is older than " + buildinfo.Previous
	case newestLogOf(state) < own:
		why = fmt.Sprintf("cannot read version %d of the Raft log format, which the cluster uses", own)
	case state.LogVersion > c.conf.newestLog:
		why = fmt.Sprintf("writes version %d of the Raft log format, while the cluster uses version %d", state.LogVersion, own)
	default:
		return ""
	}
	return fmt.Sprintf("it runs lockstep %s, which %s: install %s there", state.Version, why, buildinfo.Version())
}
