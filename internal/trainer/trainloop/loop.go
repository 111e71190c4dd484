package trainloop

import (
	"github.com/lockstep-ml/lockstep/internal/perf/timeline"
	"github.com/lockstep-ml/lockstep/internal/trainer/trainloop/verify"
	"github.com/lockstep-ml/lockstep/internal/transport/overlap"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// Learner computes the gradient that the ranks all-reduce. [nn.Trainer] documents the methods.
type Learner interface {
	overlap.Learner
	Gradient(b *nn.Batch, ready func(bucket int)) error
	ShareWith(sum func(words []int32) error)
}

// Trainer lists the methods of [nn.Trainer] that a Loop calls.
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

// Replicas lists the methods of [nn.Replicas] that a Loop calls. It is used only in jobs with local steps, where each
// lane (a slice of the global batch) trains on its own between two all-reduces.
type Replicas interface {
	Learner
	Step(b *nn.Batch) error
	Commit() (nn.Outcome, error)
	Rewind()
}

// Source supplies the training records of one rank.
type Source struct {
	Lanes []int
	// Read returns the batch of the given lanes (slices of the global batch) for one step. Steps are counted from the
	// start of the current update. If the update is repeated, Read is called again with the same arguments.
	Read func(lanes []int, step int) (*nn.Batch, error)
}

// Loop runs the training steps of one rank, which computes some of the lanes (fixed slices) of every global batch.
type Loop struct {
	Source
	// Neighbors supplies the records of the next two ranks in the ring. They are read only when this rank recomputes
	// their work to verify it.
	Neighbors [2]Source
	// Learner computes the gradient. In a job with local steps, it is the Replicas value that was passed to New. In any
	// other job, it is the Trainer.
	Learner Learner

	trainer  Trainer
	replicas Replicas          // nil unless the job uses local steps
	ring     *overlap.Pipeline // nil for a rank that trains alone
	verifier *verify.Verifier
	times    *timeline.Recorder

	// work describes what the Learner computes, for use in error messages.
	work    string
	buckets []nn.Bucket
	// ready is the method value l.bucketReady. It is created once, because creating it in every step would allocate.
	ready func(bucket int)
	none  nn.Batch
}

// New returns a loop that trains alone until Join connects it to an all-reduce ring. The Replicas argument must be nil
// unless the job uses local steps.
func New(t Trainer, r Replicas, from Source) *Loop {
	l := &Loop{Source: from, Learner: t, trainer: t, replicas: r, verifier: new(verify.Verifier), times: timeline.New(), work: "the gradient"}
	if r != nil {
		l.Learner, l.work = r, "the local steps"
	}
	l.buckets, l.ready = l.Learner.Buckets(), l.bucketReady
	return l
}

// Of returns a loop for an [nn.Trainer]. It calls New with the trainer's replicas if the job uses local steps.
func Of(t *nn.Trainer, from Source) *Loop {
	if r := t.Replicas(); r != nil {
		return New(t, r, from)
	}
	return New(t, nil, from)
}

// Join connects the loop to an all-reduce ring. The pipeline must have been created for l.Learner. It is nil if this
// rank is the only one.
func (l *Loop) Join(ring *overlap.Pipeline, v *verify.Verifier, times *timeline.Recorder) {
	l.ring, l.verifier, l.times = ring, v, times
	if ring == nil {
		l.Learner.ShareWith(nil)
		l.trainer.WatchDirections(nil)
		return
	}
	l.trainer.WatchDirections(ring.Computed)
	l.Learner.ShareWith(v.Sharing(ring.Share))
	if l.replicas != nil {
		ring.SumAtOnce()
	}
}
