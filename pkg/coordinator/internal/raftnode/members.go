package raftnode

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/hashicorp/raft"
)

// membership tracks the coordinators of the group. Config.Peers bootstraps the group; afterwards the
// replicated log says who belongs to it. An address in Config.Peers takes precedence, because it
// may have changed since.
type membership struct {
	given Peers
	raft  atomic.Pointer[raft.Raft] // nil until Raft has started
}

// all returns the members with their addresses. A node that waits to join knows only those of
// Config.Peers.
func (m *membership) all() Peers {
	r := m.raft.Load()
	if r == nil {
		return m.given
	}
	group := Peers{}
	for _, s := range r.GetConfiguration().Configuration().Servers {
		group[string(s.ID)] = string(s.Address)
		if a, ok := m.given[string(s.ID)]; ok {
			group[string(s.ID)] = a
		}
	}
	if len(group) == 0 {
		return m.given
	}
	return group
}

// ServerAddr implements raft.ServerAddressProvider.
func (m *membership) ServerAddr(id raft.ServerID) (raft.ServerAddress, error) {
	if a, ok := m.given[string(id)]; ok { // Raft asks for every message
		return raft.ServerAddress(a), nil
	}
	return m.all().ServerAddr(id)
}

// Members returns the members of the group with their addresses. Do not modify the result.
func (n *Node) Members() Peers { return n.members.all() }

// LeaderAddress returns the address of the leader, or "" if this node knows of none.
func (n *Node) LeaderAddress() string {
	address, id := n.LeaderWithID()
	if a, err := n.members.ServerAddr(id); err == nil {
		return string(a)
	}
	return string(address)
}

// NotMember explains why this node belongs to no group, or returns "" if it does.
func (n *Node) NotMember() string {
	self, address := n.conf.ID, n.conf.Advertise
	group := n.GetConfiguration().Configuration().Servers
	switch {
	case len(group) == 0:
		return fmt.Sprintf("coordinator %s waits to join a group: run `lockstep cluster add %s=%s` there", self, self, address)
	case !slices.ContainsFunc(group, func(s raft.Server) bool { return string(s.ID) == self }):
		return fmt.Sprintf("coordinator %s was removed from its group: call the others, and stop it", self)
	}
	return ""
}

// checkGroup returns an error if the data directory belongs to another group than --peers. After
// a change of the members, --peers need not name them all.
func (n *Node) checkGroup() error {
	group := n.GetConfiguration()
	if err := group.Error(); err != nil {
		return fmt.Errorf("read the group from %s: %w", n.conf.DataDir, err)
	}
	var ids []string
	for _, s := range group.Configuration().Servers {
		ids = append(ids, string(s.ID))
	}
	slices.Sort(ids)
	changed, err := n.store.changedGroup(n.snapshots)
	if err != nil {
		return fmt.Errorf("read the group from %s: %w", n.conf.DataDir, err)
	}
	given := slices.Sorted(maps.Keys(n.conf.Peers))
	if len(ids) == 0 && n.conf.Join || slices.Equal(ids, given) || changed && slices.Contains(ids, n.conf.ID) {
		return nil
	}
	return fmt.Errorf("--data-dir %s belongs to the coordinators %s, but --peers and --id name %s: correct them, or use a new directory for a new cluster",
		n.conf.DataDir, strings.Join(ids, ", "), strings.Join(given, ", "))
}

// changedGroup reports whether the members have changed since the group was bootstrapped by the first
// entry of the log.
func (s *logStore) changedGroup(snapshots raft.SnapshotStore) (changed bool, err error) {
	recovered, err := s.Get([]byte(recoveredKey))
	if err != nil || len(recovered) > 0 {
		return true, err
	}
	list, err := snapshots.List()
	if err != nil {
		return false, err
	}
	for _, m := range list {
		changed = changed || m.ConfigurationIndex > 1
	}
	err = s.db.scan(func(index uint64, entry []byte) error {
		changed = changed || index > 1 && raft.LogType(entry[1]) == raft.LogConfiguration
		return nil
	})
	return changed, err
}

// Voters returns the members that count towards a quorum.
func (n *Node) Voters() Peers {
	group := maps.Clone(n.Members())
	for _, s := range n.GetConfiguration().Configuration().Servers {
		if s.Suffrage != raft.Voter {
			delete(group, string(s.ID))
		}
	}
	return group
}
