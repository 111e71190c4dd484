package feed

import (
	"io"

	"github.com/lockstep-ml/lockstep/internal/app/pipe"
	"github.com/lockstep-ml/lockstep/internal/storage/batchfile"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// startOver is the advice for a user whose job was trained on different data. It uses Python syntax, because only the
// Python client feeds jobs.
const startOver = "if the data have changed, start over with fresh=True"

// replay detects whether the data has changed when a restarted client continues a job. It compares the loader's batches
// with those that the job received from the earlier client.
//
// The first batches are known to be equal, because they identify the job. The loader always repeats the job's last
// batch, which is compared directly. The batches in between can only be compared as a whole, through their hash chain,
// and only if the loader repeats all of them.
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

// compare is called once the loader has repeated the last batch that the job received. It prints a message unless all
// earlier batches are known to be equal.
//
// Do not change the first words of the warnings: release 0.8 of the Python package uses them to decide which lines to
// show.
func (r *replay) compare(out io.Writer, steps int64, sameLast bool) {
	switch {
	case !sameLast:
		pipe.Notify(out, "warning: the loader gives other batches than before, at step %d. Training continues with them, "+
			"so the model will differ from an uninterrupted run; seed the loader, or %s", steps, startOver)
	case r.done:
	case r.want == "" || r.steps != steps:
		pipe.Notify(out, "the first batches and that of step %d are those of the earlier call; the others were not compared, so %s", steps, startOver)
	case r.want != r.chain.All.String():
		pipe.Notify(out, "warning: the loader gives other batches than before, within the first %d steps. Training continues, "+
			"and the model keeps what it has learned from the old ones; %s", steps, startOver)
	}
	r.done = true
}

// finish prints a warning if the job succeeded before the loader's batches could be compared with the earlier ones.
func (r *replay) finish(out io.Writer) {
	if !r.done {
		pipe.Notify(out, "warning: the model was trained on the batches of an earlier call. The first ones are equal; the others were not compared, so %s", startOver)
	}
}
