package jobview

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"google.golang.org/protobuf/proto"

	"github.com/lockstep-ml/lockstep/internal/app/display"
	"github.com/lockstep-ml/lockstep/internal/app/runner"
	"github.com/lockstep-ml/lockstep/internal/app/wrap"
	"github.com/lockstep-ml/lockstep/internal/tracking/jobjson"
	"github.com/lockstep-ml/lockstep/internal/tracking/runs"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/pretrained"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// progress prints the progress of a job. On a terminal, the last line is a bar that is
// redrawn. Otherwise, a plain line appears every few seconds. Epochs and changes of state or
// members get lines that stay. Many epochs would push everything else off a terminal, so there the bar
// shows their results, and only the epoch that gave the model gets a line.
type progress struct {
	specs runner.SpecCache
	out   io.Writer
	width func() int // columns of the terminal; 0 if out is not a terminal
	now   func() time.Time

	state      pb.JobState
	generation uint64
	reason     string
	warnings   []string // that were printed and still hold
	rollbacks  int
	repeats    bool          // the job may be computing steps again, for which no points come
	epochs     int           // number of epochs seen
	point      *pb.StepPoint // the newest
	long       bool          // steps take so long that the progress within them is shown
	bar        bool          // the current line has a bar
	drawn      time.Time
	first      sample // the first one seen, for the estimate of the time left
}

// maxListedEpochs is the number of epochs up to which a terminal gets a line for each.
const maxListedEpochs = 5

// sample is the number of steps done at a time.
type sample struct {
	at   time.Time
	step float64
}

// NewProgress returns a Progress that prints to out. Call Close after the last update.
func NewProgress(r job.Reader, out io.Writer) *progress {
	return &progress{specs: runner.SpecCache{Reader: r}, out: out, width: func() int { return display.TerminalWidth(out) }, now: time.Now}
}

// Update prints what is new. j is the current job, points are the new ones.
func (p *progress) Update(j *pb.Job, points []*pb.StepPoint) {
	if n := len(points); n > 0 {
		p.point, p.repeats = points[n-1], false
	}
	p.setbacks(j)
	for _, e := range runs.Since(j.GetHistory(), p.epochs) {
		if start := runs.Start(j.GetHistory()); start != nil && p.epochs == 0 {
			p.epoch(start, j.GetEpochs())
		}
		if !p.condenses(j) {
			p.epoch(e, j.GetEpochs())
		}
		if p.epochs = int(e.GetEpoch()) + 1; e.GetRefitSteps() > 0 {
			p.line("refit: training anew on all rows, for " + display.Plural(int(e.GetRefitSteps()), "step"))
		}
	}
	p.changes(j)
	p.long = p.long || j.GetStepFraction() > 0
	if running(j) && (p.point != nil || p.long) {
		p.draw(j)
	}
}

// condenses reports whether the results of the epochs go into the bar.
func (p *progress) condenses(j *pb.Job) bool {
	return p.width() > 0 && j.GetEpochs() > maxListedEpochs
}

// lastEpoch prints the epoch that a condensed job has ended with: that of its model, or else the newest.
func (p *progress) lastEpoch(j *pb.Job) {
	history := j.GetHistory()
	switch {
	case !p.condenses(j) || p.epochs == 0 || len(history) == 0:
	case j.GetState() == pb.JobState_JOB_STATE_FAILED, j.GetState() == pb.JobState_JOB_STATE_CANCELLED:
		p.epoch(history[len(history)-1], j.GetEpochs())
	case j.GetState() == pb.JobState_JOB_STATE_SUCCEEDED:
		if e := runs.Result(j); e.GetEpoch() >= 0 { // the start has its line, and the result has the held-out metrics
			p.epoch(&pb.EpochResult{Epoch: e.Epoch, TrainLoss: e.TrainLoss, TrainMetrics: e.TrainMetrics, Kept: e.Kept}, j.GetEpochs())
		}
	}
}

// setbacks prints new warnings, and moves the bar back if the job has gone back.
func (p *progress) setbacks(j *pb.Job) {
	for _, w := range j.GetWarnings() {
		if !slices.Contains(p.warnings, w) {
			for _, line := range wrap.Sentence(display.OneLine("warning: "+w), p.width()) {
				p.line(line)
			}
		}
	}
	p.warnings = j.GetWarnings()
	for all := j.GetRollbacks(); p.rollbacks < len(all); p.rollbacks++ {
		p.epochs = min(p.epochs, int(all[p.rollbacks]/max(j.GetStepsPerEpoch(), 1)))
	}
	p.repeats = p.repeats || j.GetGeneration() != p.generation && j.GetGeneration() > 1
	if at := j.GetCursor(); p.repeats && p.point != nil && at != nil {
		p.point = proto.CloneOf(p.point)
		p.point.Cursor, p.point.GlobalStep = at, runner.FinishedSteps(j)
	}
}

// changes prints a line if the job's state, reason or members have changed.
func (p *progress) changes(j *pb.Job) {
	if j.GetState() == p.state && j.GetGeneration() == p.generation && (j.GetReason() == p.reason || running(j)) {
		return
	}
	joined := p.state == j.GetState() && j.GetGeneration() == p.generation
	if p.state != j.GetState() {
		p.lastEpoch(j)
	}
	p.state, p.generation, p.reason = j.GetState(), j.GetGeneration(), j.GetReason()
	if joined || !running(j) {
		p.stateLine(j)
		return
	}
	var ids []string
	for _, m := range j.GetMembers() {
		ids = append(ids, m.GetWorkerId())
	}
	p.line(fmt.Sprintf("%s  running  on %s: %s", j.GetId(), display.Plural(len(ids), "worker"), strings.Join(ids, ", ")))
}

// stateLine prints the state of a job. In a terminal, its reason is wrapped beside it.
func (p *progress) stateLine(j *pb.Job) {
	state, reason := jobjson.State(j.GetState()), j.GetReason()
	text := j.GetId() + display.Gap + state
	switch width := p.width(); {
	case reason == "" || reason == state:
		p.line(text)
	case width == 0:
		p.line(text + display.Gap + reason)
	default:
		indent := min(utf8.RuneCountInString(text+display.Gap), width/2)
		for _, line := range wrap.Paragraph(text, indent, display.OneLine(reason), width-1) {
			p.line(line)
		}
	}
}

func running(j *pb.Job) bool { return j.GetState() == pb.JobState_JOB_STATE_RUNNING }

// position returns the steps that are done, with the part of the current one.
func (p *progress) position(j *pb.Job) float64 {
	if !p.long {
		return float64(p.point.GetGlobalStep())
	}
	return max(float64(p.point.GetGlobalStep()), float64(runner.FinishedSteps(j))+j.GetStepFraction())
}

// draw draws the bar or prints a status line, unless the last one is too recent.
func (p *progress) draw(j *pb.Job) {
	now, every := p.now(), display.LineEvery
	width := p.width()
	if width > 0 {
		every = display.BarEvery
	}
	if now.Sub(p.drawn) < every {
		return
	}
	p.drawn = now
	step, slow := p.position(j), float64(uncachedSteps(p.specs.Spec(j), j))
	if p.first.at.IsZero() || step < p.first.step || slow > 0 && p.first.step <= slow && step > slow {
		p.first = sample{now, step}
	}
	text := p.status(j, now, max(width-1, 0))
	if width == 0 {
		fmt.Fprintln(p.out, display.OneLine(text))
		return
	}
	display.Redraw(p.out, text, width)
	p.bar = true
}

// epoch prints the measurements of an epoch. A narrow terminal gets them in several lines.
func (p *progress) epoch(e *pb.EpochResult, epochs int32) {
	width := max(p.width()-1, 0)
	for _, text := range display.WrapLine(EpochLine(e, epochs, width), width) {
		p.line(text)
	}
}

// line prints a line that stays, in place of the bar if there is one.
func (p *progress) line(text string) {
	if p.bar {
		display.Erase(p.out)
		p.bar = false
	}
	p.drawn = time.Time{}
	if p.width() == 0 {
		p.drawn = p.now()
	}
	fmt.Fprintln(p.out, display.OneLine(text))
}

// Close moves the cursor to a new line if the current one has a bar.
func (p *progress) Close() {
	if p.bar {
		fmt.Fprintln(p.out)
		p.bar = false
	}
}

// uncachedSteps returns the number of steps in which a job fills its feature cache, or 0 if it has none.
// They take many times as long as later ones.
func uncachedSteps(spec *job.Spec, j *pb.Job) int64 {
	if spec == nil || spec.Workers.Features == 0 || len(spec.Augment) > 0 || spec.Data.Refit ||
		!slices.ContainsFunc(spec.Pretrained, func(p job.Pretrained) bool { return p.Mode == pretrained.Frozen }) {
		return 0
	}
	return j.GetStepsPerEpoch()
}
