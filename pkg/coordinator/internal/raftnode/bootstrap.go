package raftnode

import (
	"fmt"
	"maps"
	"slices"

	"github.com/hashicorp/raft"
)

// bootstrap writes the first entry of a new group's log, which names its members. A node that joins
// a group copies that entry.
func (n *Node) bootstrap(s *logStore) error {
	if len(n.conf.Peers) > 1 || n.conf.Join {
		if err := s.Set([]byte(newLogKey), []byte{1}); err != nil {
			return err
		}
	}
	known, err := raft.HasExistingState(s, s, n.snapshots)
	if err != nil || known || n.conf.Join { // known: snapshots without a log, whose file was moved away
		return err
	}
	var group raft.Configuration
	for _, id := range slices.Sorted(maps.Keys(n.conf.Peers)) { // the same on every node
		group.Servers = append(group.Servers, raft.Server{ID: raft.ServerID(id), Address: raft.ServerAddress(n.conf.Peers[id])})
	}
	if err := raft.BootstrapCluster(n.raftConfig(), s, s, n.snapshots, nil, group); err != nil {
		return fmt.Errorf("create the group of coordinators: %w", err)
	}
	return nil
}
