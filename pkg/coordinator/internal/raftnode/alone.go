package raftnode

import (
	"errors"
	"io"
	"sync"

	"github.com/hashicorp/raft"
)

// A node that is the only voter of its group always has the latest state, because no other node can commit an entry or
// remove one from its log. It therefore does not need to win an election, which requires disk writes, before it serves
// reads. This lets it serve reads while its disk is full or hangs.

// Alone reports whether this node is the only voter of its group.
func (n *Node) Alone() (alone bool) {
	for _, s := range n.GetConfiguration().Configuration().Servers {
		if s.Suffrage == raft.Voter {
			alone = string(s.ID) == n.conf.ID
			if !alone {
				break
			}
		}
	}
	return alone
}

// VerifyLeader confirms that no other node is the leader. If this node is the only voter, it succeeds without asking
// Raft, which might block on the disk.
func (n *Node) VerifyLeader() raft.Future {
	if n.Alone() && n.State() != raft.Shutdown {
		return confirmed{}
	}
	return n.Raft.VerifyLeader()
}

type confirmed struct{}

func (confirmed) Error() error { return nil }

// Replay applies the log entries that were on disk at startup, without waiting for Raft to elect a leader. It skips
// entries that Raft has already applied. It does nothing unless this node was the only voter at startup.
func (n *Node) Replay() error { return n.fsm.replay(n.store) }

// replayFSM wraps a state machine so that log entries can be applied before Raft applies them. When Raft delivers these
// entries later, they are skipped, so that each command is applied exactly once.
type replayFSM struct {
	raft.FSM

	mu      sync.Mutex // guards FSM and what follows
	applied uint64     // applied is the index of the last entry that the state includes.
	ahead   bool       // ahead is true while replayed entries remain that Raft has not delivered yet.
	// last is the index of the last entry that may be replayed. These entries predate this process, so no proposal is
	// waiting for their results.
	last uint64
}

// allow sets the range of log entries that may be applied ahead of Raft. The first argument is the index at which the
// snapshot ends. The second is the index of the last entry that may be replayed.
func (f *replayFSM) allow(snapshot, last uint64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.applied, f.last = max(f.applied, snapshot), last
}

func (f *replayFSM) replay(log raft.LogStore) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	for index := f.applied + 1; index <= f.last; index++ {
		var l raft.Log
		switch err := log.GetLog(index, &l); {
		case errors.Is(err, raft.ErrLogNotFound): // The entry was compacted, so a later snapshot already includes it.
		case err != nil:
			return err
		case l.Type == raft.LogCommand:
			f.FSM.Apply(&l)
			f.applied, f.ahead = index, true
		}
	}
	return nil
}

// Apply implements raft.FSM.
func (f *replayFSM) Apply(l *raft.Log) any {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.ahead {
		f.ahead = l.Index < f.applied
		return nil
	}
	f.applied = l.Index
	return f.FSM.Apply(l)
}

// Snapshot implements raft.FSM. It refuses while the state is ahead of Raft, because Raft would store the snapshot
// under an index that is too low.
func (f *replayFSM) Snapshot() (raft.FSMSnapshot, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.ahead {
		return nil, raft.ErrNothingNewToSnapshot
	}
	return f.FSM.Snapshot()
}

// Restore implements raft.FSM.
func (f *replayFSM) Restore(r io.ReadCloser) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.ahead, f.last = false, 0
	return f.FSM.Restore(r)
}
