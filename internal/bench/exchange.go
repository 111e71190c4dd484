package bench

import (
	"errors"
	"fmt"

	"github.com/lockstep-ml/lockstep/internal/trainer/trainloop"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// gradientBits maps each value of the job field gradients to its number of bits. 0 stands for the full 32 bits.
var gradientBits = map[string]int{"int32": 0, "int16": 16, "int8": 8, "int4": 4}

// checkExchange validates the options that correspond to the job fields gradients and local_steps.
func checkExchange(gradients string, localSteps int) error {
	var errs []error
	if _, ok := gradientBits[gradients]; !ok && gradients != "" {
		errs = append(errs, fmt.Errorf("the gradient type must be int32, int16, int8 or int4, but it is %q", gradients))
	}
	if localSteps < 0 {
		errs = append(errs, fmt.Errorf("the number of local steps must not be negative, but it is %d", localSteps))
	}
	return errors.Join(errs...)
}

// exchanging returns a copy of the network that is configured with the given gradient type and number of local steps.
func (n network) exchanging(gradients string, localSteps int) network {
	n.spec.GradientBits = gradientBits[gradients]
	if localSteps > 0 {
		n.spec.LocalSteps = &nn.Node{Kind: "local_steps", Path: "local_steps", Fields: fields{"steps": localSteps}}
	}
	return n
}

// newLoop returns a loop that trains on the same batch in every step.
func newLoop(t *nn.Trainer, b *nn.Batch) *trainloop.Loop {
	// With local steps, each lane (slice of the batch) is read separately, so split the batch by lane.
	alone := map[int]*nn.Batch{}
	for i, lane := range b.Lanes {
		from, to, all := b.Rows[i], b.Rows[i+1], b.Len()
		cut := func(c nn.Column) []nn.Column {
			return []nn.Column{{F32: c.F32[from*len(c.F32)/all : to*len(c.F32)/all], I32: c.I32[from*len(c.I32)/all : to*len(c.I32)/all]}}
		}
		alone[lane] = &nn.Batch{Rows: []int{0, to - from}, Lanes: []int{lane}, Inputs: cut(b.Inputs[0]), Targets: cut(b.Targets[0])}
	}
	return trainloop.Of(t, trainloop.Source{Lanes: b.Lanes, Read: func(lanes []int, _ int) (*nn.Batch, error) {
		if len(lanes) < len(b.Lanes) {
			return alone[lanes[0]], nil
		}
		return b, nil
	}})
}
