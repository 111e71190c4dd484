package raftnode

import (
	"fmt"
	"maps"
	"slices"

	"github.com/hashicorp/raft"
)

// bootstrap initializes a newly created log. For a new group, it writes the first entry, which lists the members. A
// node that joins an existing group gets that entry from the leader instead.
func (n *Node) bootstrap(s *logStore) error {
	if len(n.conf.Peers) > 1 || n.conf.Join {
		if err := s.Set([]byte(newLogKey), []byte{1}); err != nil {
			return err
		}
	}
	known, err := raft.HasExistingState(s, s, n.snapshots)
	// The node may have snapshots although its log is new, if the old log file was moved away. It must not start a new
	// group then.
	if err != nil || known || n.conf.Join {
		return err
	}
	var group raft.Configuration
	// Sort the members, so that every node writes an identical first entry.
	for _, id := range slices.Sorted(maps.Keys(n.conf.Peers)) {
		group.Servers = append(group.Servers, raft.Server{ID: raft.ServerID(id), Address: raft.ServerAddress(n.conf.Peers[id])})
	}
	if err := raft.BootstrapCluster(n.raftConfig(), s, s, n.snapshots, nil, group); err != nil {
		return fmt.Errorf("cannot bootstrap the group of coordinators: %w", err)
	}
	return nil
}
