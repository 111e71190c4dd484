package nn

// RateFactor returns the factor by which the schedule multiplies the learning rate in the given update, counted from 0.
// It does not include the reductions of the plateau schedule, because those depend on evaluations.
func (p *Plan) RateFactor(update int) float64 { return p.g.Sched.Factor(update, p.g.Spec.Total()) }
