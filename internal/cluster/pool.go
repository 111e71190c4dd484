package cluster

import (
	"cmp"
	"math"
	"net/netip"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/perf/cost"
	"github.com/lockstep-ml/lockstep/internal/perf/placement"
)

// pool tracks, during one call of Plan, which job has reserved which worker. A job reserves its members and the workers
// that it has invited.
type pool struct {
	alive    map[string]Worker
	ranked   []Worker        // all live workers, fastest first
	rank     map[string]int  // worker id -> the worker's index in ranked
	machines int             // the number of distinct machines on which the workers run
	owner    map[string]*Job // worker id -> the job that has reserved the worker
	// owned maps each job id to the workers that the job has reserved. They are given as indexes into the slice ranked,
	// in ascending order. The key "" lists the free workers.
	owned map[string][]int
	// holders maps each job's key to the set of workers that have a training state of the job. It is built lazily by
	// pool.holding.
	holders map[string]map[string]bool
	active  map[string]bool // the ids of the jobs whose workers count against their owner's quota
	busy    map[string]int  // user -> the number of workers that count against the user's quota

	commonLevel uint32 // the lowest feature level among the workers, or the highest possible one if there are none
}

// newPool returns a pool in which all workers are free. It takes ownership of the slice.
func newPool(workers []Worker) pool {
	p := pool{
		alive: make(map[string]Worker, len(workers)), rank: make(map[string]int, len(workers)), owner: make(map[string]*Job, len(workers)),
		owned: map[string][]int{}, active: map[string]bool{}, busy: map[string]int{}, commonLevel: math.MaxUint32,
	}
	p.ranked, p.machines = fastestFirst(workers)
	for i, w := range p.ranked {
		p.alive[w.ID], p.rank[w.ID] = w, i
		p.commonLevel = min(p.commonLevel, w.Level)
	}
	return p
}

// fastestFirst sorts workers by speed, and counts the machines on which they run. Workers of similar speed are sorted
// by machine, so that a small job stays on one machine, and then by id.
//
// Workers on the same machine disturb each other's speed measurements. All workers of a machine are therefore ranked by
// the highest speed that was measured on it, reduced by each worker's own CPU throttling.
func fastestFirst(workers []Worker) (sorted []Worker, machines int) {
	type host struct {
		first string
		speed float64
	}
	type entry struct {
		*Worker
		*host
		total float64
	}
	// Find the highest unthrottled speed on each machine.
	hosts, entries := map[string]*host{}, make([]entry, len(workers))
	for i, w := range workers {
		h := hosts[machine(w)]
		if h == nil {
			h = &host{first: w.ID}
			hosts[machine(w)] = h
		}
		h.first, h.speed = min(h.first, w.ID), max(h.speed, w.Speed/(1-w.Throttled))
		entries[i] = entry{Worker: &workers[i], host: h}
	}
	for i, e := range entries {
		e.Speed = cmp.Or(e.speed, cost.TypicalSpeed) * (1 - e.Throttled)
		entries[i].total = e.Speed * float64(max(e.Threads, 1))
	}
	// Give workers of similar speed the same sort key, so that the second sort groups them by machine.
	slices.SortFunc(entries, func(a, b entry) int { return cmp.Compare(b.total, a.total) })
	for i := 1; i < len(entries); i++ {
		if before := entries[i-1].total; entries[i].total >= placement.SimilarSpeed*before {
			entries[i].total = before
		}
	}
	slices.SortFunc(entries, func(a, b entry) int {
		return cmp.Or(cmp.Compare(b.total, a.total), strings.Compare(a.first, b.first), strings.Compare(a.ID, b.ID))
	})
	sorted = make([]Worker, len(entries))
	for i, e := range entries {
		sorted[i] = *e.Worker
	}
	return sorted, len(hosts)
}

// machine returns a name for the machine on which a worker runs, made from the worker's host address and its Origin.
// All loopback addresses yield the same name.
func machine(w Worker) string {
	name := w.Address
	if i := strings.LastIndexByte(name, ':'); i >= 0 {
		name = name[:i]
	}
	if w.Origin != "" {
		return name + " behind " + w.Origin
	}
	if name == "[::1]" {
		return "localhost"
	}
	if strings.HasPrefix(name, "127.") {
		if _, err := netip.ParseAddr(name); err == nil {
			return "localhost"
		}
	}
	return name
}

// enroll fills the pool from the jobs: it marks their members and invited workers as reserved, and all other workers as
// free.
func (p *pool) enroll(jobs []*Job) {
	for _, j := range jobs {
		for _, m := range j.Members {
			if j.Phase.Holds() {
				p.owner[m.Worker] = j
			}
		}
		for _, i := range j.Invited {
			if p.alive[i.Worker].Incarnation == i.Incarnation {
				p.owner[i.Worker] = j
			}
		}
	}
	for rank, w := range p.ranked {
		id := idOrNone(p.owner[w.ID])
		p.owned[id] = append(p.owned[id], rank)
	}
	for _, j := range jobs {
		if j.Phase == Running || len(j.Invited) > 0 {
			p.activate(j)
		}
	}
}

func idOrNone(j *Job) string {
	if j == nil {
		return ""
	}
	return j.ID
}

// activate makes j's workers count against its owner's quota. Workers that a job merely holds while it waits do not
// count.
func (p *pool) activate(j *Job) {
	if !p.active[j.ID] {
		p.active[j.ID] = true
		p.busy[j.Owner] += len(p.owned[j.ID])
	}
}

// deactivate stops counting the job's workers against its owner's quota.
func (p *pool) deactivate(j *Job) {
	if p.active[j.ID] {
		p.active[j.ID] = false
		p.busy[j.Owner] -= len(p.owned[j.ID])
	}
}

// reserve assigns worker w to job j, or frees the worker if j is nil.
func (p *pool) reserve(w Worker, j *Job) {
	old, rank := p.owner[w.ID], p.rank[w.ID]
	if old == j {
		return
	}
	from, to := idOrNone(old), idOrNone(j)
	i, _ := slices.BinarySearch(p.owned[from], rank)
	p.owned[from] = slices.Delete(p.owned[from], i, i+1)
	i, _ = slices.BinarySearch(p.owned[to], rank)
	p.owned[to], p.owner[w.ID] = slices.Insert(p.owned[to], i, rank), j
	if p.active[from] {
		p.busy[old.Owner]--
	}
	if p.active[to] {
		p.busy[j.Owner]++
	}
}

// workersOf returns the workers that a job has reserved, fastest first.
func (p *pool) workersOf(j *Job) []Worker {
	out := make([]Worker, len(p.owned[j.ID]))
	for i, rank := range p.owned[j.ID] {
		out[i] = p.ranked[rank]
	}
	return out
}

// ring returns the workers that train job j, in the order of their ranks in the all-reduce ring. All of them must be
// alive.
func (p *pool) ring(j *Job) (out []Worker) {
	for _, m := range j.Members {
		out = append(out, p.alive[m.Worker])
	}
	return out
}

// lookup converts the workers that package placement has chosen back to this package's Worker type.
func (p *pool) lookup(chosen []placement.Worker) (out []Worker) {
	for _, w := range chosen {
		out = append(out, p.alive[w.ID])
	}
	return out
}

// holding returns the ids of the workers that have any training state of j, however old.
func (p *pool) holding(j *Job) map[string]bool {
	if p.holders == nil {
		p.holders = map[string]map[string]bool{}
		for _, w := range p.ranked {
			for key := range w.Held {
				if p.holders[key] == nil {
					p.holders[key] = map[string]bool{}
				}
				p.holders[key][w.ID] = true
			}
		}
	}
	return p.holders[j.Key]
}

// byRank compares workers by speed, the fastest first.
func (p *pool) byRank(a, b Worker) int { return cmp.Compare(p.rank[a.ID], p.rank[b.ID]) }

// split returns the workers for which f is true, and the others.
func split(workers []Worker, f func(Worker) bool) (yes, no []Worker) {
	for _, w := range workers {
		if f(w) {
			yes = append(yes, w)
		} else {
			no = append(no, w)
		}
	}
	return yes, no
}

// names returns the workers' ids in alphabetical order, separated by commas.
func names(workers []Worker) string {
	ids := make([]string, len(workers))
	for i, w := range workers {
		ids[i] = w.ID
	}
	slices.Sort(ids)
	return strings.Join(ids, ", ")
}
