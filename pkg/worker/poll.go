package worker

import (
	"context"
	"fmt"
	"math"
	"time"

	"github.com/lockstep-ml/lockstep/internal/perf/timeline"
)

// Decisions that depend on a clock or on an order from the leader must take effect between the same two steps on all
// ranks. The ranks therefore poll each other with a small all-reduce about once a second, and after every long step. A
// poll determines whether any rank wants to leave the ring, and whether a checkpoint is due.

const (
	pollInterval = time.Second
	// pollFactor keeps the cost of polls, the small all-reduces in which the ranks agree on checkpoints and on leaving
	// the ring, at about 1%. The training time between two polls is at least pollFactor times the duration of a poll.
	pollFactor = 100
	// maxPollSteps bounds the steps between two polls.
	maxPollSteps = 256
)

// These are the indexes of the values that each rank contributes to a poll. All times are in milliseconds.
const (
	pollLeaves  = iota // 1 if the rank wants to leave the ring
	pollWindow         // the time since the last poll
	pollLatency        // the duration of the last poll
	pollUnsaved        // the training time since the last checkpoint
	pollPause          // the expected duration of the next checkpoint
	pollWords
)

// poller schedules the polls, which are small periodic all-reduces in which the ranks agree on when to save a
// checkpoint and when to stop.
type poller struct {
	words    []int32
	ended    time.Time // when the last poll ended
	latency  time.Duration
	step     time.Duration // mean duration of the steps before the last poll
	steps    int           // number of steps since the last poll
	distance int           // steps from one poll to the next
	// epochEnded is true if an epoch has ended since the last step.
	epochEnded bool
}

func newPoller(ranks int) *poller {
	return &poller{words: make([]int32, pollWords*ranks), ended: time.Now(), distance: 1}
}

// between is called before every step and every evaluation. From time to time it polls the other ranks, and then saves
// a checkpoint if enough time has passed. It returns an error if this rank or another one is leaving the ring.
func (g *generation) between(ctx, softStop context.Context) error {
	p := g.poller
	epochEnded := p.epochEnded
	p.epochEnded = false
	evaluates := g.task.epochEnd != nil && g.replica.at.Step == g.span().stepsIn(g.replica.at.Epoch)
	due := p.steps >= p.distance || evaluates || epochEnded && (p.distance == 1 || g.savesByTime())
	if !due {
		// The ranks do not synchronize at this step. If this rank has been asked to stop, it leaves without notifying
		// the others. They may then begin one more step in vain. That costs little, because synchronization is skipped
		// only while steps are short.
		return context.Cause(softStop)
	}
	leaves := context.Cause(softStop)
	if err := g.poll(ctx, leaves != nil); err != nil {
		return err
	}
	if g.savesByTime() && checkpointDue(p.longest(pollUnsaved), p.step, p.longest(pollPause), epochEnded) {
		if err := g.checkpoint(ctx); err != nil {
			return err
		}
	}
	p.ended = time.Now()
	for rank, m := range g.members {
		if leaves == nil && p.words[pollWords*rank+pollLeaves] != 0 {
			leaves = &brokenError{err: fmt.Errorf("training was interrupted, because worker %s is leaving the job at %s",
				m.WorkerId, g.replica.at)}
		}
	}
	return leaves
}

// poll exchanges timings with the other ranks, along with whether each rank is leaving. From the timings, all ranks
// compute the same number of steps until the next poll.
func (g *generation) poll(ctx context.Context, leaves bool) error {
	defer g.times.Enter(g.times.Enter(timeline.Checkpoint))
	p, began := g.poller, time.Now()
	g.saver.unsaved += began.Sub(p.ended)
	clear(p.words)
	own := p.words[pollWords*g.rank:]
	own[pollWindow], own[pollLatency] = milliseconds(began.Sub(p.ended)), milliseconds(p.latency)
	own[pollUnsaved], own[pollPause] = milliseconds(g.saver.unsaved), milliseconds(g.saver.expectedPause(g.replica))
	if leaves {
		own[pollLeaves] = 1
	}
	if err := g.ring.SumInt32(ctx, p.words); err != nil {
		return broken(g.members, fmt.Errorf("the workers could not exchange their status at %s: %w", g.replica.at, err))
	}
	p.latency = time.Since(began)
	if p.steps > 0 {
		p.step = p.longest(pollWindow) / time.Duration(p.steps)
		// Use the shortest duration that any rank measured for a poll. The longer ones include the wait for the slowest
		// rank.
		interval := max(pollInterval, pollFactor*p.shortest(pollLatency))
		p.distance = int(min(max(interval/max(p.step, 1), 1), 2*time.Duration(p.distance), maxPollSteps))
	}
	p.steps = 0
	return nil
}

func milliseconds(d time.Duration) int32 { return int32(min(d.Milliseconds(), math.MaxInt32)) }

// longest returns the maximum over all ranks of one of the durations that they exchanged in the last poll. The argument
// selects the duration, such as pollLatency. shortest returns the minimum.
func (p *poller) longest(word int) (d time.Duration) {
	for ; word < len(p.words); word += pollWords {
		d = max(d, time.Duration(p.words[word])*time.Millisecond)
	}
	return d
}

func (p *poller) shortest(word int) time.Duration {
	d := forever
	for ; word < len(p.words); word += pollWords {
		d = min(d, time.Duration(p.words[word])*time.Millisecond)
	}
	return d
}
