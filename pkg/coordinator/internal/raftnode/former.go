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

// The members that ForgetOthers has left out may return, and elect a leader of their own. They still count the
// survivor among them, so they call it. It answers raftForgotten, and they stop for good. A member that
// was down when it was removed calls too, and gets raftRemoved.

// Variables of the log store.
const (
	formerKey     = "former members" // of a survivor: the ids that it has left out, one per line
	supersededKey = "superseded by"  // of one of those: the address of the survivor, once that has told it
	removedKey    = "removed by"     // likewise for a member that was removed
)

var (
	errForgotten = errors.New("it has continued without the others, after --forget-others")
	errRemoved   = errors.New("the caller was removed from the group")
)

// dismissal has the address of a node that has given one of these answers.
type dismissal struct {
	by      string
	removed bool
}

// LeftOut is the error of a node that ForgetOthers has left out: hand its state over to the survivor.
type LeftOut struct {
	ID, By string // of this node; the address of the survivor
	Rejoin string // tells the operator how to make it a member again
}

func (e *LeftOut) Error() string {
	return fmt.Sprintf("the coordinator at %s has continued without %s, after --forget-others", e.By, e.ID)
}

// noteFormer records the other members of a group as left out.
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

// forgot reports whether a caller that is not admitted was left out by this node. A new member may have its name,
// so this node must have a leader, from which it knows the present members.
func (n *Node) forgot(g greeting) bool {
	ids, _ := n.store.Get([]byte(formerKey)) // after a failure the caller is only refused
	if g.id == "" || g.cluster == "" || g.cluster != n.network.Cluster() || !slices.Contains(strings.Split(string(ids), "\n"), g.id) || n.LeaderAddress() == "" {
		return false
	}
	successor := n.Members()[g.id]
	return successor == "" || successor != g.address && n.runsAt(g.id, successor)
}

// removed reports whether a caller that is not admitted was removed from this group. The leader must agree,
// because this node may not know yet that it was added again.
func (n *Node) removed(g greeting) bool {
	_, leader := n.LeaderWithID()
	if leader == "" || g.cluster == "" || g.cluster != n.network.Cluster() {
		return false
	}
	members := n.Members()
	if string(leader) != n.conf.ID {
		ctx, cancel := context.WithTimeout(context.Background(), RPCTimeout/4) // the caller waits for RPCTimeout
		defer cancel()
		members = n.network.MembersAt(ctx, string(leader), n.LeaderAddress())
	}
	if successor := members[g.id]; successor != "" {
		return successor != g.address && !g.moved && n.members.removed(g.id, g.address) && n.runsAt(g.id, successor)
	}
	return members != nil && n.members.everRemoved(g.id)
}

// WatchGroup returns an error as soon as this node learns that its group has continued without it, or else nil when ctx
// ends. The node must then stop, and does not start again.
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

// greetEvery is the interval in which a member without a leader asks whether it still belongs to the group.
const greetEvery = time.Second

// greetAll opens a new connection to each other member. Only a handshake dismisses a node, and Raft asks for
// votes over the connections that it has.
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

// greet makes only the handshake of a connection. Raft logs the failures of its own calls.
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

// checkDismissed returns the error of an earlier WatchGroup.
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
		return fmt.Errorf("%s was removed from its group, says the coordinator at %s: %s", n.conf.ID, d.by, n.rejoin(d.by))
	}
	return &LeftOut{n.conf.ID, d.by, n.rejoin(d.by)}
}

// rejoin tells a former member how to join the group at an address.
func (n *Node) rejoin(at string) string {
	return fmt.Sprintf("to join again, move %s away, and start with --join %s (a daemon: --join, --peers and a new --id)", n.conf.DataDir, at)
}
