package graph

import (
	"fmt"
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/engine/objective"
	"github.com/lockstep-ml/lockstep/internal/engine/record"
	"github.com/lockstep-ml/lockstep/internal/engine/schema"
	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
)

// CheckInput adds an error to errs for each invalid feature or target in the description of the records. It also
// reports a spec without layers or lanes.
func CheckInput(spec *Spec, in record.Input, errs *schema.Errors) {
	p := &Plan{Features: in.AllFeatures(), Targets: in.AllTargets()}
	if len(spec.Model) == 0 {
		errs.Addf("model", "the model has no layers; give at least one, such as dense")
	}
	if spec.Lanes < 1 {
		errs.Addf("lanes", "the number of lanes (slices of the batch) is %d, but it must be at least 1", spec.Lanes)
	}
	for i, f := range p.Features {
		switch {
		case slices.ContainsFunc(f.Shape, func(d int) bool { return d < 1 }):
			errs.Addf("data", "the records have shape %s; every axis must be at least 1", shapes.String(f.Shape))
		case f.Name == "" || slices.ContainsFunc(p.Features[:i], func(o record.Feature) bool { return o.Name == f.Name }):
			errs.Addf("data", "the input name %q is empty or is used twice; give each input a name of its own", f.Name)
		case f.Variable && (len(f.Shape) == 0 || len(f.Shape) == 1 && f.Tokens == 0):
			errs.Addf("data", "input %s has a variable length, so it needs the shape (positions, features), or (positions) for tokens", f.Name)
		}
	}
	for i, t := range p.Targets {
		if f := p.LengthsOf(i); t.Along != "" && (f < 0 || len(t.Shape) == 0 || t.Shape[0] != p.Features[f].Shape[0]) {
			errs.Addf("data", "target %s has one value per position of the input %q, so that input must exist, have a variable length, and "+
				"have the same maximum length as the target", t.Name, t.Along)
		}
	}
}

// CheckInputs checks that the inputs in batch b have the sizes and the token ranges that the network needs. It checks
// only the given number of records, from the beginning of the batch.
func (p *Plan) CheckInputs(b *record.Batch, rows int) error {
	if n, _ := b.Columns(); n != len(p.Features) {
		return fmt.Errorf("nn: a batch has %d inputs; the network needs %d", len(b.Inputs), len(p.Features))
	}
	for i, f := range p.Features {
		c, n := b.Input(i), rows*shapes.Size(f.Shape)
		if f.Variable {
			if err := checkOffsets(c.Offsets, rows, f.Shape[0]); err != nil {
				return fmt.Errorf("nn: input %s: %w", f.Name, err)
			}
			n = c.Offsets[rows] * shapes.Size(f.Shape[1:])
		}
		if f.Tokens > 0 && len(c.I32) < n || f.Tokens == 0 && len(c.F32) < n {
			return fmt.Errorf("nn: the batch has %d rows, but its input holds too few values for that many records of shape %s", rows, shapes.String(f.Shape))
		}
		if token, ok := Outside(c.I32[:min(n, len(c.I32))], f.Tokens); ok && f.Tokens > 0 {
			return fmt.Errorf("nn: token %d is outside the vocabulary of %d tokens", token, f.Tokens)
		}
	}
	return nil
}

func checkOffsets(offsets []int, rows, maxLength int) error {
	if len(offsets) <= rows {
		return fmt.Errorf("there are %d row offsets, but %d rows need %d offsets", len(offsets), rows, rows+1)
	}
	if offsets[0] != 0 {
		return fmt.Errorf("the row offsets must begin at 0, but the first is %d", offsets[0])
	}
	for r := range rows {
		if n := offsets[r+1] - offsets[r]; n < 0 || n > maxLength {
			return fmt.Errorf("row %d has length %d; expected 0 to %d", r, n, maxLength)
		}
	}
	return nil
}

// Outside returns the first id that is not in [0, n).
func Outside(ids []int32, n int) (id int32, found bool) {
	for _, id := range ids {
		if id < 0 || int(id) >= n {
			return id, true
		}
	}
	return 0, false
}

// ChecksTargets reports whether some loss accepts only certain target values, which CheckTargets tests.
func (p *Plan) ChecksTargets() bool {
	return p.Recipe.Supervised && slices.ContainsFunc(p.Heads, func(h Head) bool {
		_, ok := h.Objective.(objective.Divergence)
		return ok
	})
}

// CheckTargets returns the row of the first record in b whose kl_divergence target is not a probability distribution,
// together with an error.
func (p *Plan) CheckTargets(b *record.Batch) (row int, err error) {
	for _, h := range p.Heads {
		l, ok := h.Objective.(objective.Divergence)
		if !ok || p.LengthsOf(h.Column) >= 0 || !p.ChecksTargets() {
			continue
		}
		y := b.Target(h.Column)
		for row := range b.Len() {
			values, sum := y.F32[row*l.Y:][:l.Y], 0.0
			for _, v := range values {
				sum += float64(v)
			}
			if low := slices.Min(values); (y.Mask == nil || y.Mask[row] != 0) && (low < 0 || math.Abs(sum-1) > distributionTolerance) {
				return row, fmt.Errorf("kl_divergence needs targets that are at least 0 and sum to 1, but these sum to %.4g and the smallest is %.4g; "+
					"divide them by their sum, and use %s", sum, low, remedy.Set("data.normalise_target", "none"))
			}
		}
	}
	return 0, nil
}

// distributionTolerance is how much the sum of a target's probabilities may differ from 1. It is large enough for files
// that store probabilities with two decimals.
const distributionTolerance = 0.05

// Single returns the first feature, and whether it is the only one and has a fixed size.
func Single(features []record.Feature) (record.Feature, bool) {
	return features[0], len(features) == 1 && !features[0].Variable
}
