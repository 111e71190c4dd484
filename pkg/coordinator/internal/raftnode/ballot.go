package raftnode

import (
	"cmp"
	"context"
	"errors"
	"sync"

	"github.com/hashicorp/raft"
)

// newLogKey is the key of a flag in the log store. The flag is set when the Raft log is created, and cleared when the
// log has caught up with the group.
const newLogKey = "new log"

var errAbstains = errors.New("this coordinator cannot vote for a leader yet, because its --data-dir is new and does not have the " +
	"cluster's state. Start the other coordinators, so that it can copy the state from their leader")

// ballot keeps a node with a newly created log from voting unsafely. Such a node may have lost its disk, including
// entries that it had acknowledged. Together with a lagging member, it could elect a leader that lacks these committed
// entries.
//
// Until the node has caught up, it votes for a candidate (including itself) only if no other candidate has reported a
// more recent log. In addition, one of these conditions must hold:
//   - The candidate's log is empty too, as in a new group. Such a candidate first checks that no member has a cluster id.
//   - So many members have reported their logs that every quorum includes one of them.
type ballot struct {
	store   raft.StableStore
	members int
	exists  func() bool // exists reports whether another member already belongs to a cluster.

	mu sync.Mutex
	// logs holds the last log position that each other candidate has reported. It is nil once this node has caught up.
	logs map[string]position
}

// groupExists reports whether another member already belongs to a cluster. Without this check, two members that have
// lost their disks could elect one of themselves before the third member becomes a candidate and reveals its log.
func (n *Node) groupExists() bool {
	return n.anyOther(n.Members(), CallTimeout, func(ctx context.Context, id, address string) bool {
		return n.network.ClusterAt(ctx, id, address) != ""
	})
}

// position is the term and index of the last entry in a Raft log.
type position struct{ term, index uint64 }

// empty reports whether the log contains nothing beyond the initial bootstrap entry.
func (p position) empty() bool { return p.index <= 1 }

// supports reports whether this node may vote for a candidate whose log ends at the given position. candidate is the
// candidate's id, or "" if this node is itself the candidate.
func (b *ballot) supports(candidate string, log position) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.logs == nil {
		return true
	}
	if candidate != "" {
		b.logs[candidate] = log
	}
	for _, other := range b.logs {
		if cmp.Or(cmp.Compare(other.term, log.term), cmp.Compare(other.index, log.index)) > 0 {
			return false
		}
	}
	return log.empty() || 2*len(b.logs) >= b.members
}

// caughtUp lifts the voting restrictions, because this node's log is now complete. If saving that fact fails, the node
// merely has to catch up again after its next start.
func (b *ballot) caughtUp() {
	b.mu.Lock()
	wasNew := b.logs != nil
	b.logs = nil
	b.mu.Unlock()
	if wasNew {
		_ = b.store.Set([]byte(newLogKey), nil)
	}
}

// filter forwards incoming Raft RPCs from the first channel to the second, until the third is closed. It rejects the
// vote requests that this node must not grant yet, because its log is new.
func (b *ballot) filter(in <-chan raft.RPC, out chan<- raft.RPC, done <-chan struct{}) {
	for {
		select {
		case rpc := <-in:
			rpc.Respond(b.handle(rpc, out, done))
		case <-done:
			return
		}
	}
}

func (b *ballot) handle(rpc raft.RPC, out chan<- raft.RPC, done <-chan struct{}) (any, error) {
	switch r := rpc.Command.(type) {
	case *raft.RequestPreVoteRequest:
		if !b.supports(string(r.ID), position{r.LastLogTerm, r.LastLogIndex}) {
			return &raft.RequestPreVoteResponse{}, errAbstains
		}
	case *raft.RequestVoteRequest:
		if log := (position{r.LastLogTerm, r.LastLogIndex}); !b.supports(string(r.ID), log) {
			return &raft.RequestVoteResponse{}, errAbstains
		} else if log.empty() { // This is the first election of a new group, so there is nothing to catch up with.
			b.caughtUp()
		}
	}
	// Pass the request to Raft, and inspect the response to learn whether this node has caught up.
	answers := make(chan raft.RPCResponse, 1)
	for rpc.RespChan = answers; ; {
		select {
		case out <- rpc:
			out = nil
		case answer := <-answers:
			if r, ok := answer.Response.(*raft.AppendEntriesResponse); ok && r.Success && hasAllCommitted(rpc.Command.(*raft.AppendEntriesRequest)) {
				b.caughtUp()
			}
			return answer.Response, answer.Error
		case <-done:
			return nil, raft.ErrTransportShutdown
		}
	}
}

// hasAllCommitted reports whether a node that has accepted the request r has all committed entries. The node's log must
// reach the leader's commit index. It must also end in the leader's term, which guarantees that it includes all
// committed entries of earlier terms.
func hasAllCommitted(r *raft.AppendEntriesRequest) bool {
	end := position{r.PrevLogTerm, r.PrevLogEntry}
	if n := len(r.Entries); n > 0 {
		end = position{r.Entries[n-1].Term, r.Entries[n-1].Index}
	}
	return end.term == r.Term && end.index >= r.LeaderCommitIndex
}
