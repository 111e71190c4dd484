package raftnode

import (
	"context"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
)

// Raft's three timeouts are derived from Config.ElectionTimeout, called T here:
//
//	HeartbeatTimeout    T    a follower notices a silent leader after T to 3T; heartbeats are T/10 to T/5 apart
//	LeaderLeaseTimeout  T    a leader steps down if a quorum has not responded for this long
//	ElectionTimeout     2T   a candidate tries again after 2T to 4T, and a transfer of leadership fails after 2T
//
// T must therefore be at least the network round trip plus the interval between two heartbeats. That interval is also
// limited by followers of release 0.9, which wait only 400 ms for a nearby leader.

// campaignFactor is the ratio of Raft's election timeout to its heartbeat timeout. It gives a candidate time for the
// four round trips that it needs to connect to the other nodes and collect their votes.
const campaignFactor = 2

// An election requires several disk writes in sequence, because the candidate and the voters persist the new term and
// their votes before they respond. If nodes time out before these writes finish, they never agree on a leader. The
// election timeout therefore grows with the disk's write latency.
const (
	writesPerElection = 10
	// maxTimeoutFactor limits the factor by which the election timeout may grow after startup. A longer timeout also
	// lengthens the interval between heartbeats, but Raft cannot change the leader's lease timeout while it runs. With
	// a larger factor, that interval plus MaxRoundTrip would exceed the lease, and the leader would step down.
	maxTimeoutFactor = 2
	adaptInterval    = time.Second
	probeWrites      = 3 // probeWrites is the number of writes that measure the disk's latency at startup.
	// maxInitialTimeout caps the election timeout that is derived from the disk's latency at startup. Without it, a
	// disk that is slow only at startup would delay all later elections by too much.
	maxInitialTimeout = 3 * time.Second
)

// writeLatency is an exponential moving average of the duration of writes.
type writeLatency struct{ average atomic.Int64 } // the average, in nanoseconds

// add records the duration of one write. Only one goroutine may call it at a time.
func (p *writeLatency) add(took time.Duration) {
	was := p.average.Load()
	if was == 0 {
		was = int64(took)
	}
	p.average.Store(was + (int64(took)-was)/8)
}

// mean returns the average duration of recent writes.
func (p *writeLatency) mean() time.Duration { return time.Duration(p.average.Load()) }

// measureDisk times a few writes, and raises the election timeout if the disk is slow. It ignores write errors, because
// the node should start even if the disk is temporarily full.
func (n *Node) measureDisk() {
	fastest := time.Hour
	for range probeWrites {
		began := time.Now()
		_ = n.probe()
		fastest = min(fastest, time.Since(began))
	}
	// Use the fastest write, because a single slow write does not show that the disk is slow.
	n.store.latency.average.Store(int64(fastest))
	if timeout := min(n.suitableTimeout(), max(maxInitialTimeout, n.conf.ElectionTimeout)); timeout > n.conf.ElectionTimeout {
		n.conf.ElectionTimeout = timeout
		n.warnOfDisk(timeout)
	}
}

func (n *Node) probe() error { return n.store.Set([]byte("probe"), nil) }

// suitableTimeout returns an election timeout that is long enough for the disk's current write latency, and at least
// the configured timeout.
func (n *Node) suitableTimeout() time.Duration {
	return max(n.conf.ElectionTimeout, writesPerElection*n.store.latency.mean())
}

// ElectionTimeout returns the election timeout that was chosen at startup. It is the configured value, or more if the
// disk was slow.
func (n *Node) ElectionTimeout() time.Duration { return n.conf.ElectionTimeout }

// campaign makes a follower that has not heard from a leader start an election immediately. Raft has no method for
// that. However, a follower checks for its leader whenever its heartbeat timeout is reduced, so campaign reduces it by
// a nanosecond.
func (n *Node) campaign() {
	conf := n.ReloadableConfig()
	conf.HeartbeatTimeout -= time.Nanosecond
	_ = n.ReloadConfig(conf) // Ignore the error: the election then starts after the normal timeout.
}

// RunTimeouts starts the first election early, and then adapts the election timeout to the disk's latency until ctx
// ends.
//
// If the test write at startup has failed, RunTimeouts also retries that write. An idle follower writes nothing else,
// so WriteError would otherwise keep reporting the failure.
func (n *Node) RunTimeouts(ctx context.Context) {
	// The random delay avoids a split vote. If the group already has a leader, the pre-vote fails without disrupting
	// it.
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

// adaptTimeout adjusts the election timeout to the disk's current write latency.
func (n *Node) adaptTimeout() {
	configured, now := n.conf.ElectionTimeout, n.ReloadableConfig()
	was, want := now.ElectionTimeout/campaignFactor, min(n.suitableTimeout(), maxTimeoutFactor*configured)
	if want == was || want != configured && want < was*5/4 {
		return
	}

	now.HeartbeatTimeout, now.ElectionTimeout = want, campaignFactor*want
	if err := n.ReloadConfig(now); err != nil {
		n.log.Warn("could not adjust the timeout for electing a new leader", zap.Error(err))
	} else if was == configured {
		n.warnOfDisk(want)
	}
}

func (n *Node) warnOfDisk(timeout time.Duration) {
	n.log.Warn("the disk of --data-dir is slow, so it takes longer to replace a failed leader; move the directory to a faster disk",
		zap.Duration("write", n.store.latency.mean()), zap.Duration("election_timeout", timeout))
}
