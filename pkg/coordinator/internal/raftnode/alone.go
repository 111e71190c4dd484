package raftnode

import (
	"errors"
	"io"
	"sync"

	"github.com/hashicorp/raft"
)

// The only voter of a group knows the newest state without an election, which needs writes: nobody else can
// commit an entry, or remove one from its log. So it can answer reads while its disk is full or hangs.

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

// VerifyLeader confirms that no other node leads. The only voter does not ask Raft, which may wait for the disk.
func (n *Node) VerifyLeader() raft.Future {
	if n.Alone() && n.State() != raft.Shutdown {
		return confirmed{}
	}
	return n.Raft.VerifyLeader()
}

type confirmed struct{}

func (confirmed) Error() error { return nil }

// Replay applies the log that the only voter had at its start, as far as Raft has not done so.
func (n *Node) Replay() error { return n.fsm.replay(n.store) }

// replayFSM lets a state machine run ahead of Raft, and applies each command once.
type replayFSM struct {
	raft.FSM

	mu      sync.Mutex // guards FSM and what follows
	applied uint64     // the last entry that the state includes
	ahead   bool       // Raft has not come to that entry
	last    uint64     // the last entry that may be replayed. No proposal waits for its answer
}

// allow lets replay apply the entries after a snapshot, up to last.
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
		case errors.Is(err, raft.ErrLogNotFound): // a later snapshot has it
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

// Snapshot implements raft.FSM. Raft would store a state that is ahead under an index that is too low.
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
