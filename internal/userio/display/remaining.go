package display

import "time"

const (
	// rateWindow sets the period over which the rate of progress is averaged. That period is between one and two times
	// rateWindow. An average since the start would be misleading, because resumed work is much faster at first.
	rateWindow = 30 * time.Second
	// minRateTime is how long progress must be observed before the remaining time is estimated.
	minRateTime = 2 * time.Second
)

// remaining estimates the remaining time of an activity from its recent rate of progress.
type remaining struct {
	what string
	all  int64

	first, middle, last measurement
}

type measurement struct {
	at   time.Time
	done int64
}

func (r *remaining) update(now time.Time, what string, done, all int64) {
	m := measurement{now, done}
	if what != r.what || all != r.all || done < r.last.done {
		*r = remaining{what: what, all: all, first: m, middle: m}
	}
	if now.Sub(r.middle.at) >= rateWindow {
		r.first, r.middle = r.middle, m
	}
	r.last = m
}

// left returns the estimated remaining time, rounded down to whole seconds. It returns 0 if there is no estimate.
func (r *remaining) left() time.Duration {
	took, done := r.last.at.Sub(r.first.at), r.last.done-r.first.done
	if took < minRateTime || done == 0 || r.last.done >= r.all {
		return 0
	}
	const maxSeconds = 1000 * 3600
	return time.Duration(min(took.Seconds()*float64(r.all-r.last.done)/float64(done), maxSeconds)) * time.Second
}
