package nn

// RateFactor returns the factor by which the schedule multiplies the learning rates of an update, counted from 0.
// It leaves out the drops of the schedule plateau, which depend on evaluations.
func (p *Plan) RateFactor(update int) float64 { return p.g.Sched.Factor(update, p.g.Spec.Total()) }
