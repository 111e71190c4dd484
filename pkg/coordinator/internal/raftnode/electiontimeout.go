package raftnode

import (
	"context"
	"sync/atomic"
	"time"

	"go.uber.org/zap"
)

// An election takes several writes to disk, one after another: the candidate and the others
// write the new term and their votes before they answer. If nodes time out sooner, they
// never agree on a leader. So the election timeout grows with the time that a write takes.
const (
	writesPerElection = 10
	// maxTimeoutFactor limits how far the timeout may grow after the start. Raft cannot change
	// the lease of its leader while it runs, and longer pauses between heartbeats would
	// outlast the lease.
	maxTimeoutFactor = 4
	adaptInterval    = time.Second
	probeWrites      = 3 // writes that measure the disk at the start
	// maxInitialTimeout keeps elections shorter than the time for which calls wait for a leader.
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

// AdaptElectionTimeout adapts the election timeout to the disk and the network until ctx ends. It repeats a probe that has
// failed, because an idle follower writes nothing else that would clear the WriteError.
func (n *Node) AdaptElectionTimeout(ctx context.Context) {
	for failure := n.store.failure(); ; {
		select {
		case <-time.After(adaptInterval):
			if failure != nil && !n.Alone() {
				failure = n.probe()
			}
			n.adaptTimeout()
			n.measureLeader(ctx)
		case <-ctx.Done():
			return
		}
	}
}

// adaptTimeout changes the election timeout if it no longer suits the disk and the network.
func (n *Node) adaptTimeout() {
	configured, now := n.conf.ElectionTimeout, n.ReloadableConfig()
	forDisk, trip := n.suitableTimeout(), n.electionDistance()
	was, want := now.ElectionTimeout, min(max(forDisk, tripsPerElection*trip), maxTimeoutFactor*configured)
	if want == was || want != configured && want < was*5/4 && want > was/2 {
		return
	}
	now.HeartbeatTimeout, now.ElectionTimeout = want, want
	if err := n.ReloadConfig(now); err != nil {
		n.log.Warn("could not change the election timeout", zap.Error(err))
		return
	}

	switch {
	case was != configured:
	case forDisk >= want:
		n.warnOfDisk(want)
	default:
		n.log.Info("another coordinator is distant, so a lost leader is replaced later", zap.Duration("round_trip", trip), zap.Duration("election_timeout", want))
	}
}

func (n *Node) warnOfDisk(timeout time.Duration) {
	n.log.Warn("the disk of --data-dir is slow, so a lost leader is replaced later; move the directory to a faster disk",
		zap.Duration("write", n.store.latency.mean()), zap.Duration("election_timeout", timeout))
}
