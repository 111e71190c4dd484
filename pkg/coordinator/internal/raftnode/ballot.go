package raftnode

import (
	"cmp"
	"context"
	"errors"
	"sync"

	"github.com/hashicorp/raft"
)

// newLogKey names the variable of the log store that is set from the creation of the log until it has caught up.
const newLogKey = "new log"

var errAbstains = errors.New("a coordinator with a new --data-dir does not vote until a leader has sent it the log: start the other coordinators")

// ballot keeps a node with a new log out of elections. The node may have lost its disk, and with it entries that it had
// acknowledged, so together with a lagging member it could elect a leader that lacks them.
//
// Until it has caught up, it supports a candidate, itself included, only if no other candidate has shown a later log, and
//   - the candidate's log is empty too, as in a new group; such a candidate first checks that no member has a cluster id, or
//   - so many members have shown their logs that one of them belongs to every quorum.
type ballot struct {
	store   raft.StableStore
	members int
	exists  func() bool // see Node.groupExists

	mu   sync.Mutex
	logs map[string]position // of the other candidates; nil once the node has caught up
}

// groupExists reports whether another member already belongs to a cluster. Two members that have lost their disks could
// otherwise elect each other before the third is a candidate, and so has shown its log.
func (n *Node) groupExists() bool {
	return n.anyOther(n.Members(), CallTimeout, func(ctx context.Context, id, address string) bool {
		return n.network.ClusterAt(ctx, id, address) != ""
	})
}

// position is the end of a log.
type position struct{ term, index uint64 }

// empty reports whether the log has at most the entry of bootstrap.
func (p position) empty() bool { return p.index <= 1 }

// supports reports whether the node may vote for a candidate, which is "" for itself.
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

// caughtUp lets the node vote like any other. After a failed write, its next start has to catch up again.
func (b *ballot) caughtUp() {
	b.mu.Lock()
	wasNew := b.logs != nil
	b.logs = nil
	b.mu.Unlock()
	if wasNew {
		_ = b.store.Set([]byte(newLogKey), nil)
	}
}

// filter passes requests on to Raft until done is closed, except those for a vote that the node must not give.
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
		} else if log.empty() { // the first election of a group
			b.caughtUp()
		}
	}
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

// hasAllCommitted reports whether a node that has accepted r has all committed entries. Those of earlier terms precede
// any entry of the leader's term.
func hasAllCommitted(r *raft.AppendEntriesRequest) bool {
	end := position{r.PrevLogTerm, r.PrevLogEntry}
	if n := len(r.Entries); n > 0 {
		end = position{r.Entries[n-1].Term, r.Entries[n-1].Index}
	}
	return end.term == r.Term && end.index >= r.LeaderCommitIndex
}
