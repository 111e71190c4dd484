package sim

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"
)

// longEvery is the number of seeds per schedule of a long job, which takes several times the CPU time of another.
const longEvery = 20

// longSchedule is a random long job, a random cluster for it, and rounds of faults of its workers. After each
// round the job must advance, and have repeated little.
type longSchedule struct {
	job              longJob
	workers, largest int // at the start, and after all joins
	copying          time.Duration
	fit              int // lanes that fit into a worker's memory; 0 means all
	rounds           []round
	dice             *rand.Rand // chooses speeds and victims
}

// round is a fault of one or two members at once.
type round struct {
	kind         *mishap
	victims      int
	after, lasts time.Duration
}

// mishap is a kind of round.
type mishap struct {
	name    string
	repeats int // steps per victim, at most
	begin   func(*cluster, fault)
	end     func(*cluster, fault)
}

func mishaps() []*mishap {
	replace := func(c *cluster, f fault) {
		c.machines[f.who].out = true
		c.addWorkers(1)
	}
	hang := func(hung bool) func(*cluster, fault) {
		return func(c *cluster, f fault) { c.machines[f.who].hung.Store(hung) }
	}
	return []*mishap{
		{"kill", 1, (*cluster).kill, (*cluster).restart},
		{"stop", 1, (*cluster).terminate, (*cluster).restart},
		{"lose the disk of", 1, (*cluster).loseDisk, (*cluster).restart},
		{"replace", 1, (*cluster).switchOff, replace},
		{"cut off", 1, (*cluster).isolate, (*cluster).reconnect},
		{"hang", 1, hang(true), hang(false)},
	}
}

func newLongSchedule(seed uint64) *longSchedule {
	r := rand.New(rand.NewPCG(seed, 2))
	// Heartbeats cost CPU time, so the more workers there are, the shorter are the steps and the transfers.
	size := []struct {
		workers       int
		lane, copying time.Duration
	}{{3, 150 * time.Second, 90 * time.Second}, {5, time.Minute, 30 * time.Second}, {12, 15 * time.Second, 12 * time.Second},
		{32, 3 * time.Second, 2 * time.Second}, {64, time.Second, time.Second}}[seed/longEvery%5]
	s := &longSchedule{largest: size.workers, workers: size.workers, copying: size.copying, dice: r}
	s.job = longJob{lanes: size.workers, lane: size.lane, state: int(max(1e6, 1e5*size.copying.Seconds())), gradient: 4 << r.IntN(12)}
	if r.IntN(3) == 0 {
		s.job.layers, s.fit = wholeBatch, 1+r.IntN(2)
	} else if r.IntN(3) > 0 {
		s.workers = size.workers/2 + 1
	}
	all := mishaps()
	for range 2 {
		f := round{kind: all[r.IntN(len(all))], victims: 1 + r.IntN(min(2, s.workers-1)), after: time.Duration(r.Int64N(int64(size.lane)))}
		if f.lasts = time.Duration(r.Int64N(int64(size.lane + 10*time.Second))); f.kind.name == "hang" && size.workers <= 12 {
			f.lasts += stallTimeout
		}
		s.rounds = append(s.rounds, f)
	}
	s.job.steps = 6 + int(20*time.Second/size.lane)
	return s
}

func (s *longSchedule) String() string {
	text := fmt.Sprintf("%d workers and %d that join; memory for %d lanes; a copy takes %s; job %+v", s.workers, s.largest-s.workers, s.fit, s.copying, s.job)
	for _, f := range s.rounds {
		text += fmt.Sprintf("\nafter %s: %s %d members, for %s", f.after, f.kind.name, f.victims, f.lasts)
	}
	return text
}

func (s *longSchedule) run(t *testing.T) {
	var memory int64
	if s.fit > 0 {
		memory = s.job.memoryFor(t, s.fit)
	}
	equip := func(m *machine) { m.memory, m.speed = memory, m.speed*(1+s.dice.Float64()/4) }
	s.job.run(t, site{workers: s.workers, rate: float64(s.job.state) / s.copying.Seconds(), equip: equip}, func(r *trial) {
		r.reaches(1, 2*s.recovery())
		r.addWorkers(s.largest - s.workers)
		s.advances(r, "the start and the joins", 0)
		for _, f := range s.rounds {
			if r.wait(f.after); !r.over() {
				s.play(r, f)
			}
		}
		r.succeeds(time.Duration(int64(s.job.steps)-r.step()+1) * s.recovery())
	})
}

// play causes the faults of a round. One member is always spared, and with it the state.
func (s *longSchedule) play(r *trial, f round) {
	victims, before := r.members(), r.repeated()
	s.dice.Shuffle(len(victims), func(i, j int) { victims[i], victims[j] = victims[j], victims[i] })
	victims = victims[:max(min(f.victims, len(victims)-1), 0)]
	for _, id := range victims {
		f.kind.begin(r.cluster, fault{who: id})
	}
	r.wait(f.lasts)
	for _, id := range victims {
		f.kind.end(r.cluster, fault{who: id})
	}
	s.advances(r, fmt.Sprint(f.kind.name, " ", victims), before+f.kind.repeats*len(victims))
}

// advances fails the test unless the job, whose workers are all healthy, takes a step in time, and has
// repeated at most a number of steps.
func (s *longSchedule) advances(r *trial, after string, repeated int) {
	r.t.Helper()
	from := r.step()
	r.within(s.recovery(), "a step after "+after, func() bool { return r.step() > from || r.over() })
	if n := r.repeated(); n > repeated {
		r.t.Fatalf("%d steps were repeated after %s, want at most %d", n, after, repeated)
	}
}

// recovery bounds the time from the end of a fault to the next step. Lanes may be twice as many per worker as with
// all workers, or three times after a loss. The first step of a generation is verified, and so takes twice as long.
// A second generation may follow, and a copy of the state for each.
func (s *longSchedule) recovery() time.Duration {
	return 2*3*s.job.lane + 2*s.copying + 30*time.Second
}
