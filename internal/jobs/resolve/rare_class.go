package resolve

import (
	"context"
	"fmt"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// rareClass makes an average_precision metric that names no class measure the rarer of the two classes in the training
// set. On its own, the metric takes the class that is rarer in the evaluated records. It would then silently switch to
// the other class on a balanced test set, or on a file of suspected frauds.
func (r *resolver) rareClass(context.Context) (*job.Spec, error) {
	d := r.draft()
	choose := func(path string, metrics []nn.Node, target string) {
		const kind = "average_precision"
		i := slices.IndexFunc(metrics, func(n nn.Node) bool { return n.Kind == kind })
		// Leave a list with several of these metrics as it is, because their names depend on their classes.
		if i < 0 || len(metrics[i].Fields) > 0 || slices.ContainsFunc(metrics[i+1:], func(n nn.Node) bool { return n.Kind == kind }) {
			return
		}
		if class, ok := r.rarerOfTwo(target); ok {
			d.Replace(fmt.Sprintf("%s[%d]", path, i), object{kind: class})
		}
	}
	choose("metrics", r.spec.Net.Metrics, "")
	for i, o := range r.spec.Net.Outputs {
		choose(fmt.Sprintf("outputs[%d].metrics", i), o.Metrics, o.Target)
	}
	return d.Apply()
}

// rarerOfTwo returns the index of the class of a target that has fewer training records, or 1 for a tie. It returns
// false unless the target has two classes.
func (r *resolver) rarerOfTwo(target string) (class int, ok bool) {
	if counts := r.train.Classes; len(counts) > 0 {
		if len(counts) == 2 && counts[0].Count < counts[1].Count {
			return 0, true
		}
		return 1, len(counts) == 2
	}

	// With several targets, only the summaries of the columns have the counts. They list the most frequent class first.
	i := slices.IndexFunc(r.train.Columns, func(c dataset.PartColumn) bool { return c.Name == target })
	if i < 0 || len(r.train.Columns[i].Words) != 2 {
		return 0, false
	}
	if dataset.NewTargetDecoder(r.data.Train, target).Class(0) == r.train.Columns[i].Words[1].Name {
		return 0, true
	}
	return 1, true
}
