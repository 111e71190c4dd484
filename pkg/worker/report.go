package worker

import (
	"slices"
	"sync"
	"time"

	"github.com/lockstep-ml/lockstep/pkg/nn"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

const (
	// reporterPoints is the number of step points that may wait to be sent, for example while
	// there is no coordinator. When they are more, the older half is dropped.
	reporterPoints = 4096
	// resent is the time for which points are kept after they were sent. Reports get lost when a
	// coordinator or worker fails and when the generation changes, so each new session and generation
	// sends these points again; coordinators ignore those that they have.
	resent = 10 * time.Second
)

const (
	// smoothing is the least weight of the last step in the rate of records per second. A step of
	// smoothingTime has all the weight.
	smoothing     = 0.1
	smoothingTime = 30 * time.Second
	// longStep is the time after which the progress within a step is reported.
	longStep = 2 * time.Second
)

// reporter tracks the progress of this worker and collects the measurements of steps. All ranks do,
// but only one, which speaks, sends them to the coordinator: if it is lost, another one sends what is
// missing. The step loop adds them without allocating, and the session takes them twice per second.
type reporter struct {
	work activity

	mu         sync.Mutex // guards what follows
	job        string     // the job whose state is in memory; empty if none
	active     bool       // this worker speaks for a generation, and must report its steps
	ended      bool       // it was until a moment ago, and must report the last steps
	generation uint64
	lanes      int // that are trained now
	span       span
	names      []string
	at         position
	history    []epochResult
	points     []point   // the last steps before measuredTo, without gaps
	metrics    []float64 // len(names) values for each point
	measuredTo position
	sent       int // the number of points that were sent, by this worker or presumably by the one that speaks
	rate       float64
	last       time.Time
	changed    bool
	told       int // the epochs of history that were sent
	timed      int // steps of this generation
	untimed    int // records of the steps since the clock last moved

	// The job that the worker has, and the one that waits for the end of its step; empty if none.
	current, next string
	passes, pass  int     // through the network, that the step needs and has finished
	done          float64 // of the present pass

	// As they were at the last report.
	takenAt    position
	takenCount uint64
	toldNext   bool
}

type point struct {
	at             position
	when           time.Time
	loss, rate, lr float64
	norm           float64 // of the gradient; 0 if it was not measured
}

// begin records the state with which a generation starts. If active is set, the reporter
// sends its steps.
func (p *reporter) begin(t *task, generation uint64, r *replica, active bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.active, p.ended, p.sent, p.lanes = active, false, 0, len(r.lanes)
	if p.measuredLocked(t, r.at) == 0 { // others did steps without this worker
		p.points, p.metrics = p.points[:0], p.metrics[:0]
	}
	p.measuredTo = r.at
	if p.job != t.job || cap(p.points) == 0 {
		p.points = make([]point, 0, reporterPoints)
		p.metrics = make([]float64, 0, reporterPoints*len(t.metrics))
	}
	p.job, p.generation, p.span, p.names = t.job, generation, r.span(t.span), t.metrics
	p.at, p.history = r.at, r.history
	p.rate, p.last, p.changed, p.told, p.timed, p.untimed, p.passes = 0, time.Now(), true, 0, 0, 0, 0
}

// measured returns how many of the steps before at this worker has measured and still knows.
func (p *reporter) measured(t *task, at position) int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.measuredLocked(t, at)
}

func (p *reporter) measuredLocked(t *task, at position) int {
	if p.job != t.job || p.measuredTo.Epoch != at.Epoch || p.measuredTo.Step != at.Step {
		return 0
	}
	return len(p.points)
}

// attend records the job and the generation that this worker has been assigned; an empty job if none.
func (p *reporter) attend(job string, generation uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.current, p.next = job, ""
	if job != "" {
		p.generation, p.ended = generation, false
	}
}

// attended returns the job of attend.
func (p *reporter) attended() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.current
}

// expect records that a job waits for this worker to finish its step.
func (p *reporter) expect(job string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.next = job
}

// beginStep records that a step of this many passes through the network begins.
func (p *reporter) beginStep(passes int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.passes, p.pass, p.done = passes, 0, 0
}

// computed records the fraction of a pass that is done. A smaller one than the last begins the next pass.
func (p *reporter) computed(done float64) {
	p.work.advance()
	p.mu.Lock()
	defer p.mu.Unlock()
	if done < p.done {
		p.pass++
	}
	p.done = done
}

// end stops the reports of a generation, after one with its last steps.
func (p *reporter) end() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.ended = p.active && p.changed
	p.active, p.lanes = false, 0
}

// training returns the number of lanes that this worker trains now.
func (p *reporter) training() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.lanes
}

// keep records the state that remains in memory after a generation ended, perhaps before begin.
func (p *reporter) keep(job string, at position) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.job, p.at = job, at
}

// forget records that there is no longer a state in memory.
func (p *reporter) forget() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.active, p.ended, p.job, p.points, p.metrics, p.history = false, false, "", nil, nil, nil
}

// held returns the job whose state is in memory, the position of that state, and the job's last
// generation here.
func (p *reporter) held() (job string, at position, generation uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.job, p.at, p.generation
}

// step records a committed step.
func (p *reporter) step(at position, o *nn.Outcome) {
	now := time.Now()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.at, p.measuredTo = at, at
	p.untimed += o.Records
	if took := now.Sub(p.last); took > 0 {
		weight := min(max(took.Seconds()/smoothingTime.Seconds(), smoothing), 1)
		if p.timed++; p.timed <= 2 { // the first step is slower than the others
			weight = 1
		}
		p.rate += float64(weight * (float64(p.untimed)/took.Seconds() - p.rate))
		p.untimed = 0
	}
	p.last, p.changed, p.passes = now, true, 0
	n := len(p.names)
	if len(p.points) == cap(p.points) {
		p.dropLocked(len(p.points) / 2)
	}
	p.points = append(p.points, point{at: at, when: now, loss: o.Loss, rate: p.rate, lr: o.LR, norm: o.GradientNorm})
	p.metrics = append(p.metrics, o.Metrics[:n]...)
}

// dropLocked drops the oldest n points.
func (p *reporter) dropLocked(n int) {
	p.points = p.points[:copy(p.points, p.points[n:])]
	p.metrics = p.metrics[:copy(p.metrics, p.metrics[n*len(p.names):])]
	p.sent = max(0, p.sent-n)
}

// epoch records the end of an epoch. Its evaluation does not count towards the rate of records per second.
func (p *reporter) epoch(at position, history []epochResult) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.at, p.measuredTo, p.history, p.changed = at, at, history, true
	p.last = time.Now()
}

// waited records the end of a wait, which does not count towards the rate of records per second.
func (p *reporter) waited() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.last = time.Now()
}

// pointsAfter returns the points of the steps after one, as far as they are still kept.
func (p *reporter) pointsAfter(step int64) []*pb.StepPoint {
	p.mu.Lock()
	defer p.mu.Unlock()
	first := len(p.points)
	for first > 0 && int64(p.span.globalStep(p.points[first-1].at)) > step {
		first--
	}
	return p.pointsLocked(first)
}

// extend records that the job has become longer, by its refit.
func (p *reporter) extend(s span) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.span = s
}

// take returns the progress since the last call, or nil if there is none. A new session sets
// all, to get the whole history and the last points again. A worker that does not speak reports only that
// its work advances while its position does not; that Progress has no cursor.
func (p *reporter) take(all bool) *pb.Progress {
	p.mu.Lock()
	defer p.mu.Unlock()
	count := p.work.count()
	lingers := p.current != "" && p.at == p.takenAt && (count != p.takenCount || p.work.slack.Load() > 0)
	p.takenAt, p.takenCount = p.at, count
	if p.toldNext = lingers && !all && p.next != "" && !p.toldNext; p.toldNext {
		return &pb.Progress{JobId: p.next}
	}
	if all {
		p.sent, p.told = 0, 0
	}
	defer p.sentLocked()
	if p.ended {
		p.ended = false
		return &pb.Progress{JobId: p.job, Generation: p.generation, Points: p.pointsLocked(p.sent)}
	}
	switch {
	case !p.active && lingers:
		return &pb.Progress{JobId: p.current, Generation: p.generation}
	case !p.active || !p.changed && !all && !lingers:
		return nil
	}
	m := &pb.Progress{
		JobId: p.job, Generation: p.generation, Cursor: p.at.cursor(), RecordsPerSecond: p.rate, Points: p.pointsLocked(p.sent),
	}
	if p.passes > 0 && time.Since(p.last) >= longStep {
		m.StepFraction = min((float64(p.pass)+p.done)/float64(p.passes), 0.99)
	}
	if n := len(p.history); n > 0 && p.history[n-1].Epoch >= p.told {
		recent := slices.DeleteFunc(slices.Clone(shorten(p.history)), func(r epochResult) bool { return r.Epoch < p.told })
		m.History, p.told = historyMessage(p.names, recent), p.history[n-1].Epoch+1
	}
	p.changed = false
	return m
}

// pointsLocked returns the points from an index on.
func (p *reporter) pointsLocked(first int) []*pb.StepPoint {
	out := make([]*pb.StepPoint, 0, len(p.points)-first)
	n := len(p.names)
	for i := first; i < len(p.points); i++ {
		q := p.points[i]
		out = append(out, &pb.StepPoint{
			GlobalStep: int64(p.span.globalStep(q.at)), Cursor: q.at.cursor(), Loss: q.loss,
			Metrics: named(p.names, p.metrics[i*n:(i+1)*n]), RecordsPerSecond: q.rate, LearningRate: q.lr, GradientNorm: q.norm,
		})
	}
	return out
}

// sentLocked records that all points were sent, and drops those that need not be sent again.
func (p *reporter) sentLocked() {
	p.sent = len(p.points)
	if p.sent == 0 {
		return
	}
	since := p.points[p.sent-1].when.Add(-resent)
	p.dropLocked(slices.IndexFunc(p.points, func(q point) bool { return !q.when.Before(since) }))
}
