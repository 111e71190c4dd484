package raftnode

import (
	"net"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

const (
	// maxBatch limits the total size of the log entries in one Raft message, in bytes. A single larger entry is sent by
	// itself. Entries can have megabytes, because jobs include the lists of their files.
	maxBatch = 1 << 20
	// maxWrite is the chunk size for sending large Raft messages. The peer must receive each chunk within RPCTimeout.
	maxWrite = 64 << 10
)

// transport is a Raft transport that sends the log in messages of limited size. Otherwise a node that has been offline
// could need more than RPCTimeout to receive a single message, and would never catch up.
type transport struct {
	*raft.NetworkTransport
	ballot   *ballot
	requests <-chan raft.RPC
	close    func() // close stops the goroutine that filters vote requests, and waits for it to exit.
}

// newTransport wraps a network transport for a group with the given number of members. If this node's log is new, the
// transport restricts its voting until the log has caught up (see ballot). The last argument is a function that reports
// whether another member already belongs to a cluster.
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

// RequestVote implements raft.Transport. A node with a newly created log may have lost committed entries, so it asks
// for votes only if it may safely vote for itself (see ballot). Its log is then at least as complete as the other
// members' logs, so its voting restrictions end.
func (t transport) RequestVote(id raft.ServerID, to raft.ServerAddress, args *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	log := position{args.LastLogTerm, args.LastLogIndex}
	if log.empty() && t.ballot.exists() || !t.ballot.supports("", log) {
		return errAbstains
	}
	t.ballot.caughtUp()
	return t.NetworkTransport.RequestVote(id, to, args, resp)
}

// AppendEntries sends as many of the entries as fit into maxBatch bytes, but at least one. It truncates args.Entries to
// the entries that it sends, so that Raft continues with the remaining ones.
func (t transport) AppendEntries(id raft.ServerID, to raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	args.Entries = firstBatch(args.Entries)
	return t.NetworkTransport.AppendEntries(id, to, args, resp)
}

// EncodePeer returns the bytes that Raft stores to remember which candidate it has voted for. They include the
// candidate's id. Otherwise a member that takes over a candidate's address would get a second vote in the same term.
func (transport) EncodePeer(id raft.ServerID, address raft.ServerAddress) []byte {
	return []byte(string(address) + calleeMark + string(id))
}

// DecodePeer extracts the address from bytes that EncodePeer has produced.
func (transport) DecodePeer(peer []byte) raft.ServerAddress {
	address, _, _ := strings.Cut(string(peer), calleeMark)
	return raft.ServerAddress(address)
}

// firstBatch returns the longest prefix of entries whose data fit into maxBatch bytes. The first entry is always
// included.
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

// slidingDeadlineConn is a connection that extends its deadline as long as a write is making progress. Raft sets a
// single deadline for a whole message, which may be too short for a large message.
type slidingDeadlineConn struct {
	net.Conn
	until time.Time // until is the current deadline.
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
