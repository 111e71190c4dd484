package graph

import (
	"github.com/lockstep-ml/lockstep/internal/engine/optim"
	"github.com/lockstep-ml/lockstep/internal/engine/schema"
)

// localSteps holds the settings for local steps, where each lane (a slice of the batch) trains on its own for a round
// of steps before the lanes are combined.
type localSteps struct {
	Steps int // the largest number of steps in a round; 0 if the lanes are combined in every step
	// LR and Momentum configure the outer optimizer, which combines the lanes.
	LR, Momentum float64
	// Restart resets the optimizer of every replica at the start of each round. Only a compressed form of the second
	// moments survives: their row and column factors.
	Restart bool
}

// LocalStepsFields returns the fields of Spec.LocalSteps.
func LocalStepsFields() []schema.Field { return localStepsEntry().Fields }

func localStepsEntry() schema.Entry {
	return schema.Entry{Name: "local_steps", Fields: []schema.Field{
		schema.Integer("steps", 0, "the maximum number of steps in a round, after which the copies of the model are combined. Each epoch is divided into rounds of equal length").AtLeast(2).AtMost(1e6).Nameless().Needed(),
		schema.Number("outer_lr", 1, "the learning rate of the outer optimizer, which moves the model towards the average of the copies after each "+
			"round. A rate of 1 without momentum is plain averaging").Over(0).AtMost(2),
		schema.Number("outer_momentum", 0, "Nesterov momentum of the outer optimizer").AtLeast(0).Under(1),
		schema.Word("optimizer_state", "average", []string{"average", "restart"}, "what happens to each copy's optimizer state after a round. "+
			"`average` averages the state across the copies. `restart` resets the momentum to 0, so workers exchange little more than one number per "+
			"parameter"),
	}}
}

// Rounds describes the data that the lanes of a plan exchange at the end of a round of local steps.
type Rounds struct{ *Plan }

// Rounds returns the description of what the plan's lanes exchange after a round of local steps.
func (p *Plan) Rounds() Rounds { return Rounds{p} }

// StatePart describes one optimizer state array of one parameter, in the form in which lanes exchange it after a round
// of local steps.
type StatePart struct {
	Param, Slot int
	// Factors gives the shape in which the array is sent to other ranks. Second moments may be reduced to row and
	// column factors, and other arrays are sent in full.
	Factors optim.Factors
	At      int // At is the offset of this array within the optimizer state that one replica of the model sends to other ranks.
	Sums    []int32
	Width   int
}

// StateParts lists some of the optimizer's state arrays, and returns their total number of elements. If the first
// argument is true, it lists the arrays that hold second moments, and otherwise all other arrays. The other argument
// selects whether the second moments are compressed to row and column factors.
func (p Rounds) StateParts(second, factored bool) (parts []StatePart, size int) {
	for _, j := range p.Order {
		prm, rule := &p.Params[j], p.Rule(j)
		for slot := range rule.Slots() {
			if (slot == rule.Moments().Second) != second {
				continue
			}
			part := StatePart{Param: j, Slot: slot, At: size, Factors: optim.Factors{Rows: prm.Size()}}
			if second && factored {
				part.Factors = optim.NewFactors(prm.Shape[0], prm.Size())
			}
			parts, size = append(parts, part), size+part.Factors.Size()
		}
	}
	return parts, size
}

// ExchangedParts is like StateParts, but lists only the optimizer state that lanes actually exchange after a round of
// local steps.
func (p Rounds) ExchangedParts(second bool) (parts []StatePart, size int) {
	if p.Local.Restart && !second {
		return nil, 0
	}
	return p.StateParts(second, p.Factored())
}

// Factored reports whether lanes exchange the optimizer's second moments as row and column factors instead of in full.
func (p Rounds) Factored() bool { return p.Local.Restart || p.Spec.Quantized() }

// RoundBits returns the bit width in which the parameter changes are packed for the all-reduce after a round of local
// steps (see Bucket.Bits). It returns 0 if packing would not save traffic.
func (p Rounds) RoundBits() int {
	if p.Spec.Quantized() || p.Spec.Exact && p.Local.Restart && p.Updates().SparseSize() > 0 {
		return p.Spec.SumBits()
	}
	return 0
}

// exchangedState returns how many elements of optimizer state the lanes exchange after a round of local steps. The
// result roots counts the second moments. The other result counts all remaining state, such as the first moments.
func (p Rounds) exchangedState() (moments, roots int) {
	_, moments = p.ExchangedParts(false)
	_, roots = p.ExchangedParts(true)
	return moments, roots
}
