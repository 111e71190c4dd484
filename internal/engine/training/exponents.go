package training

import (
	"math"

	"github.com/lockstep-ml/lockstep/internal/engine/graph"
)

// The gradient of each lane is converted to integers while the backward pass computes it (see gradient.go). The
// conversion needs the parameter's exponent e, which says that the gradient stays below 2^e. The exponent must
// therefore be predicted before the gradient is known. If it is too low, the sums overflow. If it is too high, small
// gradients are rounded to zero.
//
//	before the first step   A probe computes the gradient of a few records of the batch, and the
//	                        exponent is set a safe margin above that gradient (Estimate).
//	after each update       The exponent rises at once if the largest gradient has grown, and falls
//	                        slowly if that gradient has shrunk (Follow).
//	after an overflow       The exponent rises, and the step is repeated (Overflowed).
//
// All three decisions read only the gradient maxima of the lanes, which every rank has after the all-reduce. All ranks
// thus choose the same exponents, whichever lanes they computed.
//
// A gradient that is quantized to 16, 8 or 4 bits should use only the low bits of its integers, so its exponent is kept
// higher. For such a gradient, Follow also reads the all-reduced sums, which are the same on all ranks too. See
// quantizer.
const (
	// LowestExponent is the fixed-point exponent for the gradient of a parameter that has not had a gradient yet.
	// Gradients below 2^-64 count as zero.
	LowestExponent = -64
	// highestExponent keeps the scale of a quantized gradient within the range of float32.
	highestExponent = 128
	// probed is a special exponent for a parameter whose gradient was zero in the current step's probe (a trial run on
	// a few records). It differs from LowestExponent, which would trigger another probe.
	probed = LowestExponent + 1

	// probeUpdates is the number of initial updates that may begin with a probe, a trial run on a few records that
	// estimates the scale of the gradients. One probe is not always enough: a layer that is initialized to zero, such
	// as a new head or the B matrix of LoRA, passes no gradient to the layers before it until it has been updated once.
	probeUpdates = 4
	// minProbeRecords is the smallest number of records that gives a useful estimate of the gradient's magnitude.
	minProbeRecords = 4
	// probeMargin is the number of extra bits of headroom, on top of FixedPoint.Margin, for an exponent that was
	// estimated from only a few records.
	probeMargin = 3
	// smallTensor is the size, in elements, up to which a parameter's whole gradient may cancel to zero by chance in a
	// trial run on a few records. That happens, for example, to the bias of a classifier with two balanced classes.
	smallTensor = 8

	// holdUpdates is the number of updates after which the fixed-point exponent of a gradient may fall by one.
	// Exponents fall slowly because a trained network has small gradients on most batches, but large ones on a few.
	holdUpdates = 16
	// maxSlack limits the precision that a too high gradient exponent can waste. If an exponent is more than this many
	// bits above what the last step needed, it falls by one in every update.
	maxSlack = 5

	// capacity is the largest magnitude that a sum of scaled gradients may have. It is slightly less than the range of
	// int32, to leave room for rounding errors.
	capacity = 1<<31 - 1<<20
)

// Exponent returns the smallest e for which x < 2^e, but at least LowestExponent. x must not be negative. For 0, the
// result is LowestExponent.
func Exponent(x float32) int {
	if x == 0 {
		return LowestExponent
	}
	_, e := math.Frexp(float64(x))
	return max(e, LowestExponent)
}

// Reset sets the fixed-point exponents of all gradients to LowestExponent, as they are before the first step.
func (g *Gradient) Reset() {
	g.Prefix.reset()
	for j := range g.Exponents {
		g.Exponents[j] = LowestExponent
	}
}

// NeedsProbe reports whether the next step must begin with a probe, which is a trial run on a few records that
// estimates the exponents. A probe is needed in the first few updates if some parameter has no exponent yet.
func (g *Gradient) NeedsProbe(o *Optimizer) bool {
	for _, j := range g.Plan.Order {
		if n := g.net(j); g.Exponents[j] == LowestExponent && g.Plan.Spec.Exact && o.Due(n) && o.updatesOf(n) < probeUpdates {
			// A loss that is a function of the whole batch may be undefined for a few records, so it gets no trial run.
			// Instead, its first step overflows, and is then repeated with suitable exponents.
			return !g.Plan.HasBatchLoss()
		}
	}
	return false
}

// ProbeRecords returns how many records a probe computes to estimate the gradient's magnitude, given the number of
// records in the lane that it takes them from. A probe uses an eighth of the records of a step, but at least
// minProbeRecords, and never more than the lane has.
func ProbeRecords(p *graph.Plan, records int) int {
	step := records
	if p.Local.Steps == 0 {
		step *= p.Spec.Lanes
	}
	return min(records, max((step+7)/8, minProbeRecords))
}

// Estimate chooses a fixed-point exponent for each parameter's gradient that has none yet. It uses the largest gradient
// values that a trial run on a few records has measured.
func (g *Gradient) Estimate(s *Stats) {
	// The sums of a shared prefix have overflowed if they had no exponent yet, and this gives them one.
	g.Prefix.overflowed()

	p := g.Plan
	for _, j := range p.Order {
		if g.Exponents[j] != LowestExponent {
			continue
		}
		largest, _ := s.largest(j)
		// This parameter's gradient may have cancelled to zero over the few records of the trial run. In that case, use
		// the largest gradient of the whole layer instead.
		if mayCancel(p, j) {
			for _, k := range p.Nodes[p.Params[j].Node].ParamIndices {
				other, _ := s.largest(k)
				largest = max(largest, other)
			}
		}
		g.Exponents[j] = probed
		// A gradient that is not finite is ignored here. The full step will report it.
		if largest > 0 && graph.Finite(largest) {
			g.Exponents[j] = int32(Exponent(largest) + p.FixedPoint().Margin(j) + probeMargin)
		}
	}
}

// mayCancel reports whether the gradient of parameter j may cancel to zero in a probe, although it is not zero in the
// lanes of a full step. This can happen to very small tensors by chance. It also happens to a scale or bias whose
// effect a later batch_norm removes: its gradient sums to zero over any whole batch, and the records of a probe form a
// whole batch.
func mayCancel(p *graph.Plan, j int) bool {
	prm := &p.Params[j]
	return prm.Size() <= smallTensor || len(prm.Shape) == 1 && p.SharedWords() > 0
}

// Overflowed reports whether the integer sums of any parameter may have overflowed, and raises the exponents of those
// parameters. The caller must then discard the sums and repeat the step. Every rank has the same statistics s, so all
// ranks reach the same decision.
func (g *Gradient) Overflowed(s *Stats) (repeat bool) {
	repeat = g.Prefix.overflowed()
	for _, j := range g.Plan.Order {
		if largest, _ := s.largest(j); g.Plan.Spec.Exact && !g.fits(j, s) {
			g.Exponents[j] = max(int32(Exponent(largest)+g.Plan.FixedPoint().Margin(j)), g.Exponents[j]+1)
			repeat = true
		}
	}
	return repeat
}

// fits reports whether the integer gradient sums of parameter j are certain not to have overflowed.
//
// With 32-bit sums only the total over all lanes (slices of the batch) must fit, so a lane with an unusual record can
// use the range that the other lanes leave free. A quantized gradient is clipped lane by lane, so every lane must stay
// below 2^e, where e is the parameter's fixed-point exponent.
func (g *Gradient) fits(j int, s *Stats) bool {
	p, e := g.Plan, int(g.Exponents[j])
	if g.Quantizer != nil {
		largest, _ := s.largest(j)
		return Exponent(largest) <= e
	}
	return math.Ldexp(s.bound(j)*float64(max(p.Params[j].Uses, 1)), p.FixedPoint().Shift(j)-e) <= capacity
}

// Follow predicts the fixed-point exponents of the gradients for the next step, from the largest gradient values of the
// update that the optimizer has just made.
func (g *Gradient) Follow(s *Stats, o *Optimizer) {
	g.Prefix.follow(o.updatesOf(0))

	p, probeAgain := g.Plan, startsTiny(g.Plan)
	for _, j := range p.Order {
		switch largest, _ := s.largest(j); {
		case !p.Spec.Exact:
		case largest == 0 && g.Exponents[j] == probed, probeAgain && o.updatesOf(g.net(j)) == 1:
			// Forget the gradient's exponent, so that the next step begins with a trial run that estimates it again.
			// Either the parameter has had no gradient yet, or the first update has changed the size of its gradient
			// greatly.
			g.Exponents[j] = LowestExponent
		case largest > 0:
			e, update := g.Exponents[j], o.updatesOf(g.net(j))
			g.Exponents[j] = nextExponent(e, Exponent(largest)+p.FixedPoint().Margin(j), mayFall(update))
			if g.Quantizer != nil {
				g.Exponents[j] = max(g.Exponents[j], min(e+g.Quantizer.correction(j, update), highestExponent))
			}
		}
	}
}

// startsTiny reports whether some trained parameter is initialized to a constant near zero, as the layer scales of
// ConvNeXt are. The first update makes such a parameter many times larger, and with it the gradients that flow through
// it. The second step therefore needs a probe too.
func startsTiny(p *graph.Plan) bool {
	for _, j := range p.Order {
		if init := p.Params[j].Init; init.Kind == "constant" && init.Value != 0 && math.Abs(init.Value) < 1e-3 {
			return true
		}
	}
	return false
}

// mayFall reports whether the exponents may fall by one after the given update. They may fall after every holdUpdates
// updates. They may also fall after updates 1, 2, 4 and 8, to remove the extra headroom of the first estimate quickly.
func mayFall(update int) bool {
	return update%holdUpdates == 0 || update < holdUpdates && update&(update-1) == 0
}

// nextExponent returns a gradient's exponent for the next step, given its current exponent e and the exponent that
// would have suited the last step (wanted). An exponent rises to the wanted value at once, but falls by at most one per
// step.
func nextExponent(e int32, wanted int, fall bool) int32 {
	if fall || int(e) > wanted+maxSlack {
		e--
	}
	return max(e, int32(wanted))
}
