package raftnode

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"
	"go.uber.org/zap"

	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
)

// trackEvery is the interval in which a node compares the addresses of the members with those in the log.
const trackEvery = 500 * time.Millisecond

// TrackAddresses brings new addresses into the log until ctx ends: a node that has moved calls the others, and the
// leader commits what it has heard. It must return before Shutdown.
func (n *Node) TrackAddresses(ctx context.Context) {
	for {
		members, inLog := n.Members(), logged(n.Raft)
		if len(members) > 1 || len(n.members.saved) > 0 { // the last member must remember those that were removed
			n.members.save(n.store)
		}
		if n.follows() {
			_ = n.Returned(func(string) error { return nil }) // the next turn tries again
		}
		if len(members) > 1 {
			for id, old := range inLog {
				switch address := members[id]; {
				case address == old || address == "":
				case n.State() == raft.Leader:
					n.record(ctx, id, address)
				case id == n.conf.ID:
					n.announce(ctx, members)
				}
			}
		}
		if ctxtime.Sleep(ctx, trackEvery) != nil {
			return
		}
	}
}

// announce calls the other members, also at the addresses that they know of each other.
func (n *Node) announce(ctx context.Context, members Peers) {
	ctx, cancel := context.WithTimeout(ctx, RPCTimeout)
	defer cancel()
	var calls sync.WaitGroup
	defer calls.Wait()
	call := func(id, address string) { n.greet(ctx, id+movedMark, address) }
	for id, address := range members {
		if id == n.conf.ID {
			continue
		}
		calls.Go(func() { call(id, address) })
		calls.Go(func() {
			for other, at := range n.network.MembersAt(ctx, id, address) {
				if other != n.conf.ID && at != members[other] {
					calls.Go(func() { call(other, at) })
				}
			}
		})
	}
}

// record commits the new address of a member, if that confirms it.
func (n *Node) record(ctx context.Context, id, address string) {
	ctx, cancel := context.WithTimeout(ctx, RPCTimeout)
	defer cancel()
	if id != n.conf.ID && n.network.MembersAt(ctx, id, address)[id] != address {
		return
	}
	defer n.beginChange()()
	if logged(n.Raft)[id] == "" {
		return
	}
	// Raft refuses equal addresses, and this may be the former one of another member.
	unique := raft.ServerAddress(address)
	for slices.ContainsFunc(n.GetConfiguration().Configuration().Servers, func(s raft.Server) bool { return s.Address == unique }) {
		unique += " "
	}
	if n.AddNonvoter(raft.ServerID(id), unique, 0, RPCTimeout).Error() == nil { // a voter keeps its vote
		n.log.Info("coordinator has a new address", zap.String("coordinator", id), zap.String("address", address))
	}
}
