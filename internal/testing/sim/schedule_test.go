package sim

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"
)

// schedule is a list of faults, in the order of their beginning.
type schedule struct {
	seed     uint64
	workers  int      // 3 to 5
	nat      []string // the workers that accept no connections
	local    bool
	replaced string         // the coordinator that is lost with its disk, if any
	jobs     [jobs][]string // settings of each job, which do not change its result
	faults   []fault
}

// fault is one thing that goes wrong, and when.
type fault struct {
	at, lasts time.Duration // since the beginning of the simulation
	kind      *kind
	who, whom string // whom only for faults between two machines
}

// kind is a kind of faults.
type kind struct {
	name    string
	on      string // the first letters of the ids of machines that may have it
	pair    bool   // it concerns two machines
	repeats int    // the most steps of a job that it may cause to be computed again
	begin   func(c *cluster, f fault)
	end     func(c *cluster, f fault)
}

// What a fault may cost a job, in steps.
const (
	oneStep         = 1                            // a member that has the state is left
	sinceCheckpoint = 4 + oneStep                  // the checkpoint interval
	sinceStored     = 2*4 + oneStep                // the last checkpoint may not have left its worker
	allSteps        = epochs * (records/batch + 1) // there may be no intact checkpoint
)

// repeats returns the most steps that a job may compute again. That is none without faults, although the jobs
// take workers from each other.
func (s *schedule) repeats() (steps int) {
	for _, f := range s.faults {
		repeats := f.kind.repeats
		if f.who == s.replaced && len(s.nat) > 1 { // it may relay
			repeats = max(repeats, oneStep)
		}
		if steps += repeats; s.local && repeats > 0 {
			steps++ // what is in progress is a round of two steps
		}
	}
	return steps
}

// Faults begin within the first calm seconds, and last at most longest, except for a hung disk.
const (
	eventful = 12 * time.Second
	longest  = 8 * time.Second
)

// String returns one line per fault.
func (s *schedule) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "3 coordinators, %d workers, behind NAT: %v, jobs with %v, local steps: %t", s.workers, s.nat, s.jobs, s.local)
	for _, f := range s.faults {
		fmt.Fprintf(&b, "\n%7.3fs  %s %s", f.at.Seconds(), f.kind.name, f.who)
		if f.kind.pair {
			fmt.Fprintf(&b, " %s", f.whom)
		}
		fmt.Fprintf(&b, ", for %.3fs", f.lasts.Seconds())
	}
	return b.String()
}

// newSchedule returns the schedule of a seed.
func newSchedule(seed uint64) *schedule {
	r := rand.New(rand.NewPCG(seed, 1))
	s := &schedule{seed: seed, workers: 3 + r.IntN(3), local: r.IntN(4) == 0}
	for i := range s.jobs {
		s.jobs[i] = [][]string{nil, {"workers.min=2"}, {"workers.max=2"}, {"checkpoint.every=1"}, {"priority=1"}}[r.IntN(5)]
	}
	machines := []string{"c1", "c2", "c3"}
	for i := range s.workers {
		machines = append(machines, fmt.Sprintf("w%d", i+1))
	}
	all := kindsOfFaults()
	for range 1 + r.IntN(10) {
		f := fault{kind: all[r.IntN(len(all))], at: time.Duration(r.Int64N(int64(eventful))), lasts: time.Duration(r.Int64N(int64(longest)))}
		if r.IntN(2) == 0 {
			f.lasts /= 16 // many faults are over soon
		}
		able := slices.DeleteFunc(slices.Clone(machines), func(id string) bool { return !strings.Contains(f.kind.on, id[:1]) })
		f.who = able[r.IntN(len(able))]
		for f.whom = f.who; f.whom == f.who; {
			f.whom = machines[r.IntN(len(machines))]
		}
		s.faults = append(s.faults, f)
	}
	if r.IntN(4) == 0 {
		s.faults = append(s.faults, fault{kind: replacement(), at: time.Duration(r.Int64N(int64(eventful))), who: machines[r.IntN(3)]})
		s.replaced = s.faults[len(s.faults)-1].who
	}
	if r.IntN(5) == 0 {
		s.faults = append(s.faults, fault{kind: wrongArithmetic(), at: time.Duration(r.Int64N(int64(eventful))), lasts: longest, who: machines[3+r.IntN(s.workers)]})
		for i := range s.jobs {
			s.jobs[i] = append(s.jobs[i], "workers.verify=1")
		}
	}
	if r.IntN(3) == 0 {
		s.nat = slices.DeleteFunc(slices.Clone(machines[3:]), func(string) bool { return r.IntN(3) == 0 })
	}
	s.drawHungDisk(r, machines)
	slices.SortStableFunc(s.faults, func(a, b fault) int { return int(a.at - b.at) })
	return s
}

// drawHungDisk gives a quarter of the schedules a disk that hangs, in half of them for long.
func (s *schedule) drawHungDisk(r *rand.Rand, machines []string) {
	if r.IntN(4) != 0 {
		return
	}
	able := machines[3:]
	if s.replaced == "" && r.IntN(3) != 0 { // a quorum must be left
		able = machines[:3]
	}
	s.faults = append(s.faults, fault{kind: hungDisk(), at: time.Duration(r.Int64N(int64(eventful))),
		lasts: min(time.Duration(r.Int64N(int64(2*longHang))), longHang), who: able[r.IntN(len(able))]})
}

// play causes the faults, and returns when the last one is over.
func (s *schedule) play(c *cluster) {
	type event struct {
		at time.Duration
		do func()
	}
	c.damaged = s.replaced // only a minority may lose files
	var events []event
	for _, f := range s.faults {
		events = append(events, event{f.at, func() { f.kind.begin(c, f) }}, event{f.at + f.lasts, func() { f.kind.end(c, f) }})
	}
	slices.SortStableFunc(events, func(a, b event) int { return int(a.at - b.at) })
	began := time.Now()
	for _, e := range events {
		time.Sleep(e.at - time.Since(began))
		e.do()
	}
}

// settings returns what the job file of a job is changed by.
func (s *schedule) settings(job int) []string {
	if s.local {
		return append([]string{"local_steps=2"}, s.jobs[job]...)
	}
	return s.jobs[job]
}
