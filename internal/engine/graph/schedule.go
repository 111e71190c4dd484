package graph

import (
	"github.com/lockstep-ml/lockstep/internal/engine/schema"
	"github.com/lockstep-ml/lockstep/internal/numerics/detmath"
)

// schedule gives the learning rate of each update, as a factor of the optimizer's base rate.
type schedule interface {
	// Factor returns the factor for update t, 0 <= t < total.
	Factor(t, total int) float64
}

type scheduleKind struct {
	schema.Entry
	fit func(a schema.Args, stepsPerEpoch int) schedule
	// check, if not nil, reports fields that contradict each other.
	check func(a schema.Args, path string, errs *schema.Errors)
}

// scheduleEntry returns the catalogue entry of a schedule. It adds the warm-up fields, which all schedules have, to the
// given ones.
func scheduleEntry(name, summary string, fields ...schema.Field) schema.Entry {
	fields = append(fields, schema.Integer("warmup", 0, "number of updates over which the rate first rises linearly from 0").AtLeast(0),
		schema.Number("max_warmup", 1, "caps the warm-up at this fraction of all updates. The default of 1 sets no cap").Over(0).AtMost(1))
	return schema.Entry{Name: name, Class: schema.ClassSchedule, Summary: summary, Fields: fields}
}

// warmup is a schedule that raises the learning rate factor linearly to 1 over the first n updates. It follows another
// schedule over the remaining updates.
type warmup struct {
	n    int
	then schedule
}

func (w warmup) Factor(t, total int) float64 {
	if t < w.n {
		return float64(t+1) / float64(w.n)
	}
	return w.then.Factor(t-w.n, max(total-w.n, 1))
}

type scheduleFunc func(t, total int) float64

func (f scheduleFunc) Factor(t, total int) float64 { return f(t, total) }

func constantKind() scheduleKind {
	return scheduleKind{
		Entry: scheduleEntry("constant", "the learning rate stays the same"),
		fit: func(schema.Args, int) schedule {
			return scheduleFunc(func(int, int) float64 { return 1 })
		},
	}
}

func stepKind() scheduleKind {
	return scheduleKind{
		Entry: scheduleEntry("step", "the rate is multiplied by gamma at regular intervals",
			schema.Number("every", 1, "the number of epochs between drops of the learning rate").Over(0).Nameless(),
			schema.Number("gamma", 0.1, "the factor by which each drop multiplies the learning rate").Over(0).AtMost(1)),
		fit: func(a schema.Args, stepsPerEpoch int) schedule {
			every := max(int(a.Float("every")*float64(stepsPerEpoch)), 1)
			gamma := a.Float("gamma")
			return scheduleFunc(func(t, _ int) float64 { return detmath.Power(gamma, t/every) })
		},
	}
}

func exponentialKind() scheduleKind {
	return scheduleKind{
		Entry: scheduleEntry("exponential", "the rate is multiplied by gamma after every epoch",
			schema.Number("gamma", 0.9, "the factor by which the learning rate is multiplied after each epoch").Over(0).AtMost(1).Nameless()),
		fit: func(a schema.Args, stepsPerEpoch int) schedule {
			gamma := a.Float("gamma")
			return scheduleFunc(func(t, _ int) float64 { return detmath.Power(gamma, t/max(stepsPerEpoch, 1)) })
		},
	}
}

func linearKind() scheduleKind {
	return scheduleKind{
		Entry: scheduleEntry("linear", "the rate falls linearly until the last update",
			schema.Number("end", 0, "the final learning rate, as a fraction of `lr`").AtLeast(0).AtMost(1)),
		fit: func(a schema.Args, _ int) schedule {
			end := a.Float("end")
			return scheduleFunc(func(t, total int) float64 {
				return 1 - float64((1-end)*min(float64(t)/float64(max(total, 1)), 1))
			})
		},
	}
}

func cosineKind() scheduleKind {
	return scheduleKind{
		Entry: scheduleEntry("cosine", "cosine decay: the rate falls along half a cosine wave until the last update",
			schema.Number("end", 0, "the final learning rate, as a fraction of `lr`").AtLeast(0).AtMost(1),
			schema.Number("hold", 0, "holds the rate at its peak for this fraction of the updates after the warm-up, before the decay begins").AtLeast(0).Under(1)),
		fit: func(a schema.Args, _ int) schedule {
			end, hold := a.Float("end"), a.Float("hold")
			return scheduleFunc(func(t, total int) float64 {
				done := float64(t) / float64(max(total, 1))
				return between(1, end, min(max(done-hold, 0)/(1-hold), 1))
			})
		},
	}
}

func oneCycleKind() scheduleKind {
	return scheduleKind{
		Entry: scheduleEntry("one_cycle", "the one-cycle policy: the rate rises from `start` to the optimizer's `lr` along half a cosine wave, and then falls to `end`",
			schema.Number("peak", 0.3, "fraction of the updates after which the rate peaks").Over(0).Under(1),
			schema.Number("start", 0.04, "the learning rate of the first update, as a fraction of `lr`").AtLeast(0).AtMost(1),
			schema.Number("end", 4e-6, "the learning rate of the last update, as a fraction of `lr`").AtLeast(0).AtMost(1)),
		fit: func(a schema.Args, _ int) schedule {
			peak, start, end := a.Float("peak"), a.Float("start"), a.Float("end")
			return scheduleFunc(func(t, total int) float64 {
				top := float64(peak*float64(total)) - 1
				at := float64(t)
				if at <= top && top > 0 {
					return between(start, 1, at/top)
				}
				return between(1, end, min((at-top)/max(float64(total)-1-top, 1), 1))
			})
		},
	}
}

// between interpolates from a to b along half a cosine wave, as x goes from 0 to 1.
func between(a, b, x float64) float64 {
	return b + float64((a-b)*float64((1+detmath.CosPi(x))/2))
}

// Schedules lists the learning rate schedules.
func Schedules() []scheduleKind {
	return []scheduleKind{constantKind(), stepKind(), exponentialKind(), cosineKind(), linearKind(), oneCycleKind(), plateauKind(), tableKind()}
}
