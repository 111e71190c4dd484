package raftnode

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"time"

	"github.com/hashicorp/raft"
)

// Raft takes a known id with another address for a move. So each change checks whose id it is, and holds
// Node.changing until it is committed. Raft must accept the change within its timeout.

// ErrConflict means that another change of the members came first: tell the user.
var ErrConflict = errors.New("the coordinators have changed meanwhile")

// beginChange orders the changes of the members and their addresses. A wait for a mutex would stop the fake time of tests.
func (n *Node) beginChange() (end func()) {
	n.changing <- struct{}{}
	return func() { <-n.changing }
}

// WithMembers calls f if the group still has these members, and lets none join meanwhile.
func (n *Node) WithMembers(members Peers, f func() error) error {
	defer n.beginChange()()
	if !maps.Equal(n.Members(), members) {
		return ErrConflict
	}
	return f()
}

// Add makes a node a member without a vote, and reports whether it is new. The newcomer finds this node in the log,
// where a group of one does not keep its address up to date, so Add does that first.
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

// Promote gives the vote to a member of Add.
func (n *Node) Promote(id, address string, timeout time.Duration) error {
	defer n.beginChange()()
	if n.Members()[id] != address {
		return fmt.Errorf("%w: %s at %s is no longer a member", ErrConflict, id, address)
	}
	return n.AddVoter(raft.ServerID(id), raft.ServerAddress(address), 0, timeout).Error()
}

// Retract undoes Add, unless the member has got its vote since, or another one has its id.
func (n *Node) Retract(id, address string, timeout time.Duration) error {
	defer n.beginChange()()
	if n.Members()[id] != address || n.Voters()[id] != "" {
		return nil
	}
	return n.RemoveServer(raft.ServerID(id), 0, timeout).Error()
}

// Remove ends the membership of a node.
func (n *Node) Remove(id string, timeout time.Duration) error {
	defer n.beginChange()()
	return n.RemoveServer(raft.ServerID(id), 0, timeout).Error()
}
