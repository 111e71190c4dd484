package graph

import (
	"fmt"
	"maps"
	"math"
	"slices"
)

// stepsSlot appears in tensor names such as optimizer.steps.0.weight. Such a tensor holds the number of updates that a
// parameter had in an earlier training.
const stepsSlot = "steps"

// maxEarlierSteps limits the number of updates from an earlier training, so that the count still fits 32 bits after
// this job has added its own.
const maxEarlierSteps = 1 << 30

// slotName returns the name under which a checkpoint stores an optimizer state array of parameter j.
func (p *Plan) slotName(j int, slot string) string {
	return "optimizer." + slot + "." + p.Params[j].FullName
}

// OptimizerTensors implements nn.Plan.OptimizerTensors. It lists the tensors through which StartFrom accepts an earlier
// optimizer state.
func (p *Plan) OptimizerTensors() (all []Tensor) {
	if p.Local.Restart {
		return nil
	}

	for _, j := range p.Order {
		for _, slot := range p.Rule(j).Slots() {
			all = append(all, Tensor{Name: p.slotName(j, slot), Shape: slices.Clone(p.Params[j].Shape)})
		}
		all = append(all, Tensor{Name: p.slotName(j, stepsSlot), Shape: []int{1}})
	}
	return all
}

// takeOptimizerStart moves the tensors that hold optimizer state from p.Start to p.OptimizerStart.
func (p *Plan) takeOptimizerStart() error {
	given := maps.Clone(p.Start)
	for _, t := range p.Tensors() {
		delete(given, t.Name)
	}
	for name := range given {
		delete(p.Start, name)
	}

	p.OptimizerStart = nil
	if len(given) == 0 {
		return nil
	}

	p.OptimizerStart = make([]OptimizerStart, len(p.Params))
	for _, j := range p.Order {
		start := &p.OptimizerStart[j]
		for _, slot := range p.Rule(j).Slots() {
			start.Slots = append(start.Slots, given[p.slotName(j, slot)])
		}

		var count [1]float32
		CopyTensor(given[p.slotName(j, stepsSlot)], count[:], 0)
		steps := float64(count[0])
		if steps != math.Floor(steps) || steps < 0 || steps > maxEarlierSteps {
			return fmt.Errorf("nn: tensor %q holds the optimizer's step count, which is %v; expected a whole number from 0 to %d", p.slotName(j, stepsSlot), steps, maxEarlierSteps)
		}
		start.Steps = int(steps)
	}
	return nil
}

// OptimizerStart is the optimizer state of one parameter at the end of an earlier training, from which this training
// continues.
type OptimizerStart struct {
	Slots []Tensor // the state arrays of the update rule, in order; an empty tensor stands for zeros
	Steps int
}

// EarlierSteps returns the number of updates that parameter j had before this training.
func (p *Plan) EarlierSteps(j int) int {
	if p.OptimizerStart == nil {
		return 0
	}
	return p.OptimizerStart[j].Steps
}

// ForgetSlots frees the initial values of the optimizer's state arrays, and reports whether there were any.
func (p *Plan) ForgetSlots() (had bool) {
	for j, start := range p.OptimizerStart {
		had = had || len(start.Slots) > 0
		p.OptimizerStart[j].Slots = nil
	}
	return had
}
