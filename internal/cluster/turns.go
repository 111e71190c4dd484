package cluster

import (
	"cmp"
	"math"
	"slices"
	"time"
)

// This file determines the order in which jobs get workers.
//
// The jobs of one user with one priority form a queue, oldest first. The exception is a job that continues another job,
// and inherits its place (see follows.go). Higher priorities come first. Within a priority, jobs are ordered by how
// many workers their owner's earlier jobs need, so every user's first job precedes anybody's second.
//
// Jobs that are still tied take turns, each of which lasts one time slice:
//
//	first   jobs in their turn and waiting jobs, ordered by when they began to wait
//	then    jobs that still run although their turn is over, the longest running last
//	last    jobs that were suspended less than a time slice ago
//
// To prevent starvation, a queue that has waited for overdueSlices time slices is overdue. It gets one turn ahead of
// all others, whatever its priority. A user gets only one such turn in that period, however many queues the user has.

const (
	// DefaultTimeSlice is how long a job may run before it yields to a waiting job with an equal claim, unless
	// View.TimeSlice is set.
	DefaultTimeSlice = 15 * time.Minute
	overdueSlices    = 24
	// startupFactor keeps the overhead of time slicing low: a job's turn lasts at least this many times as long as the
	// job took to start.
	startupFactor = 20
)

// Turn records a job's time slice, which lasts from when the job gets workers until it is suspended.
type Turn struct {
	// Due is the time at which the job began to wait for its current time slice. Overdue means that the job had waited
	// so long that it got this time slice regardless of its priority.
	Due     time.Time `json:"due,omitzero"`
	Overdue bool      `json:"overdue,omitempty"`
	// Began is the time at which the time slice began. Trains is the time at which the job first made new progress
	// during the time slice. Both are zero between time slices.
	Began  time.Time `json:"began,omitzero"`
	Trains time.Time `json:"trains,omitzero"`
	// Ended is when the job was last suspended.
	Ended time.Time `json:"ended,omitzero"`
	// Favoured is the time at which the job last skipped the queue because it had waited too long. The field is kept
	// after the job has ended.
	Favoured time.Time `json:"favoured,omitzero"`
	// Stalled is the time at which the job had to stop within its current time slice because it lacked workers.
	Stalled time.Time `json:"stalled,omitzero"`
	// Saving means that the job is being suspended, and its workers have not finished saving the checkpoint.
	Saving bool `json:"saving,omitempty"`
}

// standing holds a job's position in the scheduling order, and the values that determine that position.
type standing struct {
	place    int  // the job's index in the order of all unfinished jobs
	priority int  // the job's priority, capped at its owner's limit
	feasible bool // whether the job could run if there were no other jobs
	overdue  bool
	ahead    int // the number of workers that the owner's earlier jobs need
	group    int // breaks ties between jobs by the state of their time slices: inLine, overtime or resting
	due      time.Time
}

// These constants order jobs that are otherwise tied. inLine jobs are waiting or within their time slice, overtime jobs
// are running beyond their time slice, and resting jobs were suspended recently.
const (
	inLine = iota
	overtime
	resting
)

// inTurn reports whether j has begun a time slice that is not over yet.
func (p *planner) inTurn(j *Job) bool {
	t := j.Turn
	switch {
	case t.Began.IsZero() || !j.Phase.Holds() || p.idle(j):
		return false
	// The job is still starting up. That may take any amount of time, unless the start keeps failing.
	case t.Trains.IsZero():
		return since(p.now, t.Began) < p.slice || j.Phase == Running && j.Attempts <= soleAccuserAttempts
	}
	return since(p.now, t.Trains) < max(p.slice, min(startupFactor*min(t.Trains.Sub(t.Began), MaxPass), overdueSlices*p.slice))
}

// order returns the unfinished jobs in the order in which they get workers, and fills in p.standings.
func (p *planner) order() []*Job {
	open := p.waitingTimes()
	p.rationOverdue(open)
	slices.SortStableFunc(open, p.byPriority)
	needed := map[string]int{}
	for _, j := range open {
		s := p.standings[j]
		s.ahead = needed[j.Owner]
		if s.feasible {
			needed[j.Owner] += p.need(j)
		}
	}
	slices.SortStableFunc(open, func(x, y *Job) int {
		a, b := p.standings[x], p.standings[y]
		switch {
		case a.overdue || b.overdue:
			return cmp.Or(falseFirst(b.overdue, a.overdue), a.due.Compare(b.due))
		case a.priority != b.priority || a.ahead != b.ahead || a.group != b.group:
			return cmp.Or(b.priority-a.priority, a.ahead-b.ahead, a.group-b.group)
		case a.group == overtime:
			return y.Turn.Began.Compare(x.Turn.Began)
		}
		return a.due.Compare(b.due)
	})
	for i, j := range open {
		p.standings[j].place = i
	}
	return open
}

func (p *planner) byPriority(a, b *Job) int {
	return cmp.Compare(p.standings[b].priority, p.standings[a].priority)
}

// waitingTimes returns the unfinished jobs, oldest first, and records in p.standings since when each job has been
// waiting. Time during which the same user's earlier jobs of the same priority were running does not count as waiting.
func (p *planner) waitingTimes() (open []*Job) {
	type queue struct {
		owner    string
		priority int
	}
	served, waits := map[queue]time.Time{}, map[queue]bool{}
	oldest := p.now
	for _, j := range p.jobs {
		if !j.Phase.Ended() && j.queuedAt().Before(oldest) {
			oldest = j.queuedAt()
		}
	}
	for _, j := range inQueueOrder(p.jobs) {
		// Skip jobs that ended before any unfinished job was queued. These are most jobs, and they cannot affect a
		// waiting time.
		if j.Phase.Ended() && j.EndedAt.Before(oldest) {
			continue
		}
		q := queue{j.Owner, min(j.Priority, p.state.maxPriority(j.Owner))}
		// Track when any job with this owner and priority last had workers.
		last := latest(j.Turn.Ended, j.Turn.Began)
		switch {
		case j.Phase == Running:
			last = p.now
		case j.Phase.Ended() && j.Generation > 0:
			last = j.EndedAt
		}
		served[q] = latest(served[q], p.clampToPast(last))
		if j.Phase.Ended() {
			continue
		}
		s := &standing{priority: q.priority, feasible: p.feasible(j), due: latest(served[q], p.clampToPast(j.queuedAt()))}
		switch {
		case p.inTurn(j):
			s.due, s.overdue = j.Turn.Due, j.Turn.Overdue
		case p.continuesTurn(j):
			s.due = time.Time{}
		case j.Phase == Running:
			s.group = overtime
		case since(p.now, j.Turn.Ended) < p.slice:
			s.group = resting
		default:
			s.overdue = s.feasible && !waits[q] && since(p.now, s.due)/overdueSlices >= p.slice
		}
		waits[q] = waits[q] || s.feasible
		p.standings[j], open = s, append(open, j)
	}
	return open
}

// rationOverdue limits how often a user's jobs can skip the queue for having waited too long. Of each user's jobs, only
// the one that has waited longest keeps its overdue mark. If one of the user's jobs has recently skipped the queue,
// none keeps the mark.
func (p *planner) rationOverdue(open []*Job) {
	favoured := map[string]bool{}
	for _, j := range p.jobs {
		if at := p.clampToPast(j.Turn.Favoured); !at.IsZero() && since(p.now, at)/overdueSlices < p.slice {
			favoured[j.Owner] = true
		}
	}
	waiting := slices.DeleteFunc(slices.Clone(open), func(j *Job) bool { return !p.standings[j].overdue || p.inTurn(j) })
	slices.SortStableFunc(waiting, func(a, b *Job) int { return p.standings[a].due.Compare(p.standings[b].due) })
	for _, j := range waiting {
		p.standings[j].overdue, favoured[j.Owner] = !favoured[j.Owner], true
	}
}

// begin starts a new time slice at the given time. The second argument supplies Due, the time at which the job began to
// wait for this slice, and Overdue, which means that it got the slice for having waited too long.
func (t *Turn) begin(at time.Time, next Turn) {
	*t = Turn{Due: next.Due, Overdue: next.Overdue, Began: at, Ended: t.Ended, Favoured: t.Favoured}
	if next.Overdue {
		t.Favoured = at
	}
}

// clampToPast returns t if it is not in the future. A future time comes from another leader's clock. clampToPast
// replaces it with the current time if it is only a little ahead, and with the zero time otherwise.
func (p *planner) clampToPast(t time.Time) time.Time {
	switch ahead := t.Sub(p.now); {
	case ahead <= 0:
		return t
	case ahead < overdueSlices*p.slice:
		return p.now
	}
	return time.Time{}
}

func latest(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// feasible reports whether j could run if there were no other jobs.
func (p *planner) feasible(j *Job) bool {
	if p.idle(j) || p.need(j) > min(p.suitable(j), p.quota(j.Owner)) {
		return false
	}
	may := func(w Worker) bool { return p.eligible(j, w) && !barred(j, w) }
	if len(j.Excluded) > 0 {
		if workers, _ := split(p.ranked, may); j.fit(nil, workers, 0) == nil {
			return false
		}
	}
	if p.active[j.ID] || p.mayStartWithoutState(j) {
		return true
	}
	for id := range p.holding(j) {
		if w := p.alive[id]; p.holds(j, w) && may(w) {
			return true
		}
	}
	return p.rewinds(j)
}

// newTurn returns the time slice that begins if j starts now, or nil if the job's current time slice continues.
func (p *planner) newTurn(j *Job) *Turn {
	s := p.standings[j]
	if s == nil || j.Phase == Running || p.inTurn(j) {
		return nil
	}
	return &Turn{Due: s.due.UTC().Round(0), Overdue: s.overdue}
}

// maxPriority returns the highest priority that the jobs of a user may have.
func (s *State) maxPriority(user string) int {
	if limit := s.limitOf(user).Priority; limit != nil {
		return *limit
	}
	return math.MaxInt32
}
