package cluster

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/lockstep-ml/lockstep/internal/perf/placement"
)

// Worker is a worker that the leader considers alive.
type Worker struct {
	ID, Address, Incarnation string
	// Origin is empty if the worker is reachable at its Address. Otherwise it is the IP address from which the worker
	// connects, which distinguishes workers that have the same private address.
	Origin string
	// Connected is false if the worker's stream to the leader broke a moment ago. The worker may still reconnect.
	Connected bool
	// Held maps each job's key to the position of the most advanced training state that the worker has for that job.
	Held map[string]Cursor
	// Joined maps each job's key to the number of the last generation (set of workers) of that job in which the worker
	// took part.
	Joined map[string]uint64
	// Pace is the throughput that the worker last reported. It is zero if it is unknown or outdated.
	Pace Pace
	// Network holds the communication measurements that the worker last reported. It is zero if they are unknown or
	// outdated.
	Network Network
	// Ready is the key of a job that the worker has been invited to join, once the worker has finished preparing for
	// it. ReadyAt is the time at which the preparation finished.
	Ready   string
	ReadyAt time.Time
	// Vacated is the key of a job that is being suspended, once the worker has saved the job's checkpoint and left the
	// job. VacatedGeneration is the value of Job.Generation at that time.
	Vacated           string
	VacatedGeneration uint64
	// Labels is the comma-separated list of the worker's labels.
	Labels string
	// Release is the worker's lockstep release, such as 0.8. Level is its feature level, which Job.MinLevel is
	// compared with.
	Release string
	Level   uint32
	// Memory is the number of bytes that the worker may use. Speed is the number of operations per second on each of
	// its Threads. Each of these fields is 0 if it is unknown.
	Memory  int64
	Speed   float64
	Threads int
	// AvailableMemory is the number of bytes that the worker uses or could allocate now, given what other programs use.
	// It is 0 if it is unknown.
	AvailableMemory int64
	// Throttled is the fraction of the time for which a CPU quota stops the worker's threads. Speed already accounts
	// for this.
	Throttled float64
	// Cores describes the worker's CPUs, and how long its threads wait for them.
	Cores placement.Cores
	// These fields are the speeds of the kernels GemmInt8, GemmInt8Mixed and GemmMixed of package tensor, relative to
	// Speed. Each is 0 if it is unknown.
	Int8Speedup, Int8MixedSpeedup, MixedSpeedup float64
}

// View holds the information that the leader has in addition to the replicated state, such as the time and the live
// workers.
type View struct {
	Now time.Time
	// Edition is the version of the numerics for jobs that have no MinLevel. All workers support it.
	Edition uint32
	// Settled is false just after an election, while the workers are still reconnecting to the new leader. Workers that
	// seem absent may then be alive, so Plan makes no decisions.
	Settled bool
	// Workers lists the live workers. All other workers count as lost.
	Workers []Worker
	// Draining lists the workers that are shutting down, and may still be handing over a job's training state.
	Draining []string
	// Stopped maps each worker id to the last of its processes (incarnations) that announced its shutdown. That
	// distinguishes an orderly stop from a crash.
	Stopped map[string]string
	// Silent lists the workers that were lost because their heartbeats stopped while their connection stayed open. That
	// points to a frozen machine or a broken link, whereas a process that dies closes its connection.
	Silent []string
	// Incompatible lists the workers that were rejected because of their protocol version.
	Incompatible []string
	// KeepFor is how long jobs are kept after they have ended. If it is 0, jobs that have succeeded are kept forever.
	KeepFor time.Duration
	// TimeSlice is how long a job may run before it yields to a waiting job with an equal claim. Zero means
	// DefaultTimeSlice.
	TimeSlice time.Duration
	// Clients holds, by job id, the jobs that are waiting for their client programs.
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

// Plan is the scheduler. It returns the operations that the leader should propose now. The same state and view always
// give the same decisions. Once they have been applied, and if nothing else has changed, Plan returns no more.
//
// Jobs are served by priority. Within a priority the users take turns, and older jobs come first (see turns.go). The
// rules are:
//
//  1. A running job keeps its workers while all of them are alive and eligible, and its ring is intact. Otherwise
//     it restarts on the remaining workers, plus free workers if it needs them.
//  2. A queued or waiting job starts when enough workers are free for workers.min and for its memory. It prefers
//     its previous members, then workers that hold its training state, then the fastest others. Last, it takes
//     workers reserved by a waiting job that is further down the queue or has waited for a long time.
//  3. Jobs of higher priority get all the workers that they can use, and users with jobs of the same priority
//     share the workers equally (see shares). To make that possible, running jobs give up workers or are suspended
//     (see makeRoom). Workers that are still free go to jobs without a share, or are invited to running jobs that
//     they make faster (see grow). Invited workers join when they are ready.
//  4. A running job's work is redistributed, its ring is reordered, or some of its workers are removed, if
//     measurements show that this makes it faster (see review).
//
// An intact ring is changed only after it has made progress (see mayChangeRing). A job that keeps killing its workers
// fails (see [Crashes]). A job that waits for its client yields its workers (see idle).
//
// A job that has a complete checkpoint starts only with a worker whose training state is at least as advanced, or from
// a durable copy of the checkpoint. If neither becomes available, the job goes back to an older checkpoint (see
// [Rewind]).
//
// Jobs and searches that have ended are archived or deleted (see retain). Their age is measured with the counter that
// [Pass] advances.
func Plan(s *State, v View) []Decision {
	if !v.Settled {
		return nil
	}
	p := newPlanner(s, v)
	p.decisions = retain(s, p.jobs, v.KeepFor)
	queue := p.order()
	p.share = p.shares(queue)
	// Sort the jobs into three groups: jobs that run with an intact ring, jobs that need workers and are entitled to
	// some, and all other jobs. Jobs that need special handling get their decision right away.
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
		// A worker has returned with a checkpoint that this job had given up. Return at once, before the rest of Plan
		// gives that worker to another job.
		case j.Phase == Running && p.reclaims(j):
			return []Decision{{j.ID, "a worker has returned with a newer checkpoint", &Reclaim{Job: j.ID}}}
		case j.Phase == Running && p.fault(j) == "":
			p.intact, p.intactIDs[j.ID] = append(p.intact, j), true
		case p.killsWorkers(j):
			return []Decision{p.failForCrashes(j)}
		case p.share[j.ID] > 0 || p.active[j.ID]:
			entitled = append(entitled, j)
		default:
			others = append(others, j)
		}
	}
	// Remove the workers that running jobs are no longer allowed to use, because the workers are drained, lack a label
	// or exceed a user's quota.
	p.waiting = slices.DeleteFunc(slices.Clone(p.occupants), func(j *Job) bool { return j.Phase != Waiting || p.saving[j.ID] })
	p.donors = slices.Clone(p.intact)
	for _, j := range p.intact {
		p.evict(j)
	}
	p.enforceQuotas(queue)
	// First bring every job up to its fair share. Then hand out the workers that are still free.
	p.placeAll(entitled)
	p.promise(entitled)
	p.growAll(true)
	p.placeAll(others)
	p.growAll(false)
	// Let invited workers join, and adjust the rings to their measured speeds.
	for _, j := range p.intact {
		if !p.saving[j.ID] && !p.waitsForClient(j) {
			p.join(j)
			p.review(j)
		}
	}
	// Invitations come last, because a worker must leave its old job before another job can invite it.
	for _, j := range queue {
		if !p.saving[j.ID] {
			p.invite(j)
		}
	}
	return p.decisions
}

// placeAll tries to start each of the given jobs, which are either not running or have a broken ring. It skips jobs
// that are being suspended.
func (p *planner) placeAll(jobs []*Job) {
	for _, j := range jobs {
		if !p.saving[j.ID] {
			p.place(j)
		}
	}
}

// promise counts, for each user, the workers that the user's jobs are entitled to but have not received yet, and stores
// the counts in p.promised. The user's other jobs must leave that part of the quota unused.
func (p *planner) promise(jobs []*Job) {
	for _, j := range jobs {
		if !p.active[j.ID] && p.share[j.ID] > 0 {
			p.promised[j.Owner] += p.need(j)
		}
	}
}

// growAll offers more workers to the running jobs. Within each priority it begins with the jobs of the users who have
// the fewest workers. If fair is set, each job grows up to its fair share. Otherwise it gets all free workers that make
// it faster.
func (p *planner) growAll(fair bool) {
	poorest := slices.Clone(p.intact)
	slices.SortStableFunc(poorest, func(a, b *Job) int { return cmp.Or(p.byPriority(a, b), cmp.Compare(p.busy[a.Owner], p.busy[b.Owner])) })
	for _, j := range poorest {
		if p.started[j.ID] != nil || p.saving[j.ID] || p.waitsForClient(j) {
			continue
		}
		p.grow(j, fair)
		if fair {
			p.makeRoomToGrow(j)
		}
	}
}

// planner is the working state of one call of Plan.
type planner struct {
	pool
	state       *State
	jobs        []*Job // the jobs that are not archived, oldest first
	now         time.Time
	slice       time.Duration // the length of a time slice; see View.TimeSlice
	edition     uint32
	draining    []string          // the workers that are shutting down
	silent      []string          // the workers that were lost because their heartbeats stopped
	stopped     map[string]string // worker id -> its last process that announced its shutdown
	refused     string            // a message suffix that lists the workers rejected for their protocol version
	faulty      []string          // workers that computed wrong results; they do not count as alive
	clusterLink float64           // the highest network bandwidth that any job has measured recently

	clients map[string]ClientWait // the jobs that are waiting for their clients, by id

	largest []int // the live workers as indexes into pool.ranked, sorted by memory, largest first
	// imaginary workers with a lower and an upper bound on how much of a job fits into any real worker's memory
	smallest, roomiest Worker
	needs              map[string]int       // job id -> the cached minimum number of workers; see need
	requires           map[string]Cursor    // job id -> the cached earliest position to continue from; see required
	suitableCounts     map[requirements]int // the cached number of workers that meet each set of requirements

	standings map[*Job]*standing // the queue position of each unfinished job
	share     map[string]int     // job id -> the job's fair share of the workers
	promised  map[string]int     // user -> the number of workers that the user's jobs are entitled to but still waiting for
	intact    []*Job             // the running jobs whose rings have no fault, in queue order
	intactIDs map[string]bool    // the ids of the jobs in intact, as a set
	donors    []*Job             // the healthy running jobs that might exceed their fair share, and so might have to give up workers

	occupants []*Job          // the running and waiting jobs that hold workers, in queue order
	waiting   []*Job          // the waiting jobs that hold workers, in queue order
	saving    map[string]bool // the ids of the jobs that are saving a checkpoint in order to be suspended
	claimed   map[string]*Job // worker id -> the job that will get the worker once it is free; see makeRoom

	started       map[string]*Start        // job id -> the Start that this call of Plan has decided on for the job
	placed        map[string]bool          // the ids of the workers that this call of Plan has assigned to a job in a Start
	giving        map[string]int           // job id -> the index of the decision in which the job gives up workers
	leaving       map[string]time.Duration // worker id -> how long the worker may take to finish a step of its old job
	decisions     []Decision
	useLastResort bool // If set, workers that a job normally avoids are usable too; see lastResort.
}

func newPlanner(s *State, v View) *planner {
	p := &planner{
		state: s, jobs: s.Recent(), now: v.Now, slice: cmp.Or(v.TimeSlice, DefaultTimeSlice), edition: v.Edition, draining: v.Draining, stopped: v.Stopped, refused: incompatibleNote(v.Incompatible),
		needs: map[string]int{}, requires: map[string]Cursor{}, intactIDs: map[string]bool{}, promised: map[string]int{},
		suitableCounts: map[requirements]int{}, standings: map[*Job]*standing{}, saving: map[string]bool{}, claimed: map[string]*Job{},
		started: map[string]*Start{}, placed: map[string]bool{}, giving: map[string]int{}, leaving: map[string]time.Duration{},
		clients: v.Clients, silent: v.Silent,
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

// fault returns the reason why the ring of the running job j must be restarted, such as a lost worker. It returns "" if
// the ring is intact.
func (p *planner) fault(j *Job) string {
	var lost []string
	for _, m := range j.Members {
		w, ok := p.alive[m.Worker]
		switch {
		case !ok && slices.Contains(p.draining, m.Worker):
			lost = append(lost, m.Worker+" stops")
		case !ok && slices.Contains(p.silent, m.Worker):
			lost = append(lost, m.Worker+" is lost because its heartbeats stopped")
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
