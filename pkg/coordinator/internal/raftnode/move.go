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

// trackEvery is how often a node compares the members' current addresses with the addresses in the Raft log.
const trackEvery = 500 * time.Millisecond

// TrackAddresses keeps the members' addresses in the Raft log up to date, until ctx ends. A node that has moved
// announces its new address to the others, and the leader commits that address. TrackAddresses must have returned
// before Shutdown is called.
func (n *Node) TrackAddresses(ctx context.Context) {
	for {
		members, inLog := n.Members(), logged(n.Raft)
		// Keep saving even if the group has shrunk to one member, which must remember the removed members.
		if len(members) > 1 || len(n.members.saved) > 0 {
			n.members.save(n.store)
		}
		if n.follows() {
			// This node has caught up with a leader, whose state is authoritative. If the node had recorded that its
			// own data were rolled back, clear that record. Ignore the error: the next round tries again.
			_ = n.Returned(func(string) error { return nil })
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

// announce reports this node's new address to the other members. They may have moved too, so it also tries the
// addresses that they have for each other.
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

// record commits the new address of a member to the Raft log, provided that the member responds at that address.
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
	// Raft refuses two servers with the same address, and the log may still list this address for another member.
	// Append spaces to make it unique.
	unique := raft.ServerAddress(address)
	for slices.ContainsFunc(n.GetConfiguration().Configuration().Servers, func(s raft.Server) bool { return s.Address == unique }) {
		unique += " "
	}
	// For an existing member, AddNonvoter only updates the address. A voter stays a voter.
	if n.AddNonvoter(raft.ServerID(id), unique, 0, RPCTimeout).Error() == nil {
		n.log.Info("coordinator has a new address", zap.String("coordinator", id), zap.String("address", address))
	}
}
