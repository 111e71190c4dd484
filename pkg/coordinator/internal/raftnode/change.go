package raftnode

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"time"

	"github.com/hashicorp/raft"
)

// If a server is added with an existing id and another address, Raft treats that as a change of address. Each
// membership change therefore first checks who currently has the id, and holds Node.changing until the change is
// committed. The timeout parameters limit how long Raft may take to accept a change.

// ErrConflict means that another membership change happened first. The caller should report it to the user.
var ErrConflict = errors.New("another request has changed the list of coordinators in the meantime")

// beginChange blocks until no other change of the members or their addresses is in progress. Call end when the change
// is done. It uses a channel rather than a mutex, because a goroutine that waits for a mutex stops the fake clock of
// testing/synctest.
func (n *Node) beginChange() (end func()) {
	n.changing <- struct{}{}
	return func() { <-n.changing }
}

// WithMembers calls f if the group still has exactly the given members, and otherwise returns ErrConflict. This node
// makes no membership changes while f runs.
func (n *Node) WithMembers(members Peers, f func() error) error {
	defer n.beginChange()()
	if !maps.Equal(n.Members(), members) {
		return ErrConflict
	}
	return f()
}

// Add adds a node to the group as a non-voting member. added is false if the node was already a member.
//
// The new member finds this node through the address in the log. A group of one does not keep that address up to date,
// so Add updates it first.
func (n *Node) Add(ctx context.Context, id, address string, timeout time.Duration) (added bool, err error) {
	if logged(n.Raft)[n.conf.ID] != n.conf.Advertise {
		n.record(ctx, n.conf.ID, n.conf.Advertise)
	}
	defer n.beginChange()()
	switch other := n.Members()[id]; other {
	case "":
		return true, n.AddNonvoter(raft.ServerID(id), raft.ServerAddress(address), 0, timeout).Error()
	case address:
		return false, nil
	default:
		return false, fmt.Errorf("%w: %s is already a coordinator, at %s: choose another name", ErrConflict, id, other)
	}
}

// Promote turns a non-voting member, which was added with Add, into a voter.
func (n *Node) Promote(id, address string, timeout time.Duration) error {
	defer n.beginChange()()
	if n.Members()[id] != address {
		return fmt.Errorf("%w: %s at %s is no longer a member", ErrConflict, id, address)
	}
	return n.AddVoter(raft.ServerID(id), raft.ServerAddress(address), 0, timeout).Error()
}

// Retract undoes Add. It does nothing if the member has become a voter since, or if its id now belongs to a node at
// another address.
func (n *Node) Retract(id, address string, timeout time.Duration) error {
	defer n.beginChange()()
	if n.Members()[id] != address || n.Voters()[id] != "" {
		return nil
	}
	return n.RemoveServer(raft.ServerID(id), 0, timeout).Error()
}

// Remove removes a node from the group.
func (n *Node) Remove(id string, timeout time.Duration) error {
	defer n.beginChange()()
	return n.RemoveServer(raft.ServerID(id), 0, timeout).Error()
}
