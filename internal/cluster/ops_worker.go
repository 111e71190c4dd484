package cluster

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/downsample"
)

// This file holds the operations that record reports from workers.

// current returns ErrStale if a report from the given generation (set of workers) is outdated, because the job has
// since moved to another generation or is neither running nor waiting.
func (j *Job) current(generation uint64) error {
	if !j.Phase.Holds() || generation != j.Generation {
		return fmt.Errorf("%w: a worker's report was ignored, because the job has stopped or changed workers since then "+
			"(the report is for generation %d; the job is %s at generation %d)", ErrStale, generation, j.Phase, j.Generation)
	}
	return nil
}

// Progress reports how far a job's workers have trained.
type Progress struct {
	Job        string `json:"job"`
	Generation uint64 `json:"generation"`
	Cursor     Cursor `json:"cursor"`
	// History holds the results of the epochs that were finished since the last report. It may also repeat earlier
	// epochs.
	History []EpochResult `json:"history,omitempty"`
	// Waited is how long the workers have waited for the job's client since the last report.
	Waited time.Duration `json:"waited,omitzero" log:"5"`
}

func (*Progress) kind() string { return "progress" }

func (o *Progress) apply(s *State, c Command) (string, error) {
	return s.change(o.Job, func(j *Job) error {
		if err := j.current(o.Generation); err != nil {
			return err
		}
		j.excludeClientWait(c.At, o.Waited)
		if t := &j.Turn; !t.Began.IsZero() && t.Trains.IsZero() && o.Cursor.Compare(j.Cursor) > 0 {
			t.Trains = c.At
		}
		j.recordTiming(c.At, o.Cursor)
		j.advance(o.Cursor)
		j.extend(o.History)
		return nil
	})
}

// advance records the training position that the workers have reported. If the position has changed, it resets the
// job's count of starts without progress.
func (j *Job) advance(to Cursor) {
	if to != j.Reached {
		j.Attempts = 0
	}
	j.Reached = to
	if to.Compare(j.Cursor) > 0 {
		j.Cursor = to
	}
}

// extend appends the results of new epochs to the job's history.
func (j *Job) extend(history []EpochResult) { j.History = Continue(j.History, history) }

// Epochs returns the number of epochs that a history covers, including epochs that were dropped from it by
// downsampling.
func Epochs(history []EpochResult) int {
	if len(history) == 0 {
		return 0
	}
	return int(history[len(history)-1].Epoch) + 1
}

// Since takes a job's per-epoch results, and returns those that follow the first n epochs.
func Since(history []EpochResult, n int) []EpochResult {
	i := len(history)
	for i > 0 && int(history[i-1].Epoch) >= n {
		i--
	}
	return history[i:]
}

// Continue appends new epoch results to a job's history, and skips the epochs that the history already covers. The
// history of a very long job is downsampled, so only some of its epochs are kept.
func Continue(history, more []EpochResult) []EpochResult {
	later := Since(more, Epochs(history))
	if len(later) == 0 {
		return history
	}
	return downsample.Epochs(append(slices.Clip(history), later...), func(e EpochResult) (int, bool) { return int(e.Epoch), e.Kept })
}

// addTestResults copies the results that become available only at the end of training into the job's existing history.
// There are three kinds:
//
//   - the test results of a job that has validation data
//   - the results of a calibrated model
//   - the evaluation of the initial weights, which is attached to the last epoch
func (j *Job) addTestResults(history []EpochResult) {
	own := slices.Clone(j.History)
	for _, e := range history {
		i, found := slices.BinarySearchFunc(own, e.Epoch, func(r EpochResult, epoch int32) int { return cmp.Compare(r.Epoch, epoch) })
		if found && e.Uncalibrated != nil {
			own[i].ValidationLoss, own[i].ValidationMetrics, own[i].Uncalibrated = e.ValidationLoss, e.ValidationMetrics, e.Uncalibrated
		}
		if found && (own[i].TestLoss == nil || e.Uncalibrated != nil) {
			own[i].TestLoss, own[i].TestMetrics = e.TestLoss, e.TestMetrics
		}
		if found && e.Start != nil {
			own[i].Start = e.Start
		}
	}
	j.History = own
}

// Saved is the operation that records that a worker has written a checkpoint to its disk.
type Saved struct {
	Job    string `json:"job"`
	Worker string `json:"worker"`
	Cursor Cursor `json:"cursor"`
	SHA256 string `json:"sha256"`
	Bytes  int64  `json:"bytes"`
	// Copied means that the worker has also copied the checkpoint to storage that survives the loss of its disk.
	Copied bool `json:"copied,omitempty"`
	// Key is the job's unique key as the worker knows it. If it is set, it must equal Job.Key. A rollback changes the
	// key, so reports from before the rollback are ignored.
	Key string `json:"key,omitempty"`
}

func (*Saved) kind() string { return "saved" }

func (o *Saved) apply(s *State, c Command) (string, error) {
	return s.change(o.Job, func(j *Job) error {
		if o.Worker == "" || o.SHA256 == "" {
			return fmt.Errorf("%w: the report of a checkpoint lacks the worker or the checksum", ErrInvalid)
		}
		if o.Known(j) || o.Key != "" && o.Key != j.Key {
			return nil
		}
		// Workers must produce identical files at the same position. A different checksum is legitimate only after the
		// job has switched to another version of the numerics.
		points := slices.Clone(j.Checkpoints)
		i, found := o.find(points)
		switch {
		case !found:
			points = slices.Insert(points, i, o.checkpoint(j))
		case points[i].SHA256 != o.SHA256 && points[i].Since != j.EditionSince && !points[i].Stored:
			points[i] = o.checkpoint(j)
		case points[i].SHA256 != o.SHA256:
			j.log(c.At, c.Node, "the checkpoint of worker %s at %s has sha256 %s, others have %s: one of the machines computes or stores wrong data",
				o.Worker, s.position(o.Cursor), o.SHA256, points[i].SHA256)
			return nil
		}
		k := &points[i]
		if !slices.Contains(k.Workers, o.Worker) {
			k.Workers = append(slices.Clone(k.Workers), o.Worker)
		}
		// A checkpoint is complete once all of the job's workers have it. While the job is being suspended, one worker
		// is enough, because the workers may stop one step apart.
		if !k.Complete && (k.heldByAll(j.Members) || j.Turn.Saving) {
			k.Complete = true
			j.append(Event{At: c.At, Node: c.Node, Routine: true,
				Message: fmt.Sprintf("checkpoint at %s registered, sha256 %.12s, %d bytes", j.checkpointPosition(s, k.Cursor), k.SHA256, k.Bytes)})
		}
		if o.Copied {
			copied(points, i)
		}
		j.Checkpoints = trim(points)
		return nil
	})
}

// find returns the index of the reported checkpoint in a list that is sorted by training position. If the checkpoint is
// not in the list, find returns the index at which to insert it.
func (o *Saved) find(points []Checkpoint) (i int, found bool) {
	return slices.BinarySearchFunc(points, o.Cursor, func(k Checkpoint, at Cursor) int { return k.Cursor.Compare(at) })
}

// Known reports whether the job has already recorded everything in this report, so that applying the report would
// change nothing.
func (o *Saved) Known(j *Job) bool {
	i, found := o.find(j.Checkpoints)
	copyKnown := !o.Copied || slices.ContainsFunc(j.Checkpoints[i:], Checkpoint.hasCopy)
	if !found {
		// The report also changes nothing if the job's list of checkpoints is full and the reported checkpoint is older
		// than all of them, because it would be dropped at once.
		return i == 0 && len(j.Checkpoints) == MaxCheckpoints && copyKnown
	}
	k := j.Checkpoints[i]
	return k.SHA256 == o.SHA256 && slices.Contains(k.Workers, o.Worker) && copyKnown
}

// checkpoint converts a worker's report of a saved checkpoint into a Checkpoint record. The record's list of workers
// that have the file is still empty.
func (o *Saved) checkpoint(j *Job) Checkpoint {
	return Checkpoint{Cursor: o.Cursor, SHA256: o.SHA256, Bytes: o.Bytes, Since: j.EditionSince}
}

// trim drops the oldest checkpoints until at most MaxCheckpoints remain. It never drops the newest complete checkpoint,
// or a durable one.
func trim(points []Checkpoint) []Checkpoint {
	for len(points) > MaxCheckpoints {
		drop := 0
		for points[drop].durable() || points[drop].Complete && !slices.ContainsFunc(points[drop+1:], func(k Checkpoint) bool { return k.Complete }) {
			drop++
		}
		points = slices.Delete(points, drop, drop+1)
	}
	return points
}

func (k *Checkpoint) heldBy(workers []string) bool {
	return slices.ContainsFunc(k.Workers, func(w string) bool { return slices.Contains(workers, w) })
}

func (k *Checkpoint) heldByAll(members []Member) bool {
	return len(members) > 0 && !slices.ContainsFunc(members, func(m Member) bool { return !slices.Contains(k.Workers, m.Worker) })
}

// Broken is the operation that records a report that the all-reduce ring of a job's current workers has broken.
type Broken struct {
	Job        string `json:"job"`
	Generation uint64 `json:"generation"`
	Blame      Blame  `json:"blame"`
}

func (*Broken) kind() string { return "broken" }

func (o *Broken) apply(s *State, c Command) (string, error) {
	return s.change(o.Job, func(j *Job) error {
		if err := j.current(o.Generation); err != nil {
			return err
		}
		if j.Turn.Saving || len(j.Blames) >= maxBlames || slices.ContainsFunc(j.Blames, func(b Blame) bool {
			return b.Worker == o.Blame.Worker && b.Suspect == o.Blame.Suspect
		}) {
			return nil
		}
		if j.BrokenAt.IsZero() {
			j.BrokenAt = c.At
		}
		j.Blames = append(slices.Clone(j.Blames), o.Blame)
		text := "the ring broke"
		if o.Blame.Suspect != "" {
			text += " at " + o.Blame.Suspect
		}
		j.log(c.At, cmp.Or(o.Blame.Worker, c.Node), "%s: %s", text, o.Blame.Error)
		return nil
	})
}

// Done is the operation that records the end of training, after the last epoch or by early stopping.
type Done struct {
	Job        string        `json:"job"`
	Generation uint64        `json:"generation"`
	WeightsSHA string        `json:"weights_sha256"`
	History    []EpochResult `json:"history,omitempty"`
	// Stopped gives the reason for stopping early; empty if the job ran to its end.
	Stopped string `json:"stopped,omitempty"`
}

func (*Done) kind() string { return "done" }

func (o *Done) apply(s *State, c Command) (string, error) {
	return s.change(o.Job, func(j *Job) error {
		if j.Phase == Succeeded && o.Generation == j.Generation {
			return nil // This is a duplicate report.
		}
		if err := j.current(o.Generation); err != nil {
			return err
		}
		if o.WeightsSHA == "" {
			return fmt.Errorf("%w: the report that the job has finished lacks the checksum of the weights", ErrInvalid)
		}
		j.advance(Cursor{Epoch: int32(j.Epochs)})
		j.extend(o.History)
		j.addTestResults(o.History)
		j.WeightsSHA = o.WeightsSHA
		if j.Model.SHA256 != o.WeightsSHA {
			j.Model, j.ModelParts = Blob{}, nil
		}
		j.unstore()
		j.Provenance.Since, j.Provenance.Fallbacks = nil, nil
		if o.Stopped != "" {
			j.end(c, Succeeded, o.Stopped)
			j.log(c.At, c.Node, "%s", o.Stopped)
		} else {
			j.end(c, Succeeded, "succeeded")
		}
		j.log(c.At, c.Node, "succeeded: weights sha256 %s", o.WeightsSHA)
		return nil
	})
}

// Fail is the operation that records an error. Either the whole job cannot continue, or it cannot continue with one
// particular worker. If that worker has been invited but has not joined the job yet, Generation is ignored.
type Fail struct {
	Job        string `json:"job"`
	Generation uint64 `json:"generation"`
	Worker     string `json:"worker"` // empty if the leader itself ends the job
	Error      string `json:"error"`
	// WorkerOnly means that only this worker has failed. The job continues without the worker until the worker
	// restarts.
	WorkerOnly bool `json:"worker_only,omitempty"`
	// History holds the results of the epochs that were finished before the failure. It is a pointer so that Fail
	// values can be compared with ==.
	History *[]EpochResult `json:"history,omitempty"`
}

func (*Fail) kind() string { return "fail" }

func (o *Fail) apply(s *State, c Command) (string, error) {
	return s.change(o.Job, func(j *Job) error {
		text := strings.ToValidUTF8(o.Error[:min(len(o.Error), maxMessage)], "")
		// If the worker is only invited and has not joined yet, exclude it and keep the job running. The job's own
		// workers are training without this error.
		if i := j.Invitation(o.Worker); i != nil {
			j.exclude(c, o.Worker, i.Incarnation, text)
			j.uninvite(map[string]bool{o.Worker: true})
			return nil
		}
		if err := j.current(o.Generation); err != nil {
			return err
		}
		if !o.WorkerOnly {
			if o.History != nil {
				j.extend(*o.History)
			}
			j.Error = text
			if o.Worker != "" {
				j.Error = fmt.Sprintf("worker %s: %s", o.Worker, text)
			}
			j.end(c, Failed, "failed: "+j.Error)
			j.log(c.At, cmp.Or(o.Worker, c.Node), "failed: %s", text)
			return nil
		}
		m := j.Member(o.Worker)
		if m == nil {
			return fmt.Errorf("%w: worker %s is not one of the workers that train the job", ErrInvalid, o.Worker)
		}
		j.exclude(c, o.Worker, m.Incarnation, text)
		return nil
	})
}

// exclude keeps a worker out of the job because of an error on that worker. The exclusion applies only to the given
// process (incarnation), so it ends when the worker restarts.
func (j *Job) exclude(c Command, worker, incarnation, text string) {
	excluded := map[string]string{}
	maps.Copy(excluded, j.Excluded)
	excluded[worker] = incarnation
	j.Excluded, j.ExcludedFor = excluded, Blame{Worker: worker, Error: text}
	j.log(c.At, worker, "excluded until this worker restarts or the job is resumed: %s", text)
}
