package cluster

import (
	"cmp"
	"encoding/json"
	"fmt"
	"math"
	"strconv"
	"time"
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

// Ended reports whether the job is over, unless a user resumes it.
func (p Phase) Ended() bool { return p == Succeeded || p == Failed || p == Cancelled }

// Holds reports whether the job's members are reserved for it: they train, or
// keep its state in memory until more workers come.
func (p Phase) Holds() bool { return p == Running || p == Waiting }

// Cursor is the progress of a job: steps [0, Step) of epoch Epoch are done.
type Cursor struct {
	Epoch int32 `json:"epoch"`
	Step  int64 `json:"step"`
}

// Compare returns -1 if c is before o, 0 if they are equal and 1 if c is after o.
func (c Cursor) Compare(o Cursor) int {
	return cmp.Or(cmp.Compare(c.Epoch, o.Epoch), cmp.Compare(c.Step, o.Step))
}

// Back returns the cursor one step earlier, where steps is the number of steps
// per epoch. The first cursor is returned unchanged.
func (c Cursor) Back(steps int64) Cursor {
	switch {
	case c.Step > 0:
		return Cursor{c.Epoch, c.Step - 1}
	case c.Epoch > 0:
		return Cursor{c.Epoch - 1, max(steps-1, 0)}
	}
	return c
}

// String formats the cursor like "epoch 2 step 100".
func (c Cursor) String() string { return fmt.Sprintf("epoch %d step %d", c.Epoch, c.Step) }

// Member is one worker of a generation. Members are listed in rank order.
type Member struct {
	Worker string `json:"worker"`
	// Incarnation identifies the worker's process: after a restart it is no longer a member.
	Incarnation string `json:"incarnation"`
	// Address is the host:port of its peer service.
	Address string `json:"address"`
	// Origin is that of Worker when the generation began.
	Origin string `json:"origin,omitempty"`
	// Lanes lists the lanes it owns, ascending.
	Lanes []int `json:"lanes"`
	// Release is the release of its program; empty if it was not recorded.
	Release string `json:"release,omitzero" log:"5"`
}

// Checkpoint is a saved state of a job.
type Checkpoint struct {
	Cursor Cursor `json:"cursor"`
	// SHA256 is the hex checksum of the file, the same on every worker.
	SHA256 string `json:"sha256"`
	Bytes  int64  `json:"bytes"`
	// Since is the job's EditionSince when the file was first reported. After a change
	// of edition, the same cursor may give another file.
	Since uint64 `json:"since,omitempty"`
	// Workers lists those that have the file on disk, in the order of their reports.
	Workers []string `json:"workers"`
	// Complete is set once every member of the generation has the file, or one that saves a suspended job. From then
	// on no generation may start from an earlier state. (A job continues from an
	// incomplete checkpoint if a worker that has it is free, but waits for none.)
	Complete bool `json:"complete,omitempty"`
	// Copied is set for the newest checkpoint of which there is a copy that outlives the workers.
	Copied bool `json:"copied,omitempty"`
	// Stored is set for the newest checkpoint that a quorum of the coordinators has.
	Stored bool `json:"stored,omitempty"`
}

// Number is a float64 that survives JSON when it is NaN or infinite.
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
	// RefitSteps is the length of the refit that follows the last epoch, or 0.
	RefitSteps int64 `json:"refit_steps,omitempty"`
	// Kept is set if the job restores its best parameters, and those after this
	// epoch were the best so far.
	Kept bool `json:"kept,omitempty"`
	// Uncalibrated is the result after the epoch, if those of the calibrated model have replaced it.
	Uncalibrated *EpochResult `json:"uncalibrated,omitempty"`
	// Start is the evaluation of the job's start weights. The first epoch has it, and the last
	// of a job that has succeeded.
	Start *EpochResult `json:"start,omitempty"`
	// Seen marks a Start that may have been trained on the evaluated records.
	Seen bool `json:"seen,omitempty"`
}

// Event is one line of a job's log.
type Event struct {
	At time.Time `json:"at"`
	// Node is the coordinator or worker that reported it.
	Node    string `json:"node"`
	Message string `json:"message"`
	// Routine events are frequent, so they are dropped first.
	Routine bool `json:"routine,omitempty"`
}

// Suspension records that a worker was kept out of a job for a while.
type Suspension struct {
	// Incarnation is the process that was kept out. After a restart the worker is welcome again.
	Incarnation string `json:"incarnation"`
	// Times counts the suspensions, each of which lasts twice as long as the one before.
	Times int `json:"times"`
	// Until is the end of the last one.
	Until time.Time `json:"until"`
}

// Blame is one member's report that its ring broke.
type Blame struct {
	// Worker is the member that reports; empty if the leader itself noticed.
	Worker string `json:"worker"`
	// Suspect is the neighbour that failed it; empty if unknown.
	Suspect string `json:"suspect,omitempty"`
	Error   string `json:"error"`
}
