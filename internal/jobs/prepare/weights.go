package prepare

import (
	"slices"

	"github.com/lockstep-ml/lockstep/internal/jobinput/weights"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// WithWeights loads the initial weights for a job that came from [Outline] or [FitOutline]. It returns a copy of the
// job whose plans start from those weights.
func (j *Job) WithWeights() (*Job, error) {
	loaded := *j
	if err := loaded.loadWeights(); err != nil {
		return nil, err
	}
	return &loaded, nil
}

// loadWeights reads the job's initial weights, and makes both j.Plan and j.Inference start from them.
func (j *Job) loadWeights() error {
	tensors, report, err := weights.Initial(j.Spec, j.Root, j.Plan, j.Train.Manifest)
	j.Start = report
	if err != nil {
		return j.Spec.Explain(err)
	}
	return j.startWith((*nn.Plan).StartFrom, tensors)
}

// outlineWeights validates the job's initial weights, and records their data types in j.Plan and j.Inference. It does
// not keep their values in memory.
func (j *Job) outlineWeights() error {
	tensors, report, err := weights.Outline(j.Spec, j.Root, j.Plan, j.Train.Manifest)
	j.Start = report
	if err != nil {
		return j.Spec.Explain(err)
	}
	return j.startWith((*nn.Plan).Outline, tensors)
}

// outlineShapes is like outlineWeights, but does not verify checksums. loadWeights verifies them later.
func (j *Job) outlineShapes() error {
	tensors, report, err := weights.Shapes(j.Spec, j.Root, j.Plan, j.Train.Manifest)
	j.Start = report
	if err != nil {
		return j.Spec.Explain(err)
	}
	return j.startWith((*nn.Plan).Outline, tensors)
}

func (j *Job) startWith(start func(*nn.Plan, []nn.Tensor) (*nn.Plan, error), tensors []nn.Tensor) (err error) {
	if len(tensors) == 0 {
		return nil
	}
	if j.Plan, err = start(j.Plan, tensors); err == nil {
		j.Inference, err = start(j.Inference, j.withoutOptimizer(tensors))
	}
	return err
}

// withoutOptimizer returns only the tensors that belong to the model, dropping any optimizer state.
func (j *Job) withoutOptimizer(tensors []nn.Tensor) []nn.Tensor {
	inModel := map[string]bool{}
	for _, t := range j.Plan.Tensors() {
		inModel[t.Name] = true
	}
	return slices.DeleteFunc(slices.Clone(tensors), func(t nn.Tensor) bool { return !inModel[t.Name] })
}
