package raftnode

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/hashicorp/raft"
)

// The members that ForgetOthers has left out may return, and elect a leader of their own. They still count the
// survivor among them, so they call it. It answers raftForgotten, and they stop for good.

// Variables of the log store.
const (
	formerKey     = "former members" // of a survivor: the ids that it has left out, one per line
	supersededKey = "superseded by"  // of one of those: the address of the survivor, once that has told it
)

var errForgotten = errors.New("it has continued without the others, after --forget-others")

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
	return errors.Join(n.store.Set([]byte(formerKey), ids), n.store.Set([]byte(supersededKey), nil))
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

// WatchGroup returns an error as soon as this node learns that its group has continued without it, or else nil when ctx
// ends. The node must then stop, and does not start again.
func (n *Node) WatchGroup(ctx context.Context) error {
	select {
	case by := <-n.streams.superseded:
		return errors.Join(n.superseded(by), n.store.Set([]byte(supersededKey), []byte(by)))
	case <-ctx.Done():
		return nil
	}
}

// checkSuperseded returns the error of an earlier WatchGroup.
func (n *Node) checkSuperseded() error {
	by, err := n.store.Get([]byte(supersededKey))
	if err != nil || len(by) == 0 {
		return err
	}
	return n.superseded(string(by))
}

func (n *Node) superseded(by string) error {
	return fmt.Errorf("the coordinator at %s has continued without %s, after --forget-others: %s", by, n.conf.ID, n.rejoin(by))
}

// rejoin tells a former member how to join the group at an address.
func (n *Node) rejoin(at string) string {
	return fmt.Sprintf("to join again, move away or delete %s, and start with --join %s (a daemon: --join, --peers and a new --id)", n.conf.DataDir, at)
}
