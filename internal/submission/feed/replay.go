package feed

import (
	"fmt"
	"io"

	"github.com/lockstep-ml/lockstep/internal/storage/batchfile"
	"github.com/lockstep-ml/lockstep/internal/userio/pipe"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// replay detects whether the data has changed when a restarted client continues a job. It compares the loader's batches
// with those that the job received from the earlier client.
//
// The first batches are known to be equal, because they identify the job. The loader always repeats the job's last
// batch, which is compared directly. The batches in between can only be compared as a whole, through their hash chain,
// and only if the loader repeats all of them. The messages use Python syntax, because only that client feeds jobs.
type replay struct {
	// done is true if the restarted client has nothing left to compare. Either the job had received no batches before
	// the restart, or they have been compared with the loader's as far as possible.
	done bool
	// want is the running hash of the batches that the job has already received. It is empty if the cluster does not
	// know it.
	want  string
	chain batchfile.Chain
	steps int64 // steps is the number of the loader's batches that have been hashed into the chain field.
}

// seek is called when the data loader has to skip to the job's position. It records the running hash of the batches
// that the job has received. It reports whether the loader should send those batches again for comparison.
func (r *replay) seek(wanted *pb.PollFeedResponse) bool {
	r.done = r.done || wanted.Next == 0
	r.want = wanted.BatchesSha256
	return !r.done && r.want != ""
}

// add is called for every batch that the data loader sends. It adds the batch to the running hash of the loader's
// batches, as long as they are consecutive from step 0.
func (r *replay) add(step int64, batch batchfile.Batch) {
	if step == 0 {
		r.chain, r.steps = batchfile.Chain{}, 0
	}
	if !r.done && step == r.steps {
		r.chain.Add(batch.Digest())
		r.steps++
	}
}

// compare is called once the loader has repeated the last batch that the job received. It returns an error if the
// loader has repeated all batches, and any of them differs.
//
// A loader repeats fewer batches if it has compared its data itself, or if callbacks have changed it. Such a change
// also explains a different last batch, so that causes only a warning.
func (r *replay) compare(out io.Writer, steps int64, sameLast bool) error {
	isComplete := !r.done && r.want != "" && r.steps == steps
	r.done = true

	if isComplete && r.want != r.chain.All.String() {
		return fmt.Errorf("cannot continue the interrupted training: the loader yields different batches than before within the first "+
			"%d steps. Restore the old data, or add fresh=True to start over with the present data", steps)
	}
	if !sameLast {
		pipe.Notify(out, "warning: the loader yields different batches than before, at step %d. Training continues with them, "+
			"so the model will differ from an uninterrupted run; seed the loader, or start over with fresh=True", steps)
	}
	return nil
}
