package graph

import (
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/optim"
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/schema"
)

// localSteps holds the settings of a training in which every lane takes steps by itself.
type localSteps struct {
	Steps        int // from one combination of the lanes to the next; 0 combines them in every step
	LR, Momentum float64
	Restart      bool // the optimizers keep only the factors of their second moments from round to round
}

// LocalStepsFields returns the fields of Spec.LocalSteps.
func LocalStepsFields() []schema.Field { return localStepsEntry().Fields }

func localStepsEntry() schema.Entry {
	return schema.Entry{Name: "local_steps", Fields: []schema.Field{
		schema.Integer("steps", 0, "updates that every lane makes by itself before the lanes are combined; an epoch is divided into equal rounds of at most this many").AtLeast(2).AtMost(1e6).Nameless().Needed(),
		schema.Number("outer_lr", 1, "learning rate of the outer optimizer, which moves the parameters towards the mean of the lanes; 1 without momentum takes the mean itself").Over(0).AtMost(2),
		schema.Number("outer_momentum", 0, "Nesterov momentum of the outer optimizer").AtLeast(0).Under(1),
		schema.Word("optimizer_state", "average", []string{"average", "restart"}, "average exchanges the state of the lanes' optimizers; with restart, momentum starts at 0 in every round, and lanes exchange little more than one number per parameter"),
	}}
}

// Rounds says what the lanes of a plan exchange at the end of a round of local steps.
type Rounds struct{ *Plan }

// Rounds returns the exchanges of the plan with local steps.
func (p *Plan) Rounds() Rounds { return Rounds{p} }

// StatePart is what lanes exchange of one slot of one parameter.
type StatePart struct {
	Param, Slot int
	Factors     optim.Factors // the slot as it is, unless it holds roots
	At          int           // in the state of a lane
	Sums        []int32
	Width       int
}

// StateParts lists the slots that hold second moments, or all others. It also returns their size.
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

// ExchangedParts lists the parts of the optimizer's state that lanes exchange in a round, as StateParts does.
func (p Rounds) ExchangedParts(second bool) (parts []StatePart, size int) {
	if p.Local.Restart && !second {
		return nil, 0
	}
	return p.StateParts(second, p.Factored())
}

// Factored reports whether lanes exchange only the factors of second moments.
func (p Rounds) Factored() bool { return p.Local.Restart || p.Spec.Quantized() }

// RoundBits returns Bucket.Bits for the sums of a round that are as large as the parameters. They are
// packed if that saves bytes.
func (p Rounds) RoundBits() int {
	if p.Spec.Quantized() || p.Spec.Exact && p.Local.Restart && p.Updates().SparseSize() > 0 {
		return p.Spec.SumBits()
	}
	return 0
}

// exchangedState counts the numbers of the optimizer's state that lanes exchange in a round.
func (p Rounds) exchangedState() (moments, roots int) {
	_, moments = p.ExchangedParts(false)
	_, roots = p.ExchangedParts(true)
	return moments, roots
}
