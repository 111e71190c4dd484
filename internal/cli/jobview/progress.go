package jobview

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"google.golang.org/protobuf/proto"

	"github.com/lockstep-ml/lockstep/internal/connection/launchenv"
	"github.com/lockstep-ml/lockstep/internal/models/pretrained"
	"github.com/lockstep-ml/lockstep/internal/submission/runner"
	"github.com/lockstep-ml/lockstep/internal/tracking/jobjson"
	"github.com/lockstep-ml/lockstep/internal/tracking/runs"
	"github.com/lockstep-ml/lockstep/internal/userio/display"
	"github.com/lockstep-ml/lockstep/internal/userio/wrap"
	"github.com/lockstep-ml/lockstep/pkg/job"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// progress prints the progress of a job. On a terminal, the last line is a bar that is redrawn in place. Otherwise a
// plain line is printed every few seconds. Finished epochs and changes of the job's state or workers get permanent
// lines.
//
// A job with many epochs would scroll everything else off a terminal. In that case the bar shows the latest results
// instead, and only the epoch that produced the model gets a line.
type progress struct {
	specs runner.SpecCache
	out   io.Writer
	width func() int // width returns the terminal's width in columns, or 0 if out is not a terminal.
	now   func() time.Time

	state      pb.JobState
	generation uint64
	reason     string
	warnings   []string // warnings holds the job's current warnings, which have already been printed.
	rollbacks  int
	// repeats is true while the job may be repeating steps after a change of its workers. The cluster sends no new
	// measurements for repeated steps.
	repeats   bool
	epochs    int           // number of epochs seen
	point     *pb.StepPoint // point is the measurement of the most recent step.
	slowSteps bool          // slowSteps is true if steps are so slow that progress within a step is shown.
	bar       bool          // bar is true while a progress bar occupies the current line.
	drawn     time.Time
	eta       runs.ETA
}

// maxListedEpochs is the largest number of epochs for which a terminal still shows one line per epoch.
const maxListedEpochs = 5

// NewProgress returns a progress display that prints to out. Call Close after the last update.
func NewProgress(r job.Reader, out io.Writer) *progress {
	width := func() int { return display.TerminalWidth(out) }
	// Open MPI gives its processes a pseudo-terminal even if its own output goes to a file. A bar would fill that file
	// with escape sequences, and replace the results of the epochs.
	if launchenv.UnderOpenMPI() {
		width = func() int { return 0 }
	}
	return &progress{specs: runner.SpecCache{Reader: r}, out: out, width: width, now: time.Now}
}

// Update prints whatever has changed in a job. It takes the job's current state and the step measurements that have
// arrived since the previous call.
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
		p.epochs = int(e.GetEpoch()) + 1
		if e.GetRefitSteps() > 0 {
			p.line("refit: training anew on all rows, for " + display.Plural(int(e.GetRefitSteps()), "step"))
		}
	}
	p.changes(j)
	p.slowSteps = p.slowSteps || j.GetStepFraction() > 0
	if running(j) && (p.point != nil || p.slowSteps) {
		p.draw(j)
	}
}

// condenses reports whether epoch results are shown in the progress bar instead of on separate lines.
func (p *progress) condenses(j *pb.Job) bool {
	return p.width() > 0 && j.GetEpochs() > maxListedEpochs
}

// lastEpoch prints a single epoch line when a job ends, if the job had too many epochs to print a line for each. For a
// successful job, it prints the epoch that produced the model. For a failed or cancelled job, it prints the latest
// epoch.
func (p *progress) lastEpoch(j *pb.Job) {
	history := j.GetHistory()
	switch {
	case !p.condenses(j) || p.epochs == 0 || len(history) == 0:
	case j.GetState() == pb.JobState_JOB_STATE_FAILED, j.GetState() == pb.JobState_JOB_STATE_CANCELLED:
		p.epoch(history[len(history)-1], j.GetEpochs())
	case j.GetState() == pb.JobState_JOB_STATE_SUCCEEDED:
		// The evaluation before training (a negative epoch) has already been printed. Validation and test metrics are
		// omitted here, because the final result shows them.
		if e := runs.Result(j); e.GetEpoch() >= 0 {
			p.epoch(&pb.EpochResult{Epoch: e.Epoch, TrainLoss: e.TrainLoss, TrainMetrics: e.TrainMetrics, Kept: e.Kept}, j.GetEpochs())
		}
	}
}

// setbacks prints new warnings, and moves the progress bar back if the job has returned to an earlier step.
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

// changes prints a line if the job's state, the reason for that state, or its set of workers has changed.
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

// stateLine prints a job's state and the reason for it. On a terminal, a long reason is wrapped beside the state.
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

// position returns the number of finished steps. If steps are slow, it includes the finished fraction of the current
// step.
func (p *progress) position(j *pb.Job) float64 {
	if !p.slowSteps {
		return float64(p.point.GetGlobalStep())
	}
	return max(float64(p.point.GetGlobalStep()), float64(runner.FinishedSteps(j))+j.GetStepFraction())
}

// draw redraws the progress bar or prints a status line, unless the previous update was too recent.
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
	p.eta.Observe(now, j.GetGeneration(), p.position(j), float64(uncachedSteps(p.specs.Spec(j), j)))
	text := p.status(j, now, max(width-1, 0))
	if width == 0 {
		fmt.Fprintln(p.out, display.OneLine(text))
		return
	}
	display.Redraw(p.out, text, width)
	p.bar = true
}

// epoch prints the losses and metrics of an epoch, wrapped if the terminal is narrow.
func (p *progress) epoch(e *pb.EpochResult, epochs int32) {
	width := max(p.width()-1, 0)
	for _, text := range display.WrapLine(EpochLine(e, epochs, width), width) {
		p.line(text)
	}
}

// line prints a permanent line. If a progress bar is showing, the line replaces it.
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

// Close ends the current line if it shows a progress bar, so that later output starts on a new line.
func (p *progress) Close() {
	if p.bar {
		fmt.Fprintln(p.out)
		p.bar = false
	}
}

// uncachedSteps returns the number of initial steps during which a job fills its feature cache, which stores the output
// of frozen layers. These steps take many times as long as later ones. It returns 0 if the job does not use the cache.
func uncachedSteps(spec *job.Spec, j *pb.Job) int64 {
	if spec == nil || spec.Workers.Features == 0 || len(spec.Augment) > 0 || spec.Data.Refit ||
		!slices.ContainsFunc(spec.Pretrained, func(p job.Pretrained) bool { return p.Mode == pretrained.Frozen }) {
		return 0
	}
	return j.GetStepsPerEpoch()
}
