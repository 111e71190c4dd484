package pipe

import (
	"errors"
	"io"
	"sync"

	"github.com/lockstep-ml/lockstep/internal/base/buildinfo"
	"github.com/lockstep-ml/lockstep/internal/tracking/jobjson"
	"github.com/lockstep-ml/lockstep/internal/userio/display"
)

// Flag is the command-line flag that enables the pipe protocol. It must be the first argument, so that mistakes in the
// other arguments can already be reported as events.
const Flag = "--pipe"

// ErrOldParent refuses a parent process that uses a hidden flag of the Python package without [Flag]. Only the packages
// of release 0.8 and older do that, and they cannot read events.
var ErrOldParent = errors.New("the Python package that started this program is too old for it. " +
	"Install release " + buildinfo.Number + " of the package, or set $LOCKSTEP_PROGRAM to a lockstep executable of the package's release")

// Event is one message to the parent process, which is sent as a line of JSON. Exactly one field is set.
type Event struct {
	// Hello is the first event, and has the program's version.
	Hello string `json:"hello,omitempty"`

	// Output and Log are what the command writes to standard output and standard error.
	Output []byte `json:"output,omitempty"`
	Log    string `json:"log,omitempty"`
	// Notice and Warning repeat a message that also appears in the log. The parent must show a notice to the user
	// immediately.
	Notice  string `json:"notice,omitempty"`
	Warning string `json:"warning,omitempty"`

	// Link identifies this job, so that the parent can pass it to the --follows flag of a job that continues the
	// training. It is sent only if the parent started this command with --follows.
	Link any `json:"link,omitempty"`
	// Plan is sent before any progress or request, if the parent has asked for it with --announce-plan.
	Plan     *Plan     `json:"plan,omitempty"`
	Progress *Progress `json:"progress,omitempty"`

	// Epoch and Feed are requests that the job waits on. Epoch asks the parent's callback whether to continue after an
	// epoch or a step. Feed holds a feed.Request, which asks the parent's data loader for batches.
	Epoch *Callback `json:"epoch,omitempty"`
	Feed  any       `json:"feed,omitempty"`
	// Load follows Result, and asks the parent to load the result files. A cluster keeps the result until the parent
	// confirms, so that an interrupted call can be repeated without training again.
	Load bool `json:"load,omitempty"`

	// Result is the object that the command prints with --json. A Result event also marks the end of each reply of
	// predict --repeat.
	Result any    `json:"result,omitempty"`
	Error  *Error `json:"error,omitempty"`
}

// Plan holds the training settings that were chosen to suit the machines described in the job's scale field. If the
// parent's data loader supplies the batches, GlobalBatch is normally the loader's batch size. If a larger batch suits
// the machines better, it is a multiple of that size.
type Plan struct {
	GlobalBatch   int `json:"global_batch"`
	Steps         int `json:"steps"`
	StepsPerEpoch int `json:"steps_per_epoch"`
	// LR is the optimizer's lr field and Warmup is the schedule's warmup field. Each is nil if the job does not have
	// it.
	LR     any `json:"lr,omitempty"`
	Warmup any `json:"warmup,omitempty"`
}

// Progress reports the state of a job, so that the parent can show a progress bar and a log.
type Progress struct {
	Step     float64  `json:"step"`  // Step counts the finished steps, plus the finished fraction of the current step.
	Steps    int64    `json:"steps"` // Steps is the total number of steps, or 0 if that is not known yet.
	Doing    string   `json:"doing"`
	Warnings []string `json:"warnings,omitempty"`
	// Epoch counts from 1, and Training is the text that follows it in Doing. They let a parent that trains in several
	// jobs count the epochs across all of them. Both are set only while the job trains, and after it has succeeded.
	Epoch    int32  `json:"epoch,omitempty"`
	Training string `json:"training,omitempty"`
	// Losses holds the losses of the steps since the previous Progress event, if the parent has asked for them.
	Losses []Loss `json:"losses,omitempty"`
}

// Callback holds the results that are passed to the parent's callback after an epoch. If Partial is set, the epoch is
// unfinished and the results cover its steps so far.
type Callback struct {
	jobjson.Epoch
	Partial bool `json:"partial,omitempty"`
	// Losses holds the losses of the most recent steps, which may not have appeared in a Progress event yet.
	Losses []Loss `json:"losses,omitempty"`
}

// Loss is the training loss of one step. If the cluster has no per-step losses for an epoch, the epoch's mean loss is
// reported for its last step.
type Loss struct {
	Step int64          `json:"step"`
	Loss jobjson.Number `json:"loss"`
}

// Pipe sends events to the parent process. It is safe for concurrent use.
type Pipe struct {
	mu  sync.Mutex // guards out
	out io.Writer
}

// Open returns a Pipe that writes events to out, and sends the Hello event.
func Open(out io.Writer) *Pipe {
	p := &Pipe{out: out}
	// Ignore the error. If the parent is gone, the command's own output will fail too.
	_ = p.Send(Event{Hello: buildinfo.Version()})
	return p
}

// Send writes an event to the parent process. A command that calls [Read] may ignore the error, because Read also
// returns when the parent is gone.
func (p *Pipe) Send(e Event) error {
	p.mu.Lock()
	defer p.mu.Unlock()

	return display.JSONLine(p.out, e)
}
