package cluster

import (
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/lockstep-ml/lockstep/internal/perf/cost"
	"github.com/lockstep-ml/lockstep/internal/perf/placement"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

// tuningSteps is how long a ring with 16 buckets tunes itself.
const tuningSteps = 26

// hardware determines how long the steps of a job take. The scheduler knows neither the link nor the slowdown.
type hardware struct {
	job      cost.Job
	link     cost.Link
	slowdown float64 // the computing time over its estimate
	machines map[string]cost.Worker
	// If noise is set, each machine's times vary by up to 20 % from one report to the next.
	noise  *rand.Rand
	meters map[string]*[2]placement.Meter
}

func randomHardware(r *rand.Rand) hardware {
	between := func(low, high float64) float64 { return low * math.Pow(high/low, r.Float64()) }
	parameters := between(1e3, 3e7)
	work := 6 * parameters * between(8, 4000) // records or tokens per step
	h := hardware{
		job: cost.Job{Lanes: 2 << r.IntN(4), Steps: 1e9, Forward: work / 3, Backward: 2 * work / 3, Update: 40 * parameters, Kernels: 20,
			Bytes: 4 * parameters, StateBytes: 12 * parameters, Exchanges: 20 * (r.IntN(4) / 3)},
		link:     cost.Link{BitsPerSecond: between(1e8, 25e9), Latency: time.Duration(between(20e3, 20e6))},
		slowdown: between(0.5, 3),
		machines: map[string]cost.Worker{},
		meters:   map[string]*[2]placement.Meter{},
	}
	// In steps of about a millisecond or less, the slowdown decides whether many cores or fast ones are best.
	// It is not known when the job starts.
	if work < 1e8 {
		h.slowdown = 1
	}
	spread := r.IntN(4) // 0 gives all the same number of cores
	for i := range 2 + r.IntN(7) {
		h.machines[fmt.Sprint("w", i)] = cost.Worker{Speed: between(40e9, 45e9*float64(1+spread)), Threads: 2 << r.IntN(1+spread)}
	}
	return h
}

func (h hardware) machine(id string) cost.Worker {
	w := h.machines[id]
	w.Speed /= h.slowdown
	return w
}

// alone returns the step of one machine that computes some lanes.
func (h hardware) alone(id string, lanes int) cost.Step {
	j, fraction := h.job, float64(lanes)/float64(h.job.Lanes)
	j.Forward, j.Backward = fraction*j.Forward, fraction*j.Backward
	return j.Step([]cost.Worker{h.machine(id)}, cost.Link{})
}

// vary returns the factor by which a time is off.
func (h hardware) vary() float64 {
	if h.noise == nil {
		return 1
	}
	return 0.8 + 0.4*h.noise.Float64()
}

// train lets the members of j train for five seconds or more, and report what they have measured, averaged as by the leader.
func (h hardware) train(s *script, j *Job) (steps int, took time.Duration) {
	var ring []cost.Worker
	var own []cost.Step
	var step float64
	for i, m := range j.Members {
		ring, own = append(ring, h.machine(m.Worker)), append(own, h.alone(m.Worker, len(m.Lanes)))
		own[i].Compute *= h.vary()
		step = max(step, own[i].Seconds())
	}
	step += h.job.Step(ring, h.link).Wait * h.vary()
	steps = int(math.Ceil(5 / step))
	all := func(each float64) time.Duration { return time.Duration(each * float64(steps) * float64(time.Second)) }
	series := placement.Series{Job: j.ID, Generation: j.Generation}
	tuning := len(ring) > 1 && s.now.Sub(j.GenerationAt).Seconds() < tuningSteps*step
	for i, m := range j.Members {
		w, meters := s.workers[m.Worker], h.meters[m.Worker]
		w.Pace = Pace{Job: j.ID, Generation: j.Generation, Records: meters[0].Add(series, float64(len(m.Lanes))/own[i].Compute)[0]}
		mean := meters[1].Add(series, step, own[i].Seconds())
		w.Network = Network{Job: j.ID, Generation: j.Generation, Steps: steps, Time: all(mean[0]), Waiting: all(mean[0] - mean[1]), Tuning: tuning}
		s.workers[m.Worker] = w
	}
	s.do([]string{"wait", all(step).String()})
	return steps, all(step)
}

// up starts a machine.
func (h hardware) up(s *script, id string) {
	s.up([]string{"up", id})
	h.meters[id] = new([2]placement.Meter)
	w := s.workers[id]
	w.Speed, w.Threads = h.machines[id].Speed, h.machines[id].Threads
	s.workers[id] = w
}

// Over a quarter of an hour, which includes its trials of more workers, a job is within 10 % of its best single machine.
// If all machines together could be 1.5 times as fast as that one, it gains at least 10 %.
func TestNeverSlowerThanOneMachine(t *testing.T) {
	for seed := range tier.Below(tier.CI, 8, tier.Pick(40, 1000)) {
		h, s := randomHardware(rand.New(rand.NewPCG(uint64(seed), 0))), newScript(t)
		var all []cost.Worker
		for _, id := range slices.Sorted(maps.Keys(h.machines)) {
			all = append(all, h.machine(id))
			h.up(s, id)
		}
		best := h.best()
		if ratio := h.run(s, h.submit(s), 15*time.Minute) / best; ratio > 1.1 || ratio > 0.9 && 1.5*h.job.Step(all, h.link).Seconds() < best {
			t.Errorf("seed %d takes %.2f times as long as its best machine, whose step takes %.3g s\n%+v\n%s", seed, ratio, best, h, &s.out)
		}
	}
}

// A job that starts on one machine, which the others join at once or one by one, finds the best within five minutes, and stays.
// The bound is the margin of a move, and 4 % for its trials of more workers.
func TestNeverSlowerAfterLateJoins(t *testing.T) {
	for seed := range tier.Below(tier.CI, 8, tier.Pick(40, 1000)) {
		h, s := randomHardware(rand.New(rand.NewPCG(uint64(seed), 0))), newScript(t)
		job := h.submit(s)
		for _, id := range slices.Sorted(maps.Keys(h.machines)) {
			if h.up(s, id); id == "w0" || seed%2 == 1 {
				h.run(s, job, time.Duration(1+seed%3*30)*time.Second)
			}
		}
		h.run(s, job, 5*time.Minute)
		before := s.generation(job)
		if ratio, changes := h.run(s, job, 15*time.Minute)/h.best(), s.generation(job)-before; ratio > 1.04*1.07 || changes > 12 {
			t.Errorf("seed %d takes %.2f times as long as its best machine, in %d generations\n%+v\n%s", seed, ratio, changes, h, &s.out)
		}
	}
}

// A job whose times vary by 20 % changes at most once between its 20th minute and the hour after which it tries its links again.
func TestNoisyJobSettles(t *testing.T) {
	for seed := range tier.Below(tier.CI, 4, tier.Pick(10, 250)) {
		r := rand.New(rand.NewPCG(uint64(seed), 0))
		h, s := randomHardware(r), newScript(t)
		h.noise, h.job.Lanes = r, h.job.Lanes<<(seed%2*2) // with many lanes, any noise suggests moving some
		for id := range h.machines {
			h.up(s, id)
		}
		job := h.submit(s)
		h.run(s, job, 20*time.Minute)
		before := s.generation(job)
		if ratio, changes := h.run(s, job, 35*time.Minute)/h.best(), s.generation(job)-before; ratio > 1.1 || changes > 1 {
			t.Errorf("seed %d takes %.2f times as long as its best machine, in %d generations\n%+v\n%s", seed, ratio, changes, h, &s.out)
		}
	}
}

// On idle, equal machines a job gets the workers that "lockstep validate" names, and ends within the margin of its time.
func TestPredictionsAreKept(t *testing.T) {
	for seed := range tier.Below(tier.CI, 12, tier.Pick(24, 250)) {
		h, s := randomHardware(rand.New(rand.NewPCG(uint64(seed), 0))), newScript(t)
		h.slowdown, h.link = 1, []cost.Link{{BitsPerSecond: 1e9, Latency: 200 * time.Microsecond}, {BitsPerSecond: 10e9, Latency: 50 * time.Microsecond}}[seed%2]
		for id := range h.machines {
			h.machines[id] = h.machines["w0"]
			h.up(s, id)
		}
		h.job.Steps = int([]float64{60, 240, 1500}[seed%3]/h.best()) + 1
		asked := placement.Job{Cost: h.job, Limits: placement.Limits{Lanes: h.job.Lanes, Min: 1, Max: h.job.Lanes}, Link: h.link}
		workers, promised := asked.Predict(h.machines["w0"], h.job.Lanes, len(h.machines))
		job, seconds := h.submit(s), 0.0
		for left := h.job.Steps; left > 0; {
			s.plan()
			steps, took := h.train(s, s.state.jobs[job])
			seconds, left = seconds+took.Seconds()*float64(min(steps, left))/float64(steps), left-steps
			s.do([]string{"progress", job, fmt.Sprint("0/", h.job.Steps-max(left, 0))})
		}
		if got := len(s.state.jobs[job].Members); got < workers || seconds > placement.Margin*promised {
			t.Errorf("seed %d takes %.0f s on %d workers, not %.0f s on %d\n%+v\n%s", seed, seconds, got, promised, workers, h, &s.out)
		}
	}
}

// best returns the seconds of a step on the best single machine.
func (h hardware) best() float64 {
	best := math.Inf(1)
	for id := range h.machines {
		best = min(best, h.alone(id, h.job.Lanes).Seconds())
	}
	return best
}

func (h hardware) submit(s *script) string {
	id, err := s.apply(&Submit{Name: "a", Cost: h.job, Lanes: h.job.Lanes, MinWorkers: 1, MaxWorkers: h.job.Lanes, Epochs: 1, StepsPerEpoch: 1e9})
	if err != nil {
		s.t.Fatal(err)
	}
	return id
}

// run schedules and trains a job for some time, and returns the mean seconds of its steps.
func (h hardware) run(s *script, id string, d time.Duration) float64 {
	steps, elapsed := 0, time.Duration(0)
	for elapsed < d {
		s.plan()
		n, took := h.train(s, s.state.jobs[id])
		steps, elapsed = steps+n, elapsed+took
	}
	return elapsed.Seconds() / float64(steps)
}
