package raftnode

import (
	"net"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

const (
	// maxBatch is the size of the log entries in one Raft message, in bytes, unless a single
	// entry is larger. Jobs carry lists of their files, so some entries have megabytes.
	maxBatch = 1 << 20
	// maxWrite is the number of bytes that a node must receive within RPCTimeout.
	maxWrite = 64 << 10
)

// transport sends the log in messages of limited size. Otherwise a node that was away could need
// more than RPCTimeout to receive the first of them, and would never catch up.
type transport struct {
	*raft.NetworkTransport
	ballot   *ballot
	requests <-chan raft.RPC
	close    func() // ends the ballot's filter, and waits for it
}

// newTransport returns a transport that takes part in elections as the ballot of a group of some members allows.
func newTransport(network *raft.NetworkTransport, store raft.StableStore, members int, exists func() bool) transport {
	t := transport{network, &ballot{store: store, members: members, exists: exists}, network.Consumer(), func() {}}
	if isNew, err := store.Get([]byte(newLogKey)); err != nil || len(isNew) > 0 {
		filtered, done := make(chan raft.RPC), make(chan struct{})
		var filter sync.WaitGroup
		t.ballot.logs, t.requests = map[string]position{}, filtered
		t.close = sync.OnceFunc(func() { close(done); filter.Wait() })
		filter.Go(func() { t.ballot.filter(network.Consumer(), filtered, done) })
	}
	return t
}

// Consumer implements raft.Transport.
func (t transport) Consumer() <-chan raft.RPC { return t.requests }

// Close implements raft.WithClose.
func (t transport) Close() error {
	t.close()
	return t.NetworkTransport.Close()
}

// RequestVote asks for a vote only if this node may vote for itself. Its log is then as complete as any.
func (t transport) RequestVote(id raft.ServerID, to raft.ServerAddress, args *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	log := position{args.LastLogTerm, args.LastLogIndex}
	if log.empty() && t.ballot.exists() || !t.ballot.supports("", log) {
		return errAbstains
	}
	t.ballot.caughtUp()
	return t.NetworkTransport.RequestVote(id, to, args, resp)
}

// AppendEntries sends a prefix of the entries, and leaves only that in args. So Raft continues
// after what was sent.
func (t transport) AppendEntries(id raft.ServerID, to raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	args.Entries = firstBatch(args.Entries)
	return t.NetworkTransport.AppendEntries(id, to, args, resp)
}

// EncodePeer returns the bytes by which Raft remembers whom it has voted for. They include the id: otherwise a
// member that takes over the address of a candidate would get a second vote in the same term.
func (transport) EncodePeer(id raft.ServerID, address raft.ServerAddress) []byte {
	return []byte(string(address) + calleeMark + string(id))
}

// DecodePeer returns the address in a result of EncodePeer.
func (transport) DecodePeer(peer []byte) raft.ServerAddress {
	address, _, _ := strings.Cut(string(peer), calleeMark)
	return raft.ServerAddress(address)
}

// firstBatch returns the first entries that together have at most maxBatch bytes, but at least one.
func firstBatch(entries []*raft.Log) []*raft.Log {
	size := 0
	for i, e := range entries {
		size += len(e.Data)
		if size > maxBatch && i > 0 {
			return entries[:i]
		}
	}
	return entries
}

// slidingDeadlineConn is a connection whose deadline moves while the other side receives. Raft sets one deadline
// for a whole message, which may be too large for it.
type slidingDeadlineConn struct {
	net.Conn
	until time.Time // the deadline
}

// SetDeadline implements net.Conn.
func (c *slidingDeadlineConn) SetDeadline(t time.Time) error {
	c.until = t
	return c.Conn.SetDeadline(t)
}

// Write implements net.Conn.
func (c *slidingDeadlineConn) Write(b []byte) (n int, err error) {
	for {
		part := b[n:min(n+maxWrite, len(b))]
		sent, err := c.Conn.Write(part)
		n += sent
		if err != nil || n == len(b) {
			return n, err
		}
		if later := time.Now().Add(RPCTimeout); !c.until.IsZero() && later.After(c.until) {
			if err := c.SetDeadline(later); err != nil {
				return n, err
			}
		}
	}
}
