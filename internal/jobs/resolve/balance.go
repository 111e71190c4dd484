package resolve

import (
	"context"
	"fmt"
	"slices"
	"strconv"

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
// class then has the same total weight, also if the rows have weights, and the total weight of all records stays the same.
func (r *resolver) balance(context.Context) (*job.Spec, error) {
	d, totals := r.draft(), dataset.TotalsOf(r.train, "")
	for _, path := range BalancedWeights(r.spec) {
		if len(r.train.Classes) == 0 {
			return nil, r.spec.Explain(nn.Error{Path: path, Msg: "\"balanced\" works only if the job has one target, " +
				"and each record has exactly one class. List the class weights instead, as in {spam: 5}"})
		}

		present := slices.DeleteFunc(slices.Clone(totals.Classes), func(total float64) bool { return total == 0 })
		var inOrder list
		byName := object{}
		for i, total := range totals.Classes {
			weight := 1.0 // The class may still occur in the held-out records.
			if total > 0 {
				weight = totals.Weight / (float64(len(present)) * total)
			}
			inOrder, byName[totals.Names[i]] = append(inOrder, weight), weight
		}

		// Prefer names, which stay valid for a job that continues the model with more classes.
		if len(r.data.Train.Fit.Classes) == len(totals.Classes) {
			d.Replace(path, byName)
		} else {
			d.Replace(path, inOrder)
		}
	}
	return d.Apply()
}

// meanWeights states the mean weight of a training record for each output of a job with row weights or class weights.
// graph.Plan.ExpectedTerms explains why training needs it.
func (r *resolver) meanWeights(context.Context) (*job.Spec, error) {
	d := r.draft()
	weighsClasses := d.Net.Loss.Fields["class_weights"] != nil ||
		slices.ContainsFunc(d.Net.Outputs, func(o nn.Output) bool { return o.Loss.Fields["class_weights"] != nil })
	if !weighsClasses && !d.Has("data.weight") || d.Contrastive() || isModule(r.spec) {
		return r.spec, nil
	}
	j, err := r.fitted()
	if err != nil || j.Plan.OwnTarget() || j.Plan.Drawn() {
		return r.spec, err
	}

	var means list
	for i, o := range j.Plan.Outputs() {
		totals := dataset.TotalsOf(r.train, o.Target.Name)
		sum := totals.Weight
		for class, total := range totals.Classes {
			sum += float64((j.Plan.ClassWeight(i, class) - 1) * total)
		}
		// Any constant gives an unbiased gradient, so a few digits suffice.
		mean, _ := strconv.ParseFloat(fmt.Sprintf("%.4g", sum/float64(r.data.Train.Records)), 64)
		means = append(means, mean)
	}
	if slices.ContainsFunc(means, func(mean any) bool { return mean != 0.0 }) {
		d.Set("mean_weights", means)
	}
	return d.Apply()
}

// isModule reports whether lockstep.torch has translated the job from a PyTorch module. Such a job is resolved only to
// plan it for a cluster, and keeps PyTorch's arithmetic.
func isModule(spec *job.Spec) bool {
	return spec.Data.Format == "arrays" && spec.Start.Weights == job.ModuleWeights
}
