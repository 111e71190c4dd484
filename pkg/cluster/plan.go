package cluster

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Timing of decisions.
const (
	// settleDelay is the wait after a ring breaks. It gives all members time to report
	// whom they blame, and the sessions of dead members time to break.
	settleDelay = 200 * time.Millisecond
	// backoffMin is the wait after the first failed generation. It doubles with
	// each one that makes no progress, up to backoffMax.
	backoffMin = 200 * time.Millisecond
	backoffMax = 10 * time.Second
	// growAfter is the minimum age of a generation before other workers join.
	growAfter = time.Second
	// suspension is how long a worker that its neighbours blame is kept out of a job. It
	// doubles with each time, up to maxSuspension, until the worker was in for as long as
	// forgive.
	suspension      = 30 * time.Second
	maxSuspension   = 32 * time.Minute
	suspensionReset = time.Hour
	// flapBackoff is how long a worker stays out of a job if its connection was lost a second
	// time. That doubles, too.
	flapBackoff = 5 * time.Second
	// soleAccuserAttempts is the number of failed attempts after which one accuser is enough. If the
	// worker was suspended lately, one attempt is enough.
	soleAccuserAttempts = 3
)

// Worker is a worker that the leader considers alive.
type Worker struct {
	ID, Address, Incarnation string
	// Connected is false if its stream broke a moment ago: it may still reconnect.
	Connected bool
	// Held maps the key of each job to the most advanced state of it that the worker has.
	Held map[string]Cursor
	// Joined maps the keys of jobs to the last generation that the worker was in.
	Joined map[string]uint64
	// Pace is the last one that the worker reported; zero if unknown or outdated.
	Pace Pace
	// Network is the last one that the worker reported; zero if unknown or outdated.
	Network Network
}

// View holds what the leader knows besides the state.
type View struct {
	Now time.Time
	// Edition is the edition of the coordinator's build and of all workers'.
	Edition uint32
	// Settled is false just after an election, while workers look for the new
	// leader: those that seem absent may be alive.
	Settled bool
	// Workers lists those that are alive; all others are lost.
	Workers []Worker
	// Draining lists the workers that stop, and may still hand over a state.
	Draining []string
	// KeepFor is how long jobs are kept after they have ended; 0 means until there are more than
	// MaxEnded.
	KeepFor time.Duration
}

// Decision is an operation that the leader should propose, and why.
type Decision struct {
	Job    string
	Reason string
	Op     Op
}

// String describes the decision in one line, for logs and tests.
func (d Decision) String() string {
	start, ok := d.Op.(*Start)
	if !ok {
		return fmt.Sprintf("%s %s: %s", d.Job, d.Op.kind(), d.Reason)
	}
	var b strings.Builder
	fmt.Fprintf(&b, "%s start generation %d", d.Job, start.Generation)
	for _, m := range start.Members {
		fmt.Fprintf(&b, " %s%v", m.Worker, m.Lanes)
	}
	return b.String() + ": " + d.Reason
}

// Plan decides what to do now. Jobs are served by priority, then age:
//
//  1. A running job keeps its members while all are alive and its ring is intact.
//     Otherwise its next generation consists of the remaining members and free workers.
//  2. A queued or waiting job starts when enough workers are free. It prefers its
//     old members, then workers that hold its state, then others, and last those
//     that a waiting job further down the queue has reserved. A job that cannot
//     start blocks only jobs of lower priority, and only while it waits for running jobs
//     to free workers (see prioritize).
//  3. Jobs of the same priority share the workers equally, and those of higher priority get
//     all but the minimum of others: running jobs give workers up for them (see shares).
//     Workers that are still free join running jobs that can use them.
//  4. The lanes of a running job move from slow workers to fast ones. A worker leaves the
//     job if the others are faster without it, because it computes slowly or its links are slow.
//  5. The members of a job are in the order in which slow links carry least.
//
// Jobs and searches that ended longer ago than View.KeepFor are deleted, by the time that leaders counted (see Pass).
//
// A job with a complete checkpoint starts only with a worker whose state is at
// least as advanced, or from a durable copy. If neither turns up, it goes back to an older one (see Rewind).
// The same state and view give the same decisions. Once they
// have been applied, and if nothing else changed, Plan returns none.
func Plan(s *State, v View) []Decision {
	if !v.Settled {
		return nil
	}
	p := newPlanner(s, v)
	queue := s.queue()
	p.share = p.shares(queue)
	var open []*Job
	for _, j := range queue {
		switch {
		case j.Phase.Ended():
			if s.searches[j.Search] == nil {
				p.expire(j.ID, j.EndedAfter, v.KeepFor)
			}
		case j.Phase == Running && p.reclaims(j): // before another job gets the worker
			return []Decision{{j.ID, "a worker has returned with a newer checkpoint", &Reclaim{Job: j.ID}}}
		case j.Phase == Running && p.fault(j) == "":
			p.intact = append(p.intact, j)
		default:
			open = append(open, j)
		}
	}
	p.cleanSearches(v.KeepFor)
	for i, j := range open {
		p.place(j, open[i+1:])
	}
	for _, fair := range []bool{true, false} {
		for _, j := range p.intact {
			if !p.started[j.ID] {
				p.grow(j, fair)
			}
		}
	}
	for _, j := range p.intact {
		if !p.started[j.ID] && !p.avoid(j) && !p.started[j.ID] {
			p.balance(j)
		}
	}
	return p.decisions
}

// expire deletes a job or a search that has ended if it is old enough.
func (p *planner) expire(id string, endedAfter, keep time.Duration) {
	if keep <= 0 || p.state.passed-endedAfter < keep {
		return
	}
	p.decisions = append(p.decisions, Decision{id, fmt.Sprintf("it ended more than %s ago", keep), &Delete{Job: id}})
}

// planner is the working state of one call of Plan.
type planner struct {
	state     *State
	now       time.Time
	edition   uint32
	alive     map[string]Worker
	draining  []string                     // see View
	faulty    []string                     // quarantined workers, which do not count as alive
	owner     map[string]string            // worker -> job that has reserved it
	owned     map[string]map[string]Worker // the reverse, of those that are alive; "" has the free ones
	share     map[string]int               // job -> the workers that it should have
	rations   map[string]int               // user -> the workers that shares may still give to their jobs
	intact    []*Job                       // running jobs without a fault, in the order of the queue
	started   map[string]bool              // jobs that get a new generation
	urgent    *Job                         // jobs of lower priority must not start before it; see prioritize
	decisions []Decision
	lenient   bool // suspended workers are usable
}

func newPlanner(s *State, v View) *planner {
	p := &planner{state: s, now: v.Now, edition: v.Edition, alive: map[string]Worker{}, owner: map[string]string{}, owned: map[string]map[string]Worker{}, started: map[string]bool{}}
	for _, j := range s.jobs {
		for _, m := range j.Members {
			if j.Phase.Holds() {
				p.owner[m.Worker] = j.ID
			}
		}
	}
	p.draining = v.Draining
	for _, w := range v.Workers {
		if s.Quarantined(w.ID, w.Incarnation) {
			p.faulty = append(p.faulty, w.ID)
			continue
		}
		p.alive[w.ID] = w
		p.reserve(w, p.owner[w.ID])
	}
	return p
}

// reserve gives a worker to a job, or frees it if job is empty.
func (p *planner) reserve(w Worker, job string) {
	delete(p.owned[p.owner[w.ID]], w.ID)
	delete(p.owner, w.ID)
	if p.owned[job] == nil {
		p.owned[job] = map[string]Worker{}
	}
	p.owned[job][w.ID] = w
	if job != "" {
		p.owner[w.ID] = job
	}
}

// since returns the time from t to now. The clocks of successive leaders may
// differ: a t in the future counts as long ago, so that no wait becomes too long.
func (p *planner) since(t time.Time) time.Duration {
	if p.now.Before(t) {
		return backoffMax
	}
	return p.now.Sub(t)
}

// fault returns why a running job needs a new generation, or "" if it does not.
func (p *planner) fault(j *Job) string {
	var lost []string
	for _, m := range j.Members {
		w, ok := p.alive[m.Worker]
		switch {
		case !ok:
			lost = append(lost, m.Worker+" is lost")
		case w.Incarnation != m.Incarnation:
			lost = append(lost, m.Worker+" restarted")
		case w.Joined[j.Key] > j.Generation:
			lost = append(lost, fmt.Sprintf("%s was already in generation %d: the coordinators' data is an old copy", m.Worker, w.Joined[j.Key]))
		case j.Excluded[m.Worker] == m.Incarnation:
			lost = append(lost, m.Worker+" had an error")
		case len(j.Blames) > 0 && !w.Connected:
			lost = append(lost, m.Worker+" is disconnected")
		}
	}
	if len(lost) == 0 && len(j.Blames) > 0 {
		return "the ring broke"
	}
	return strings.Join(lost, ", ")
}

// due reports whether enough time has passed to try another generation.
func (p *planner) due(j *Job) bool {
	if len(j.Blames) > 0 && p.since(j.BrokenAt) < settleDelay {
		return false
	}
	if j.Attempts == 0 || j.GenerationAt.IsZero() {
		return true
	}
	wait := min(backoffMin<<min(j.Attempts-1, 16), backoffMax)
	return p.since(j.GenerationAt) >= wait
}

// place decides on a job that has no intact generation.
func (p *planner) place(j *Job, behind []*Job) {
	fault := ""
	if j.Phase == Running {
		fault = p.fault(j)
	}
	if !p.due(j) {
		return
	}
	if w := p.handingOver(j); w != "" {
		p.hold(j, "", "waiting for "+w+", which stops, to hand over the state")
		return
	}
	all, out := p.candidates(j, behind), p.suspects(j)
	kept := slices.DeleteFunc(slices.Clone(all), func(w Worker) bool { return slices.Contains(out, w.ID) })
	offer := p.offer(j, kept, len(out))
	if len(offer) < j.MinWorkers {
		offer, out = p.offer(j, all, 0), nil // better with a suspect than not at all
	}
	chosen, reason := p.choose(j, offer, behind)
	if chosen == nil { // better with those that must stay out than not at all
		p.lenient = true
		if all := p.candidates(j, behind); len(all) > len(kept) {
			chosen, _ = p.choose(j, p.permitted(j, all), behind)
			out = slices.DeleteFunc(out, func(id string) bool { return slices.ContainsFunc(chosen, func(w Worker) bool { return w.ID == id }) })
		}
		p.lenient = false
	}
	if chosen == nil && p.unrecoverable(j) {
		p.giveUp(j)
		return
	}
	switch chosen, reason = p.prioritize(j, chosen, reason, behind); {
	case chosen != nil:
		p.start(j, chosen, out, cmp.Or(fault, reason))
	case len(offer) >= j.MinWorkers && p.rewinds(j):
		p.decisions = append(p.decisions, Decision{j.ID, "continues " + j.remaining(), &Rewind{Job: j.ID, Generation: j.Generation}})
	default:
		p.hold(j, fault, reason)
	}
}

// offer returns those of the available workers that j may have, and others that jobs lend it. As
// many as are out for a while need no replacement.
func (p *planner) offer(j *Job, available []Worker, out int) []Worker {
	from := slices.Clone(p.permitted(j, available))
	return append(from, p.preemptible(j, len(from)+out)...)
}

// hold records why a job cannot run now, unless the job's reason says so already.
func (p *planner) hold(j *Job, fault, reason string) {
	if fault != "" {
		reason += " (" + fault + ")"
	} else if before, _, _ := strings.Cut(j.Reason, " ("); before == reason && j.Phase != Running {
		return // recorded already, with the fault that led to it
	}
	p.decisions = append(p.decisions, Decision{j.ID, reason, &Hold{Job: j.ID, Generation: j.Generation, Reason: reason}})
}

// start decides on the next generation.
func (p *planner) start(j *Job, chosen []Worker, suspend []string, reason string) {
	p.started[j.ID] = true
	p.take(j, chosen)
	for _, w := range p.owned[j.ID] {
		p.reserve(w, "") // members left out become free
	}
	chosen = ringOrder(chosen)
	lanes := shard.AssignLanes(j.Lanes, len(chosen), throughputs(j, chosen))
	last := j.Generation
	for _, w := range chosen {
		last = max(last, w.Joined[j.Key])
	}
	op := &Start{Job: j.ID, Generation: last + 1, Edition: p.edition, Reason: reason, Suspend: suspend, Restore: p.restores(j, chosen)}
	if op.Restore {
		op.Reason += "; fetches the copy of the checkpoint at " + j.Floor().Cursor.String()
	}
	if len(suspend) > 0 {
		pause := suspension
		for _, w := range suspend {
			pause = max(pause, p.pause(j, w))
		}
		op.SuspendUntil = p.now.Add(pause)
		op.Reason += fmt.Sprintf(", without %s for %s: its neighbours could not exchange data with it", strings.Join(suspend, ", "), pause)
	}
	for _, m := range j.Members {
		if _, ok := p.alive[m.Worker]; !ok {
			op.Lost = append(op.Lost, m.Worker)
		}
	}
	for i, w := range chosen {
		p.reserve(w, j.ID)
		op.Members = append(op.Members, Member{Worker: w.ID, Incarnation: w.Incarnation, Address: w.Address, Lanes: lanes[i]})
	}
	p.decisions = append(p.decisions, Decision{j.ID, op.Reason, op})
}

// grow adds workers to a running job: up to its share if fair is set, which other jobs may have to
// give up, and otherwise all that are free.
func (p *planner) grow(j *Job, fair bool) {
	room := j.maxMembers() - len(j.Members)
	if fair {
		room = min(room, p.share[j.ID]-len(j.Members))
	}
	if room <= 0 || p.since(j.GenerationAt) < growAfter || !p.due(j) {
		return
	}
	from := p.permitted(j, p.candidates(j, nil))
	if fair {
		from = append(from, p.preemptible(j, len(from))...)
	}
	var chosen, joining []Worker
	for _, w := range from {
		if j.Member(w.ID) != nil {
			chosen = append(chosen, w)
		} else if len(joining) < room && (fair || !p.wanted(w, j)) {
			joining = append(joining, w)
		}
	}
	joining = slices.DeleteFunc(joining, func(w Worker) bool {
		return !slices.ContainsFunc(p.withoutStragglers(j, append(slices.Clone(chosen), w)), func(q Worker) bool { return q.ID == w.ID })
	})
	if len(joining) == 0 || len(chosen) < len(j.Members) {
		return // nobody joins, or a member's stream broke a moment ago
	}
	names := make([]string, len(joining))
	for i, w := range joining {
		names[i] = w.ID
	}
	p.start(j, append(chosen, joining...), nil, strings.Join(names, ", ")+" joined")
}
