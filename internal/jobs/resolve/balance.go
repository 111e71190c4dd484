package resolve

import (
	"context"
	"fmt"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/engine/objective"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// BalancedWeights returns the paths of the job's class_weights fields whose value is "balanced".
func BalancedWeights(spec *job.Spec) []string {
	const field = "loss.cross_entropy.class_weights"
	paths := []string{field}
	for i := range spec.Net.Outputs {
		paths = append(paths, fmt.Sprintf("outputs[%d].%s", i, field))
	}
	return slices.DeleteFunc(paths, func(path string) bool { return spec.Value(path) != objective.Balanced })
}

// balance replaces "class_weights: balanced" by the weights that scikit-learn computes for the training records. Each
// class then has the same total weight, and the mean weight of a record is 1.
func (r *resolver) balance(context.Context) (*job.Spec, error) {
	d, classes := r.draft(), r.train.Classes
	for _, path := range BalancedWeights(r.spec) {
		if len(classes) == 0 {
			return nil, r.spec.Explain(nn.Error{Path: path, Msg: "\"balanced\" works only if the job has one target, " +
				"and each record has exactly one class. List the class weights instead, as in {spam: 5}"})
		}

		present := slices.DeleteFunc(slices.Clone(classes), func(c dataset.Count) bool { return c.Count == 0 })
		var inOrder list
		byName := object{}
		for _, c := range classes {
			weight := 1.0 // The class may still occur in the held-out records.
			if c.Count > 0 {
				weight = float64(r.data.Train.Records) / float64(int64(len(present))*c.Count)
			}
			inOrder, byName[c.Name] = append(inOrder, weight), weight
		}

		// Prefer names, which stay valid for a job that continues the model with more classes.
		if len(r.data.Train.Fit.Classes) == len(classes) {
			d.Replace(path, byName)
		} else {
			d.Replace(path, inOrder)
		}
	}
	return d.Apply()
}
