package raftnode

import (
	"context"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
)

// Config.ElectionTimeout, T, sets Raft's three timeouts:
//
//	HeartbeatTimeout    T    a follower notices a silent leader after T to 3T; heartbeats are T/10 to T/5 apart
//	LeaderLeaseTimeout  T    a leader without answers of a quorum steps down
//	ElectionTimeout     2T   a candidate tries again after 2T to 4T, and a transfer of leadership fails after 2T
//
// So T must exceed the round trip by the pause between two heartbeats. Followers of release 0.9 wait only 400 ms
// for a near leader, which bounds that pause too.

// campaignFactor gives a candidate the four round trips that it needs to connect to the others and get their votes.
const campaignFactor = 2

// An election takes several writes to disk, one after another: the candidate and the others
// write the new term and their votes before they answer. If nodes time out sooner, they
// never agree on a leader. So the election timeout grows with the time that a write takes.
const (
	writesPerElection = 10
	// maxTimeoutFactor limits how far the timeout may grow after the start. Raft cannot change
	// the lease of its leader while it runs, and longer pauses between heartbeats would
	// outlast the lease at MaxRoundTrip.
	maxTimeoutFactor = 2
	adaptInterval    = time.Second
	probeWrites      = 3 // writes that measure the disk at the start
	// maxInitialTimeout keeps a disk that is slow only at the start from delaying all later elections by more.
	maxInitialTimeout = 3 * time.Second
)

// writeLatency is an exponential moving average of the duration of writes.
type writeLatency struct{ average atomic.Int64 } // nanoseconds

// add records one write. Only one goroutine writes at a time.
func (p *writeLatency) add(took time.Duration) {
	was := p.average.Load()
	if was == 0 {
		was = int64(took)
	}
	p.average.Store(was + (int64(took)-was)/8)
}

// mean returns how long a write takes.
func (p *writeLatency) mean() time.Duration { return time.Duration(p.average.Load()) }

// measureDisk writes a few times, and raises the election timeout if the disk is slow. A write that
// fails is no reason not to start: the disk may be full only for now.
func (n *Node) measureDisk() {
	fastest := time.Hour
	for range probeWrites {
		began := time.Now()
		_ = n.probe()
		fastest = min(fastest, time.Since(began))
	}
	n.store.latency.average.Store(int64(fastest)) // one slow write says nothing about the disk
	if timeout := min(n.suitableTimeout(), max(maxInitialTimeout, n.conf.ElectionTimeout)); timeout > n.conf.ElectionTimeout {
		n.conf.ElectionTimeout = timeout
		n.warnOfDisk(timeout)
	}
}

func (n *Node) probe() error { return n.store.Set([]byte("probe"), nil) }

// suitableTimeout returns the timeout that suits the disk, at least the configured one.
func (n *Node) suitableTimeout() time.Duration {
	return max(n.conf.ElectionTimeout, writesPerElection*n.store.latency.mean())
}

// ElectionTimeout returns the timeout at the start: the configured one, or more if the disk is slow.
func (n *Node) ElectionTimeout() time.Duration { return n.conf.ElectionTimeout }

// campaign makes a follower that has not heard from a leader start an election now. Raft has no call for that, but
// a follower looks for its leader whenever the heartbeat timeout gets shorter.
func (n *Node) campaign() {
	conf := n.ReloadableConfig()
	conf.HeartbeatTimeout -= time.Nanosecond
	_ = n.ReloadConfig(conf) // after a failure the election starts at the timeout
}

// RunTimeouts starts the first election early, and then adapts the election timeout to the disk until ctx ends. It repeats
// a probe that has failed, because an idle follower writes nothing else that would clear the WriteError.
func (n *Node) RunTimeouts(ctx context.Context) {
	// The random delay avoids a split vote. If the group has a leader, the pre-vote fails and disturbs nobody.
	if ctxtime.Sleep(ctx, rand.N(n.conf.ElectionTimeout/4)) == nil {
		n.campaign()
	}

	for failure := n.store.failure(); ; {
		select {
		case <-time.After(adaptInterval):
			if failure != nil && !n.Alone() {
				failure = n.probe()
			}
			n.adaptTimeout()
		case <-ctx.Done():
			return
		}
	}
}

// adaptTimeout changes the election timeout if it no longer suits the disk.
func (n *Node) adaptTimeout() {
	configured, now := n.conf.ElectionTimeout, n.ReloadableConfig()
	was, want := now.ElectionTimeout/campaignFactor, min(n.suitableTimeout(), maxTimeoutFactor*configured)
	if want == was || want != configured && want < was*5/4 {
		return
	}

	now.HeartbeatTimeout, now.ElectionTimeout = want, campaignFactor*want
	if err := n.ReloadConfig(now); err != nil {
		n.log.Warn("could not change the election timeout", zap.Error(err))
	} else if was == configured {
		n.warnOfDisk(want)
	}
}

func (n *Node) warnOfDisk(timeout time.Duration) {
	n.log.Warn("the disk of --data-dir is slow, so a lost leader is replaced later; move the directory to a faster disk",
		zap.Duration("write", n.store.latency.mean()), zap.Duration("election_timeout", timeout))
}
