package graph

import (
	"fmt"
	"maps"
	"math"
	"slices"
)

// stepsSlot takes the place of a slot's name in the tensor that counts a parameter's earlier updates.
const stepsSlot = "steps"

// maxEarlierSteps leaves room for the job's own updates in 32 bits.
const maxEarlierSteps = 1 << 30

// slotName returns the name that a slot of parameter j has in a checkpoint.
func (p *Plan) slotName(j int, slot string) string {
	return "optimizer." + slot + "." + p.Params[j].FullName
}

// OptimizerTensors implements nn.Plan.OptimizerTensors.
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

// takeOptimizerStart moves the tensors that are not in the model from Start to OptimizerStart.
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
			return fmt.Errorf("nn: tensor %q is %v; expected a whole number from 0 to %d", p.slotName(j, stepsSlot), steps, maxEarlierSteps)
		}
		start.Steps = int(steps)
	}
	return nil
}

// OptimizerStart is the state that an earlier training has left for one parameter.
type OptimizerStart struct {
	Slots []Tensor // in the order of the rule's slots; one without elements starts at 0
	Steps int
}

// EarlierSteps returns the number of updates that parameter j had before this training.
func (p *Plan) EarlierSteps(j int) int {
	if p.OptimizerStart == nil {
		return 0
	}
	return p.OptimizerStart[j].Steps
}

// ForgetSlots frees the initial values of the optimizer's slots, and reports whether there were any.
func (p *Plan) ForgetSlots() (had bool) {
	for j, start := range p.OptimizerStart {
		had = had || len(start.Slots) > 0
		p.OptimizerStart[j].Slots = nil
	}
	return had
}
