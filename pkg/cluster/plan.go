package cluster

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

// Worker is a worker that the leader considers alive.
type Worker struct {
	ID, Address, Incarnation string
	// Origin is empty if the worker is reachable at its Address. Otherwise it is the IP address from which the worker
	// connects, which tells equal private addresses apart.
	Origin string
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
	// Ready is the key of the job whose invitation it has answered, at ReadyAt.
	Ready   string
	ReadyAt time.Time
	// Vacated is the key of the suspended job that it has saved and left, in VacatedGeneration.
	Vacated           string
	VacatedGeneration uint64
	// Labels lists its labels, separated by commas.
	Labels string
	// Release is the release of its program, such as 0.8, and Edition the newest edition that it computes.
	Release string
	Edition uint32
	// Memory is the bytes that it may use, and Speed the operations per second of each of its Threads.
	// Each is 0 if unknown.
	Memory  int64
	Speed   float64
	Threads int
	// AvailableMemory is the bytes that it uses or could get now, beside other programs; 0 if unknown.
	AvailableMemory int64
	// Throttled is the fraction of the time in which a CPU quota stops its threads. Speed includes that.
	Throttled float64
	// The speeds of tensor's GemmInt8, GemmInt8Mixed and GemmMixed, divided by Speed; 0 if unknown.
	Int8Speedup, Int8MixedSpeedup, MixedSpeedup float64
}

// View holds what the leader knows besides the state.
type View struct {
	Now time.Time
	// Edition is the edition of jobs without a MinEdition. All workers compute it.
	Edition uint32
	// Settled is false just after an election, while workers look for the new
	// leader: those that seem absent may be alive.
	Settled bool
	// Workers lists those that are alive; all others are lost.
	Workers []Worker
	// Draining lists the workers that stop, and may still hand over a state.
	Draining []string
	// Stopped maps workers to their last incarnation that announced its stop.
	Stopped map[string]string
	// Incompatible lists the workers that were refused for their protocol.
	Incompatible []string
	// KeepFor is how long jobs are kept after they have ended; 0 keeps those that have succeeded for ever.
	KeepFor time.Duration
	// TimeSlice is the length of a turn; 0 means DefaultTimeSlice.
	TimeSlice time.Duration
	// Clients has the jobs that wait for their clients, by id.
	Clients map[string]ClientWait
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

// Plan decides what to do now. Jobs are served by priority, then users take turns, then age counts (see order):
//
//  1. A running job keeps its members while all are alive and welcome, and its ring is intact. Otherwise its
//     next generation consists of the remaining members, and of free workers if it needs them.
//  2. A queued or waiting job starts when enough workers are free for workers.min and its memory.
//     It prefers its old members, then workers that hold its state, then the fastest others, and
//     last those that a waiting job further down the queue, or one that has waited long, has reserved.
//  3. Users with jobs of the same priority share the workers equally, and jobs of higher priority get all that they
//     can use (see shares). Running jobs give workers up for them, or are suspended (see makeRoom).
//     Workers that are still free go to jobs without a share, or are invited to running jobs that they
//     make faster (see grow), and join when they are ready.
//  4. A running job gets other lanes, another order or fewer members if its measurements say that this pays (see review).
//
// An intact generation changes only after it has made progress (see rested). A job that kills its workers fails (see Crashes).
// A job that waits for its client yields its workers (see idle).
//
// Jobs and searches that have ended are archived or deleted (see retain), by the time that leaders counted (see Pass).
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
	p.decisions = retain(s, p.jobs, v.KeepFor)
	queue := p.order()
	p.share = p.shares(queue)
	var entitled, others []*Job
	for _, j := range queue {
		if j.Phase.Holds() && len(p.owned[j.ID]) > 0 {
			p.occupants = append(p.occupants, j)
		}
		switch {
		case j.Turn.Saving:
			p.saving[j.ID] = true
			p.vacate(j)
		case p.shedsWorkers(j):
			p.holdForClient(j)
		case j.Phase == Running && p.reclaims(j): // before another job gets the worker
			return []Decision{{j.ID, "a worker has returned with a newer checkpoint", &Reclaim{Job: j.ID}}}
		case j.Phase == Running && p.fault(j) == "":
			p.intact, p.sound[j.ID] = append(p.intact, j), true
		case p.killsWorkers(j):
			return []Decision{p.failForCrashes(j)}
		case p.share[j.ID] > 0 || p.active[j.ID]:
			entitled = append(entitled, j)
		default:
			others = append(others, j)
		}
	}
	p.waiting = slices.DeleteFunc(slices.Clone(p.occupants), func(j *Job) bool { return j.Phase != Waiting || p.saving[j.ID] })
	p.donors = slices.Clone(p.intact)
	for _, j := range p.intact {
		p.evict(j)
	}
	p.enforceQuotas(queue)
	p.placeAll(entitled)
	p.promise(entitled)
	p.growAll(true)
	p.placeAll(others)
	p.growAll(false)
	for _, j := range p.intact {
		if !p.saving[j.ID] && !p.waitsForClient(j) {
			p.join(j)
			p.review(j)
		}
	}
	for _, j := range queue {
		if !p.saving[j.ID] {
			p.invite(j)
		}
	}
	return p.decisions
}

// placeAll decides on jobs that have no intact generation.
func (p *planner) placeAll(jobs []*Job) {
	for _, j := range jobs {
		if !p.saving[j.ID] {
			p.place(j)
		}
	}
}

// promise counts the workers that jobs with a share still wait for.
func (p *planner) promise(jobs []*Job) {
	for _, j := range jobs {
		if !p.active[j.ID] && p.share[j.ID] > 0 {
			p.promised[j.Owner] += p.need(j)
		}
	}
}

// growAll offers workers to the running jobs, first to those of the users who have the fewest; see grow.
func (p *planner) growAll(fair bool) {
	poorest := slices.Clone(p.intact)
	slices.SortStableFunc(poorest, func(a, b *Job) int { return cmp.Or(p.byPriority(a, b), cmp.Compare(p.busy[a.Owner], p.busy[b.Owner])) })
	for _, j := range poorest {
		if p.started[j.ID] != nil || p.saving[j.ID] || p.waitsForClient(j) {
			continue
		}
		if p.grow(j, fair); fair {
			p.makeRoomToGrow(j)
		}
	}
}

// planner is the working state of one call of Plan.
type planner struct {
	pool
	state       *State
	jobs        []*Job // those that are not archived, oldest first
	now         time.Time
	slice       time.Duration // see View.TimeSlice
	edition     uint32
	draining    []string          // see View
	stopped     map[string]string // see View
	refused     string            // see incompatibleNote
	faulty      []string          // quarantined workers, which do not count as alive
	clusterLink float64           // see highestLink

	clients map[string]ClientWait // see View

	largest         []int                // the ranks of the workers, by memory
	smallest, ample Worker               // can hold no more, and no fewer, lanes than any worker
	needs           map[string]int       // caches need
	requires        map[string]Cursor    // caches required
	welcomed        map[requirements]int // caches suitable

	standings map[*Job]*standing // of the jobs that have not ended
	share     map[string]int     // job -> the workers that it should have
	promised  map[string]int     // user -> the workers that their jobs with a share wait for
	intact    []*Job             // running jobs without a fault, in the order of the queue
	sound     map[string]bool    // the same as a set
	donors    []*Job             // those of them that may have more than their share

	occupants []*Job          // running and waiting jobs with workers, in the order of the queue
	waiting   []*Job          // those of them that wait
	saving    map[string]bool // those that are being suspended
	claimed   map[string]*Job // worker -> the job that waits for it; see makeRoom

	started   map[string]*Start        // job -> its new generation
	placed    map[string]bool          // the members of those generations
	giving    map[string]int           // job -> the index of the decision by which it gives workers up
	leaving   map[string]time.Duration // worker -> how long it may take to finish a step of the job that it leaves
	decisions []Decision
	lenient   bool // workers of last resort are usable
}

func newPlanner(s *State, v View) *planner {
	p := &planner{
		state: s, jobs: s.Recent(), now: v.Now, slice: cmp.Or(v.TimeSlice, DefaultTimeSlice), edition: v.Edition, draining: v.Draining, stopped: v.Stopped, refused: incompatibleNote(v.Incompatible),
		needs: map[string]int{}, requires: map[string]Cursor{}, sound: map[string]bool{}, promised: map[string]int{},
		welcomed: map[requirements]int{}, standings: map[*Job]*standing{}, saving: map[string]bool{}, claimed: map[string]*Job{},
		started: map[string]*Start{}, placed: map[string]bool{}, giving: map[string]int{}, leaving: map[string]time.Duration{},
		clients: v.Clients,
	}
	workers := make([]Worker, 0, len(v.Workers))
	for _, w := range v.Workers {
		if s.Quarantined(w.ID, w.Incarnation) {
			p.faulty = append(p.faulty, w.ID)
		} else {
			workers = append(workers, w)
		}
	}
	p.pool, p.clusterLink = newPool(workers), highestLink(p.jobs, v.Now)
	p.enroll(p.jobs)
	p.measureMemory()
	return p
}

// fault returns why a running job needs a new generation, or "" if it does not.
func (p *planner) fault(j *Job) string {
	var lost []string
	for _, m := range j.Members {
		w, ok := p.alive[m.Worker]
		switch {
		case !ok && slices.Contains(p.draining, m.Worker):
			lost = append(lost, m.Worker+" stops")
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
