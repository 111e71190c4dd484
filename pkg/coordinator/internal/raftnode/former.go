package raftnode

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// After a group has lost its quorum, ForgetOthers lets one surviving node continue alone. The members that it has left
// out may come back, and elect a leader of their own. They still consider the survivor a member, so they connect to it.
// The survivor answers their handshake with raftForgotten, which makes them stop permanently.
//
// Similarly, a member that was down when it was removed from the group still connects to the others, and gets the
// answer raftRemoved.

// These are the keys under which the log store records that members have been excluded from the group.
const (
	// On a node that has continued alone, formerKey holds the ids of the members that it has left out, one per line.
	formerKey = "former members"
	// On a node that was left out, supersededKey holds the address of the node that has continued without it.
	supersededKey = "superseded by"
	// On a node that was removed, removedKey holds the address of the member that reported the removal.
	removedKey = "removed by"
)

var (
	errForgotten = errors.New("that coordinator no longer accepts the other coordinators, because it was restarted with --forget-others")
	errRemoved   = errors.New("the connecting coordinator was removed from the group")
)

// dismissal records that another node has reported that this node is no longer a member. The field by is the reporting
// node's address. The field removed is true after a regular removal, and false if this node was left out by
// ForgetOthers.
type dismissal struct {
	by      string
	removed bool
}

// LeftOut is the error that stops a node when another node has continued without it through [ForgetOthers]. The caller
// should hand this node's state over to that survivor.
type LeftOut struct {
	ID, By string // ID is this node's id, and By is the survivor's address.
	Rejoin string // Rejoin explains to the operator how to make this node a member again.
}

func (e *LeftOut) Error() string {
	return fmt.Sprintf("the coordinator at %s was recovered with --forget-others, and has continued without %s", e.By, e.ID)
}

// noteFormer records that this node is continuing without the other members of the group, so that it can turn them away
// if they return.
func (n *Node) noteFormer(group []raft.Server) error {
	ids, err := n.store.Get([]byte(formerKey))
	if err != nil {
		return err
	}
	for _, s := range group {
		if string(s.ID) != n.conf.ID {
			ids = fmt.Appendf(slices.Clip(ids), "%s\n", s.ID)
		}
	}
	return errors.Join(n.store.Set([]byte(formerKey), ids), n.store.Set([]byte(supersededKey), nil), n.store.Set([]byte(removedKey), nil))
}

// forgot reports whether a peer that was refused is one of the members that this node left out when it recovered with
// ForgetOthers.
//
// A new member may have been added under the same id since then. Ruling that out requires an up-to-date list of
// members, so forgot returns false while there is no leader.
func (n *Node) forgot(g greeting) bool {
	ids, _ := n.store.Get([]byte(formerKey)) // Ignore the error: the peer is then refused without being told to stop.
	if g.id == "" || g.cluster == "" || g.cluster != n.network.Cluster() || !slices.Contains(strings.Split(string(ids), "\n"), g.id) || n.LeaderAddress() == "" {
		return false
	}
	successor := n.Members()[g.id]
	return successor == "" || successor != g.address && n.runsAt(g.id, successor)
}

// removed reports whether a refused peer is a former member that was removed from this group. It checks with the
// leader, because this node may not know yet that the peer has been added again.
func (n *Node) removed(g greeting) bool {
	_, leader := n.LeaderWithID()
	if leader == "" || g.cluster == "" || g.cluster != n.network.Cluster() {
		return false
	}
	members := n.Members()
	if string(leader) != n.conf.ID {
		// Finish well before the peer's handshake times out after RPCTimeout.
		ctx, cancel := context.WithTimeout(context.Background(), RPCTimeout/4)
		defer cancel()
		members = n.network.MembersAt(ctx, string(leader), n.LeaderAddress())
	}
	if successor := members[g.id]; successor != "" {
		return successor != g.address && !g.moved && n.members.removed(g.id, g.address) && n.runsAt(g.id, successor)
	}
	return members != nil && n.members.everRemoved(g.id)
}

// WatchGroup blocks until this node learns that it is no longer a member of its group, and then returns an error. The
// node must then stop, and will refuse to start again. WatchGroup returns nil if ctx ends first.
func (n *Node) WatchGroup(ctx context.Context) error {
	for {
		select {
		case d := <-n.streams.dismissed:
			return errors.Join(n.dismissed(d), n.store.Set(d.key(), []byte(d.by)))
		case <-ctx.Done():
			return nil
		case <-time.After(greetEvery):
			if n.LeaderAddress() == "" && n.NotMember() == "" {
				n.greetAll(ctx)
			}
		}
	}
}

// greetEvery is how often a member without a leader asks the others whether it still belongs to the group.
const greetEvery = time.Second

// greetAll opens a new connection to each other member, to find out whether this node still belongs to the group. A
// node learns of its exclusion only in a handshake, and Raft's own vote requests reuse existing connections.
func (n *Node) greetAll(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, RPCTimeout)
	defer cancel()
	var calls sync.WaitGroup
	for id, address := range n.Members() {
		if id != n.conf.ID {
			calls.Go(func() { n.greet(ctx, id, address) })
		}
	}
	calls.Wait()
}

// greet connects to a member, performs the handshake, and disconnects. It ignores errors, because Raft already logs
// when it cannot reach a member.
func (n *Node) greet(ctx context.Context, id, address string) {
	if conn, err := n.streams.call(ctx, id, address); err == nil {
		conn.Close()
	}
}

func (d dismissal) key() []byte {
	if d.removed {
		return []byte(removedKey)
	}
	return []byte(supersededKey)
}

// checkDismissed returns an error if this node learned in an earlier run that it is no longer a member of its group.
func (n *Node) checkDismissed() error {
	for _, d := range []dismissal{{}, {removed: true}} {
		by, err := n.store.Get(d.key())
		d.by = string(by)
		if err != nil || d.by != "" {
			return cmp.Or(err, n.dismissed(d))
		}
	}
	return nil
}

func (n *Node) dismissed(d dismissal) error {
	if d.removed {
		return fmt.Errorf("coordinator %s was removed from its group, according to the coordinator at %s: %s", n.conf.ID, d.by, n.rejoin(d.by))
	}
	return &LeftOut{n.conf.ID, d.by, n.rejoin(d.by)}
}

// rejoin returns instructions for the operator on how to make a former member join the group at the given address
// again.
func (n *Node) rejoin(at string) string {
	return fmt.Sprintf("to join again, move %s away, and start with --join %s (as a daemon, with --join, --peers and a new --id)", n.conf.DataDir, at)
}
