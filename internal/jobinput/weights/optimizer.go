package weights

import (
	"slices"

	"github.com/lockstep-ml/lockstep/internal/format/safetensors"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// wantedTensors lists the tensors to load from the file. These are the network's tensors and, if the job sets
// start.optimizer, the tensors of the optimizer's state that the file contains.
func wantedTensors(s *job.Start, file []safetensors.Tensor, plan *nn.Plan) ([]nn.Tensor, error) {
	if !s.Optimizer {
		return plan.Tensors(), nil
	}

	inFile := map[string]bool{}
	for _, t := range file {
		name, _ := s.Name(t.Name)
		inFile[name] = true
	}

	all := plan.OptimizerTensors()
	found := slices.DeleteFunc(slices.Clone(all), func(t nn.Tensor) bool { return !inFile[t.Name] })
	if len(found) == 0 && len(all) > 0 {
		return nil, fieldErrorf("start.optimizer", "%s holds no state for this optimizer (expected tensors such as %s); remove start.optimizer", s.Weights, all[0].Name)
	}
	return append(plan.Tensors(), found...), nil
}
