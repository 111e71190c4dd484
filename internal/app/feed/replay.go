package feed

import (
	"io"

	"github.com/lockstep-ml/lockstep/internal/app/pipe"
	"github.com/lockstep-ml/lockstep/internal/storage/batchfile"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// startOver is the remedy for a job that has trained on other data. Only Python feeds jobs.
const startOver = "if the data have changed, start over with fresh=True"

// replay compares the batches of a loader with those that a job has had from an earlier call.
//
// The job is identified by the loader's first batches, so those are equal. The loader repeats the job's last batch.
// The batches in between can only be compared together, by their hash chain, if the loader repeats them all.
type replay struct {
	done  bool   // there were no earlier batches, or they have been compared as far as possible
	want  string // the job's hash chain; empty if the cluster does not know it
	chain batchfile.Chain
	steps int64 // in chain
}

// seek notes where the job continues, and reports whether the earlier batches are of use.
func (r *replay) seek(wanted *pb.PollFeedResponse) bool {
	r.done = r.done || wanted.Next == 0
	r.want = wanted.BatchesSha256
	return !r.done && r.want != ""
}

// add takes any batch that the loader sends.
func (r *replay) add(step int64, batch batchfile.Batch) {
	if step == 0 {
		r.chain, r.steps = batchfile.Chain{}, 0
	}
	if !r.done && step == r.steps {
		r.chain.Add(batch.Digest())
		r.steps++
	}
}

// compare is called once the loader has repeated the last of the job's steps. It is silent if all batches are known
// to be equal. Release 0.8 of the Python package passes the warnings on by their first words.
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

// finish warns if the job has succeeded before any comparison.
func (r *replay) finish(out io.Writer) {
	if !r.done {
		pipe.Notify(out, "warning: the model was trained on the batches of an earlier call. The first ones are equal; the others were not compared, so %s", startOver)
	}
}
