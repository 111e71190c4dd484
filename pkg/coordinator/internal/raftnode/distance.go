package raftnode

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// A member is distant if tripsPerElection round trips to it outlast the configured election timeout. Then:
//
//   - Its followers, and nodes without a leader, raise their election timeout (electiontimeout.go).
//   - A leader sends its heartbeats in the background. Raft cannot change the leader's lease while it runs, and would
//     step down between two answers. So Raft is told at once that a heartbeat has succeeded, until one fails, which
//     RPCTimeout bounds. Commits never depend on heartbeats. Reads do, so VerifyLeader waits for real answers.
const (
	// MaxRoundTrip is the longest supported round trip between members. A connection takes three within RPCTimeout.
	MaxRoundTrip = RPCTimeout / 4

	tripsPerElection = 4
	// tripSamples is the number of recent round trips of which the shortest counts: a busy machine delays some.
	tripSamples  = 3
	confirmEvery = 5 * time.Millisecond
)

// contacts records how the other members answer.
type contacts struct {
	near    time.Duration // the longest round trip of a member that is not distant
	sending sync.WaitGroup

	mu          sync.Mutex
	members     map[string]*contact
	assumedTerm uint64 // the last term in which a heartbeat was sent in the background
}

// contact is the record of one member.
type contact struct {
	trips      []time.Duration // the last tripSamples
	pending    bool            // a heartbeat is under way in the background
	accepted   time.Time       // when the last successful heartbeat was sent; its answer may be outdated on arrival
	failedTerm uint64          // of the last heartbeat, if it failed
}

func newContacts(electionTimeout time.Duration) *contacts {
	return &contacts{near: electionTimeout / tripsPerElection, members: map[string]*contact{}}
}

func (c *contacts) memberLocked(id string) *contact {
	if c.members[id] == nil {
		c.members[id] = &contact{}
	}
	return c.members[id]
}

// measured records the duration of a call that does not write to the member's disk.
func (c *contacts) measured(id string, trip time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	m := c.memberLocked(id)
	if len(m.trips) == tripSamples {
		m.trips = slices.Delete(m.trips, 0, 1)
	}
	m.trips = append(m.trips, trip)
}

// distance implements Node.Distance.
func (c *contacts) distance(id string) time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	if trips := c.memberLocked(id).trips; len(trips) > 0 && slices.Min(trips) > c.near {
		return slices.Min(trips)
	}
	return 0
}

// knownNear reports whether a member has been measured, and is not distant.
func (c *contacts) knownNear(id string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	trips := c.memberLocked(id).trips
	return len(trips) > 0 && slices.Min(trips) <= c.near
}

// heartbeat sends a heartbeat of a term to a member, and sets resp to its real or assumed answer.
func (c *contacts) heartbeat(id string, term uint64, resp *raft.AppendEntriesResponse, send func(*raft.AppendEntriesResponse) error) error {
	if c.distance(id) > 0 && c.sendInBackground(id, term, send) {
		*resp = raft.AppendEntriesResponse{Term: term, Success: true}
		return nil
	}
	return c.sendNow(id, term, resp, send)
}

// sendInBackground makes sure that a heartbeat is under way. It returns false instead if the last one has failed.
func (c *contacts) sendInBackground(id string, term uint64, send func(*raft.AppendEntriesResponse) error) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	m := c.memberLocked(id)
	if m.failedTerm == term {
		return false
	}

	c.assumedTerm = max(c.assumedTerm, term)
	if !m.pending {
		m.pending = true
		c.sending.Go(func() {
			_ = c.sendNow(id, term, new(raft.AppendEntriesResponse), send) // Raft gets the error of the next one
			c.mu.Lock()
			defer c.mu.Unlock()
			m.pending = false
		})
	}
	return true
}

// sendNow sends a heartbeat, and records its outcome.
func (c *contacts) sendNow(id string, term uint64, resp *raft.AppendEntriesResponse, send func(*raft.AppendEntriesResponse) error) error {
	began := time.Now()
	err := send(resp)
	if err == nil {
		c.measured(id, time.Since(began))
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	m := c.memberLocked(id)
	if err == nil && resp.Success {
		m.accepted, m.failedTerm = began, 0
	} else {
		m.failedTerm = term
	}
	return err
}

// assumedSince reports whether Raft has got an assumed answer in this term or a later one.
func (c *contacts) assumedSince(term uint64) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.assumedTerm >= term
}

// quorumSince reports whether self and the voters that have accepted a heartbeat sent since a time are a quorum.
func (c *contacts) quorumSince(since time.Time, self string, voters Peers) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	count := 0
	for id := range voters {
		if id == self || !c.memberLocked(id).accepted.Before(since) {
			count++
		}
	}
	return 2*count > len(voters)
}

// verification is the result of Raft's VerifyLeader, which may rest on assumed answers.
type verification struct {
	node   *Node
	term   uint64
	began  time.Time
	byRaft raft.Future
}

// Error implements raft.Future. It waits until a quorum has really answered, or this node has stepped down.
func (v verification) Error() error {
	n := v.node
	if err := v.byRaft.Error(); err != nil || !n.contacts.assumedSince(v.term) {
		return err
	}

	for n.State() == raft.Leader && n.CurrentTerm() == v.term && time.Since(v.began) < 2*RPCTimeout {
		if n.contacts.quorumSince(v.began, n.conf.ID, n.Voters()) {
			return nil
		}
		time.Sleep(confirmEvery)
	}
	return raft.ErrLeadershipLost
}

// Distance returns the round trip to a distant member, and 0 for one that is near or has not answered yet.
func (n *Node) Distance(id string) time.Duration { return n.contacts.distance(id) }

// electionDistance returns the Distance of the leader. Without one it returns that of the farthest member, whose vote
// may be needed. So a distant member does not delay noticing the loss of a near leader.
func (n *Node) electionDistance() (trip time.Duration) {
	if _, leader := n.LeaderWithID(); leader != "" {
		return n.Distance(string(leader))
	}
	for id := range n.Members() {
		trip = max(trip, n.Distance(id))
	}
	return trip
}

// measureLeader calls the leader unless it is known to be near. A follower makes no other calls, so it would
// notice a slow link only by a timeout, and a faster one never.
func (n *Node) measureLeader(ctx context.Context) {
	_, id := n.LeaderWithID()
	leader := string(id)
	if leader == "" || leader == n.conf.ID || n.contacts.knownNear(leader) || n.NotMember() != "" {
		return
	}

	ctx, cancel := context.WithTimeout(ctx, RPCTimeout)
	defer cancel()
	n.greet(ctx, leader, n.LeaderAddress())
}
