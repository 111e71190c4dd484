package cluster

import (
	"cmp"
	"encoding/json"
	"math"
	"strconv"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/number"
)

// The types below are part of log entries and snapshots, which outlive the
// program that wrote them. Fields may be added, but must keep their names and
// meanings.

// Phase is a stage in the life of a job; see the drawing in the package comment.
type Phase string

// The phases of a job.
const (
	Queued    Phase = "queued"
	Running   Phase = "running"
	Waiting   Phase = "waiting"
	Succeeded Phase = "succeeded"
	Failed    Phase = "failed"
	Cancelled Phase = "cancelled"
)

// Ended reports whether the phase is Succeeded, Failed or Cancelled. A user can still resume a failed or cancelled job.
func (p Phase) Ended() bool { return p == Succeeded || p == Failed || p == Cancelled }

// Holds reports whether a job in this phase keeps its workers reserved. The workers of a running job train, and those
// of a waiting job keep its training state in memory until more workers arrive.
func (p Phase) Holds() bool { return p == Running || p == Waiting }

// Cursor is a position in training. All epochs before Epoch are done, and so are the first Step steps of the current
// epoch.
type Cursor struct {
	Epoch int32 `json:"epoch"`
	Step  int64 `json:"step"`
}

// Compare returns -1 if c is before o, 0 if they are equal and 1 if c is after o.
func (c Cursor) Compare(o Cursor) int {
	return cmp.Or(cmp.Compare(c.Epoch, o.Epoch), cmp.Compare(c.Step, o.Step))
}

// Back returns the position one step before c, given the number of steps per epoch. At the start of training it returns
// c unchanged.
func (c Cursor) Back(steps int64) Cursor {
	switch {
	case c.Step > 0:
		return Cursor{c.Epoch, c.Step - 1}
	case c.Epoch > 0:
		return Cursor{c.Epoch - 1, max(steps-1, 0)}
	}
	return c
}

// String formats the cursor for people, like "epoch 2 step 100" or "the end of epoch 2". An operation that writes a
// cursor into the state must use [State.position] instead.
func (c Cursor) String() string { return number.Position(int64(c.Epoch), c.Step) }

// Member is one of the workers that train a job together. A list of members is in the order of their ranks in the ring.
type Member struct {
	Worker string `json:"worker"`
	// Incarnation identifies the worker's process. A worker that restarts gets a new incarnation, and is no longer a
	// member.
	Incarnation string `json:"incarnation"`
	// Address is the host:port at which other workers reach this worker.
	Address string `json:"address"`
	// Origin is the IP address from which the worker connected when the job was started on it (see Worker.Origin). It
	// is empty if the worker is reachable at Address.
	Origin string `json:"origin,omitempty"`
	// Lanes lists, in ascending order, the lanes (fixed slices of the global batch) that the worker computes.
	Lanes []int `json:"lanes"`
	// Release is the worker's lockstep release. It is empty if it was not recorded.
	Release string `json:"release,omitzero" log:"5"`
}

// Checkpoint describes a saved training state of a job.
type Checkpoint struct {
	Cursor Cursor `json:"cursor"`
	// SHA256 is the hex checksum of the file, the same on every worker.
	SHA256 string `json:"sha256"`
	Bytes  int64  `json:"bytes"`
	// Since identifies the version of the numerics that produced the file, because another version may produce a
	// different file at the same training position. It is the value that Job.EditionSince had when the file was first
	// reported.
	Since uint64 `json:"since,omitempty"`
	// Workers lists the workers that have the file on disk, in the order in which they reported it.
	Workers []string `json:"workers"`
	// Complete is set once all of the job's members have the file, or once any member has it while the job is being
	// suspended. From then on, the job must not restart from an earlier state. A job continues from an incomplete
	// checkpoint if a worker that has it is free, but does not wait for such a worker.
	Complete bool `json:"complete,omitempty"`
	// Copied is set on the newest checkpoint that has been copied to storage that survives the loss of the workers.
	Copied bool `json:"copied,omitempty"`
	// Stored is set on the newest checkpoint of which a quorum of the coordinators has a copy.
	Stored bool `json:"stored,omitempty"`
}

// Number is a float64 that can be encoded as JSON even if it is NaN or infinite.
type Number float64

// MarshalJSON writes a number, or "NaN", "+Inf", "-Inf" as strings.
func (n Number) MarshalJSON() ([]byte, error) {
	if f := float64(n); math.IsNaN(f) || math.IsInf(f, 0) {
		return []byte(strconv.Quote(strconv.FormatFloat(f, 'g', -1, 64))), nil
	}
	return json.Marshal(float64(n))
}

// UnmarshalJSON reads what MarshalJSON writes.
func (n *Number) UnmarshalJSON(b []byte) error {
	var s string
	if json.Unmarshal(b, &s) != nil {
		return json.Unmarshal(b, (*float64)(n))
	}
	f, err := strconv.ParseFloat(s, 64)
	*n = Number(f)
	return err
}

// EpochResult holds the measurements of one finished epoch.
type EpochResult struct {
	Epoch        int32             `json:"epoch"`
	TrainLoss    Number            `json:"train_loss"`
	TrainMetrics map[string]Number `json:"train_metrics,omitempty"`
	// TestLoss is nil if the job has no test data. If it has validation data, the test
	// data is evaluated only once, when the job is done, for the epoch whose parameters
	// became the model.
	TestLoss    *Number           `json:"test_loss,omitempty"`
	TestMetrics map[string]Number `json:"test_metrics,omitempty"`
	// ValidationLoss is nil if the job has no validation data.
	ValidationLoss    *Number           `json:"validation_loss,omitempty"`
	ValidationMetrics map[string]Number `json:"validation_metrics,omitempty"`
	// Seconds is the wall time of the epoch.
	Seconds Number `json:"seconds"`
	// GlobalStep counts the steps done since the job began.
	GlobalStep int64 `json:"global_step"`
	// RepeatedSteps counts the steps since the job began that were computed again because a gradient overflowed.
	RepeatedSteps int64 `json:"repeated_steps,omitempty"`
	// RefitSteps is the number of steps for which the job trains again on all records after its last epoch
	// (data.refit), or 0.
	RefitSteps int64 `json:"refit_steps,omitempty"`
	// Kept is true if the parameters after this epoch were the best so far. It is set only for jobs that restore their
	// best parameters at the end of training.
	Kept bool `json:"kept,omitempty"`
	// Uncalibrated holds the epoch's original results, if the other fields have been replaced with the results of the
	// calibrated model.
	Uncalibrated *EpochResult `json:"uncalibrated,omitempty"`
	// Start holds the evaluation of the job's initial weights. It is set in the first epoch, and in the last epoch of a
	// job that has succeeded.
	Start *EpochResult `json:"start,omitempty"`
	// Seen is used only in the evaluation of the job's initial weights (see Start). It means that these weights may
	// already have been trained on the records that they were evaluated on.
	Seen bool `json:"seen,omitempty"`
}

// Event is one line of a job's log.
type Event struct {
	At time.Time `json:"at"`
	// Node is the coordinator or worker that reported the event.
	Node    string `json:"node"`
	Message string `json:"message"`
	// Routine marks frequent events, which are dropped first when the log is full.
	Routine bool `json:"routine,omitempty"`
	// Step is set if the job lost a worker and continued. It is the last global step that the job had reported.
	Step *int64 `json:"step,omitzero" log:"8"`
}

// Suspension records that a worker was kept out of a job for a while.
type Suspension struct {
	// Incarnation identifies the worker process that was kept out. Restarting the worker ends the suspension.
	Incarnation string `json:"incarnation"`
	// Times counts the suspensions, each of which lasts twice as long as the one before.
	Times int `json:"times"`
	// Until is when the latest suspension ends.
	Until time.Time `json:"until"`
}

// Blame is one worker's report that the job's all-reduce ring has broken.
type Blame struct {
	// Worker is the member that made the report. It is empty if the leader itself noticed the failure.
	Worker string `json:"worker"`
	// Suspect is the ring neighbor with which communication failed. It is empty if that is unknown.
	Suspect string `json:"suspect,omitempty"`
	Error   string `json:"error"`
}
