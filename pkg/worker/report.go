package worker

import (
	"slices"
	"sync"
	"time"

	"github.com/lockstep-ml/lockstep/pkg/nn"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

const (
	// reporterPoints is the maximum number of steps whose metrics are buffered, for example while no coordinator is
	// reachable. When the buffer is full, its older half is dropped.
	reporterPoints = 4096
	// resendWindow is how long the metrics of a step are kept after they have been sent. A report can get lost when a
	// coordinator or a worker fails, or when the ring changes. The kept metrics are therefore sent again after every
	// reconnection and every change of the ring. The coordinators ignore duplicates.
	resendWindow = 10 * time.Second
)

const (
	// smoothing and smoothingTime control the exponential moving average of the reported throughput. The weight of the
	// latest step is its duration divided by smoothingTime. The constant "smoothing" is the minimum weight, and the
	// maximum is 1.
	smoothing     = 0.1
	smoothingTime = 30 * time.Second
	// longStep is how long a step must have been running before the worker reports which fraction of it is done.
	longStep = 2 * time.Second
)

// reporter tracks this worker's progress and buffers the metrics of each step.
//
// Every rank collects the metrics, but only one rank, the reporting rank, sends them to the coordinator. If that rank
// is lost, another rank can send what is missing. The training loop adds metrics without allocating, and the session
// collects them twice per second.
type reporter struct {
	work activity

	mu  sync.Mutex // guards the fields below
	job string     // the job whose state is in memory; empty if none
	// active is true while this worker is the rank that reports the job's progress.
	active bool
	// ended is true if this worker has just stopped being the rank that reports progress, and must still send the
	// metrics of its last steps.
	ended      bool
	generation uint64
	// lanes is the number of lanes (slices of the global batch) that this worker is training now.
	lanes   int
	span    span
	names   []string
	at      position
	history []epochResult
	// points holds the loss and other measurements of consecutive steps, oldest first. The measuredTo field holds the
	// training position at which the last of these steps ended.
	points []point
	// metrics holds the metric values of the buffered steps, with one row of len(names) values for each entry in
	// points.
	metrics    []float64
	measuredTo position
	// sent is the number of buffered steps, counted from the oldest, whose metrics have been sent to the coordinator. A
	// rank that does not send reports itself assumes that the reporting rank has sent them.
	sent    int
	rate    float64
	last    time.Time
	changed bool
	// nextEpoch is the first epoch whose result has not been sent yet.
	nextEpoch int
	// timed is the number of steps that have been timed since the ring was formed.
	timed int
	// untimed counts the records of steps that were too short for the clock to measure. They are added to the next
	// timed step.
	untimed int

	// current is the id of the job to which this worker is assigned. next is the id of a job whose new assignment has
	// arrived, but has to wait for the current training step to finish. Each is empty if there is no such job.
	current, next string
	// A step may need several passes through the network. The field "passes" is the number that the current step needs,
	// and "pass" is the number that have finished.
	passes, pass int
	done         float64 // finished fraction of the current pass

	// These fields let reporter.take detect progress since its previous call. takenAt is the training position at that
	// call, and takenCount is the value that the watchdog's progress counter had. reportedNext is true if that call
	// reported on the next job, whose assignment is waiting for the current step to finish.
	takenAt      position
	takenCount   uint64
	reportedNext bool
}

type point struct {
	at             position
	when           time.Time
	loss, rate, lr float64
	norm           float64 // gradient norm, or 0 if it was not measured
}

// begin initializes the reporter when training starts on a new ring. active is true if this worker is the rank that
// reports progress to the coordinator.
func (p *reporter) begin(t *task, generation uint64, r *replica, active bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.active, p.ended, p.sent, p.lanes = active, false, 0, len(r.lanes)
	// Drop the buffered metrics if they do not end at the current step, as happens when other workers have trained
	// without this one.
	if p.measuredLocked(t, r.at) == 0 {
		p.points, p.metrics = p.points[:0], p.metrics[:0]
	}
	p.measuredTo = r.at
	if p.job != t.job || cap(p.points) == 0 {
		p.points = make([]point, 0, reporterPoints)
		p.metrics = make([]float64, 0, reporterPoints*len(t.metrics))
	}
	p.job, p.generation, p.span, p.names = t.job, generation, r.span(t.span), t.metrics
	p.at, p.history = r.at, r.history
	p.rate, p.last, p.changed, p.nextEpoch, p.timed, p.untimed, p.passes = 0, time.Now(), true, 0, 0, 0, 0
}

// measured returns the number of steps immediately before the given position for which this worker still has metrics.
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

// setJob records the job and the generation (ring membership) to which this worker is assigned. An empty job means that
// the worker is free.
func (p *reporter) setJob(job string, generation uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.current, p.next = job, ""
	if job != "" {
		p.generation, p.ended = generation, false
	}
}

// assignedJob returns the job to which this worker is assigned, or "" if the worker is free.
func (p *reporter) assignedJob() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.current
}

// expect records that a new assignment for the given job is waiting for this worker to finish its current step, or
// the last checkpoint of its previous job.
func (p *reporter) expect(job string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.next = job
}

// beginStep records the start of a step that needs the given number of passes through the network.
func (p *reporter) beginStep(passes int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.passes, p.pass, p.done = passes, 0, 0
}

// computed records which fraction of the current pass through the network is done. A fraction smaller than the previous
// one means that the next pass has begun.
func (p *reporter) computed(done float64) {
	p.work.advance()
	p.mu.Lock()
	defer p.mu.Unlock()
	if done < p.done {
		p.pass++
	}
	p.done = done
}

// end records that training on the current ring has stopped. If the reporting rank has unsent metrics, the next call of
// take returns them in a final report.
func (p *reporter) end() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.ended = p.active && p.changed
	p.active, p.lanes = false, 0
}

// training returns the number of lanes (slices of the global batch) that this worker is training now.
func (p *reporter) training() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.lanes
}

// keep records the position of the training state that stays in memory after the ring has broken. The ring can break
// before [reporter.begin] has been called.
func (p *reporter) keep(job string, at position) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.job, p.at = job, at
}

// forget records that the worker no longer has a training state in memory.
func (p *reporter) forget() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.active, p.ended, p.job, p.points, p.metrics, p.history = false, false, "", nil, nil, nil
}

// held returns the job whose training state is in memory, the position of that state, and the number of the last
// generation (ring membership) to which this worker was assigned.
func (p *reporter) held() (job string, at position, generation uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.job, p.at, p.generation
}

// step records the metrics of a finished step and updates the throughput.
func (p *reporter) step(at position, o *nn.Outcome) {
	now := time.Now()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.at, p.measuredTo = at, at
	p.untimed += o.Records
	if took := now.Sub(p.last); took > 0 {
		weight := min(max(took.Seconds()/smoothingTime.Seconds(), smoothing), 1)
		// Restart the moving average at the second step, because the first step is slower than the rest.
		p.timed++
		if p.timed <= 2 {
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

// dropLocked drops the buffered metrics of the oldest n steps.
func (p *reporter) dropLocked(n int) {
	p.points = p.points[:copy(p.points, p.points[n:])]
	p.metrics = p.metrics[:copy(p.metrics, p.metrics[n*len(p.names):])]
	p.sent = max(0, p.sent-n)
}

// epoch records the end of an epoch. It restarts the step timer, so that the evaluation does not lower the reported
// throughput.
func (p *reporter) epoch(at position, history []epochResult) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.at, p.measuredTo, p.history, p.changed = at, at, history, true
	p.last = time.Now()
}

// waited restarts the step timer after a wait, so that the wait does not lower the reported throughput.
func (p *reporter) waited() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.last = time.Now()
}

// pointsAfter returns the buffered metrics of all steps after the given global step.
func (p *reporter) pointsAfter(step int64) []*pb.StepPoint {
	p.mu.Lock()
	defer p.mu.Unlock()
	first := len(p.points)
	for first > 0 && int64(p.span.globalStep(p.points[first-1].at)) > step {
		first--
	}
	return p.pointsLocked(first)
}

// extend updates the length of the job, which grows when the final retraining on all records (data.refit) is added.
func (p *reporter) extend(s span) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.span = s
}

// take returns the progress since the previous call, or nil if there is nothing to report. After reconnecting to a
// leader, the caller passes true, to get the results of all epochs and the recent step metrics again.
//
// Only one rank of a job sends its position and metrics. Any other rank sends a message without a position, and only to
// show that it is still working during a long step or transfer.
func (p *reporter) take(all bool) *pb.Progress {
	p.mu.Lock()
	defer p.mu.Unlock()
	count := p.work.count()
	// Check whether the worker is in a long step or transfer: it is making progress, but has not reached a new step
	// since the previous call.
	lingers := p.current != "" && p.at == p.takenAt && (count != p.takenCount || p.work.slack.Load() > 0)
	p.takenAt, p.takenCount = p.at, count
	// If a new assignment is waiting for this step to end, alternate the reports between the current job and the
	// waiting one. The leader then sees that the waiting job has not stalled either.
	p.reportedNext = lingers && !all && p.next != "" && !p.reportedNext
	if p.reportedNext {
		return &pb.Progress{JobId: p.next}
	}
	if all {
		p.sent, p.nextEpoch = 0, 0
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
	if n := len(p.history); n > 0 && p.history[n-1].Epoch >= p.nextEpoch {
		recent := slices.DeleteFunc(slices.Clone(shorten(p.history)), func(r epochResult) bool { return r.Epoch < p.nextEpoch })
		m.History, p.nextEpoch = historyMessage(p.names, recent), p.history[n-1].Epoch+1
	}
	p.changed = false
	return m
}

// pointsLocked converts the buffered step metrics to their protobuf form, starting at the given index.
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

// sentLocked marks all buffered step metrics as sent, and drops those that are too old to be sent again (see resendWindow).
func (p *reporter) sentLocked() {
	p.sent = len(p.points)
	if p.sent == 0 {
		return
	}
	since := p.points[p.sent-1].when.Add(-resendWindow)
	p.dropLocked(slices.IndexFunc(p.points, func(q point) bool { return !q.when.Before(since) }))
}
