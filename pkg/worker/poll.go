package worker

import (
	"context"
	"fmt"
	"math"
	"time"

	"github.com/lockstep-ml/lockstep/internal/perf/timeline"
)

// Whatever depends on clocks or on orders must happen between the same two steps on all ranks. So about
// once a second, and after every long step, the ranks poll each other with one small all-reduce: does one
// of them leave, and how much work is not saved?

const (
	pollInterval = time.Second
	// pollFactor is how many times longer than a poll the training between two polls takes, at least.
	pollFactor = 100
	// maxPollSteps bounds the steps between two polls.
	maxPollSteps = 256
)

// The words that each rank contributes to a poll. Times are in milliseconds.
const (
	pollLeaves  = iota // 1 if the rank leaves the generation
	pollWindow         // the time since the last poll
	pollLatency        // of the last poll
	pollUnsaved        // the training time since the last checkpoint
	pollPause          // how long training paused for that
	pollWords
)

// poller schedules the polls of a generation.
type poller struct {
	words      []int32
	ended      time.Time // the last poll
	latency    time.Duration
	step       time.Duration // the mean of the steps before it
	steps      int           // since then
	distance   int           // steps from one poll to the next
	epochEnded bool          // since the last step
}

func newPoller(ranks int) *poller {
	return &poller{words: make([]int32, pollWords*ranks), ended: time.Now(), distance: 1}
}

// between is called before every step and evaluation. It saves a checkpoint that is due by time, and
// returns an error if the generation ends here.
func (g *generation) between(ctx, softStop context.Context) error {
	p := g.poller
	epochEnded := p.epochEnded
	p.epochEnded = false
	evaluates := g.task.epochEnd != nil && g.replica.at.Step == g.span().stepsIn(g.replica.at.Epoch)
	due := p.steps >= p.distance || evaluates || epochEnded && (p.distance == 1 || g.savesByTime() && !g.savesEveryEpoch())
	if !due {
		return context.Cause(softStop) // others may begin one more step, which is short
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
			leaves = &brokenError{err: fmt.Errorf("worker %s leaves at %s", m.WorkerId, g.replica.at)}
		}
	}
	return leaves
}

// poll exchanges the words, and schedules the next poll from them.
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
		return broken(g.members, fmt.Errorf("poll at %s: %w", g.replica.at, err))
	}
	if p.latency = time.Since(began); p.steps > 0 {
		p.step = p.longest(pollWindow) / time.Duration(p.steps)
		interval := max(pollInterval, pollFactor*p.shortest(pollLatency)) // the others also waited for the slowest rank
		p.distance = int(min(max(interval/max(p.step, 1), 1), 2*time.Duration(p.distance), maxPollSteps))
	}
	p.steps = 0
	return nil
}

func milliseconds(d time.Duration) int32 { return int32(min(d.Milliseconds(), math.MaxInt32)) }

// longest and shortest return the extremes of one word over all ranks.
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
