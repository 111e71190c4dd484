package raftnode

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/hashicorp/raft"
)

// Members returns the members of the group with their addresses. Do not modify the result.
func (n *Node) Members() Peers { return n.members.all() }

// LeaderAddress returns the address of the leader, or "" if this node knows of none.
func (n *Node) LeaderAddress() string {
	address, id := n.LeaderWithID()
	return cmp.Or(n.Members()[string(id)], string(address))
}

// NotMember returns a message that explains why this node is not a member of a group. It returns "" if the node is a
// member.
func (n *Node) NotMember() string {
	self, address := n.conf.ID, n.conf.Advertise
	group := n.GetConfiguration().Configuration().Servers
	switch {
	case len(group) == 0:
		return fmt.Sprintf("coordinator %s is waiting to join a cluster: run `lockstep cluster add %s=%s` against that cluster", self, self, address)
	case !slices.ContainsFunc(group, func(s raft.Server) bool { return string(s.ID) == self }):
		return fmt.Sprintf("coordinator %s was removed from its group: connect to the other coordinators instead, and stop this one", self)
	}
	return ""
}

// openGroup loads the members' addresses. It returns an error if the data directory belongs to a different group than
// the one in --peers. Once the membership has been changed, --peers no longer has to list all members.
func (n *Node) openGroup() error {
	group := n.GetConfiguration()
	if err := group.Error(); err != nil {
		return fmt.Errorf("cannot read the list of coordinators from %s: %w", n.conf.DataDir, err)
	}
	var ids []string
	for _, s := range group.Configuration().Servers {
		ids = append(ids, string(s.ID))
	}
	slices.Sort(ids)
	changed, err := n.store.changedGroup(n.snapshots)
	if err == nil {
		changed, err = n.members.open(n.Raft, n.store, changed)
	}
	if err != nil {
		return fmt.Errorf("cannot read the list of coordinators from %s: %w", n.conf.DataDir, err)
	}
	given := slices.Sorted(maps.Keys(n.conf.Peers))
	if len(ids) == 0 && n.conf.Join || slices.Equal(ids, given) || changed && slices.Contains(ids, n.conf.ID) {
		return nil
	}
	if changed && len(ids) > 0 && n.members.Owner == n.conf.ID {
		return fmt.Errorf("coordinator %s was removed from its group, whose remaining members were %s: %s", n.conf.ID, strings.Join(ids, ", "), n.rejoin(n.Members()[ids[0]]))
	}
	return fmt.Errorf("--data-dir %s belongs to a cluster with the coordinators %s, but --peers and --id list %s. "+
		"Correct those flags, or use a new directory to start a new cluster",
		n.conf.DataDir, strings.Join(ids, ", "), strings.Join(given, ", "))
}

// changedGroup reports whether the members or their addresses have changed since the group was bootstrapped.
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
