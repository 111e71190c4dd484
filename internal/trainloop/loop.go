package trainloop

import (
	"github.com/lockstep-ml/lockstep/internal/perf/timeline"
	"github.com/lockstep-ml/lockstep/internal/trainloop/verify"
	"github.com/lockstep-ml/lockstep/internal/transport/overlap"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// Learner computes the gradient that the ranks sum. See nn.Trainer for its methods.
type Learner interface {
	overlap.Learner
	Gradient(b *nn.Batch, ready func(bucket int)) error
	ShareWith(sum func(words []int32) error)
}

// Trainer is the part of nn.Trainer that a Loop drives.
type Trainer interface {
	Learner
	KeepAwake(on bool)
	Probing() bool
	Finite() bool
	Settle() (nn.Outcome, error)
	Directions(ranks int) []nn.Directions
	WatchDirections(computed func(words int))
	Apply() (nn.Outcome, error)
}

// Replicas is the part of nn.Replicas that a Loop drives, in a job with local steps.
type Replicas interface {
	Learner
	Step(b *nn.Batch) error
	Commit() (nn.Outcome, error)
	Rewind()
}

// Source has the records of a rank.
type Source struct {
	Lanes []int
	// Read returns the batch of some of the lanes for a step, which counts from the start of the update. Each attempt
	// reads its batches again.
	Read func(lanes []int, step int) (*nn.Batch, error)
}

// Loop trains the lanes of one rank.
type Loop struct {
	Source
	// Neighbors has the records of the next two ranks. Only verified attempts read them.
	Neighbors [2]Source
	// Learner is the replicas if there are any, and otherwise the trainer.
	Learner Learner

	trainer  Trainer
	replicas Replicas          // nil without local steps
	ring     *overlap.Pipeline // nil for a rank that trains alone
	verifier *verify.Verifier
	times    *timeline.Recorder

	work    string // what the Learner computes, for errors
	buckets []nn.Bucket
	ready   func(bucket int) // bucketReady; created only once, because closures allocate
	none    nn.Batch
}

// New returns the loop of a rank that trains alone. r is nil without local steps.
func New(t Trainer, r Replicas, from Source) *Loop {
	l := &Loop{Source: from, Learner: t, trainer: t, replicas: r, verifier: new(verify.Verifier), times: timeline.New(), work: "the gradient"}
	if r != nil {
		l.Learner, l.work = r, "the local steps"
	}
	l.buckets, l.ready = l.Learner.Buckets(), l.bucketReady
	return l
}

// Of is New for a trainer and its replicas.
func Of(t *nn.Trainer, from Source) *Loop {
	if r := t.Replicas(); r != nil {
		return New(t, r, from)
	}
	return New(t, nil, from)
}

// Join connects the loop to a ring. The pipeline must belong to l.Learner, or be nil in a ring of one.
func (l *Loop) Join(ring *overlap.Pipeline, v *verify.Verifier, times *timeline.Recorder) {
	if l.ring, l.verifier, l.times = ring, v, times; ring == nil {
		l.Learner.ShareWith(nil)
		l.trainer.WatchDirections(nil)
		return
	}
	l.trainer.WatchDirections(ring.Computed)
	if l.Learner.ShareWith(v.Sharing(ring.Share)); l.replicas != nil {
		ring.SumAtOnce()
	}
}
