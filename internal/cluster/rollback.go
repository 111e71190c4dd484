package cluster

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// This file rolls a job back after a worker has computed wrong results.
//
// Only a sample of the steps is verified. The worker may therefore have been wrong before it was caught, and its
// gradients have reached every replica. The only training states that it cannot have affected are those from before it
// joined the job.
//
// The job returns to such a state under a new key. Changing the key invalidates all other states at once, whether they
// are in memory, on disks, in S3 or on their way to the coordinators.

const (
	// maxFallbacks is the number of older checkpoints that the coordinators keep for rollbacks.
	maxFallbacks = 2
	// maxTracked is the maximum number of workers for which a job records when they first contributed to it.
	maxTracked = 1024
)

// Provenance records which workers have contributed to which of a job's checkpoints. If a worker turns out to compute
// wrong results, the job can then be rolled back to a checkpoint from before that worker joined.
type Provenance struct {
	// VerifyAll means that a second worker recomputes every lane (slice of the batch), whenever the job has at least
	// two workers.
	VerifyAll bool `json:"verify_all,omitempty"`
	// Since maps each worker id to the number of the first generation (set of workers) in which the worker may have
	// contributed a result that nobody verified. An entry with the key "" applies to all workers.
	Since map[string]uint64 `json:"since,omitempty"`
	// Fallbacks lists, oldest first, the stored checkpoints from just before new workers joined the job. The job can be
	// rolled back to them.
	Fallbacks []Fallback `json:"fallbacks,omitempty"`
	// Rollbacks lists the global step to which each past rollback returned.
	Rollbacks []int64 `json:"rollbacks,omitempty"`
	// Cause explains the last rollback.
	Cause string `json:"cause,omitempty"`
}

// Fallback is a checkpoint that is kept so that the job can be rolled back to it. The field Before is the number of a
// generation (set of workers) that began after the checkpoint was stored.
type Fallback struct {
	Checkpoint Checkpoint `json:"checkpoint"`
	Before     uint64     `json:"before"`
}

// track records which workers of a Start operation are new to the job. If there are any, it keeps the currently stored
// checkpoint as a rollback target, because the new workers have not affected that checkpoint.
func (j *Job) track(o *Start) {
	p := &j.Provenance
	if p.VerifyAll && len(o.Members) > 1 || p.Since[""] > 0 {
		return
	}
	since := map[string]uint64{}
	for _, m := range o.Members {
		since[m.Worker] = o.Generation
	}
	maps.Copy(since, p.Since)
	if len(since) == len(p.Since) {
		return
	}
	p.Since = since
	if len(since) > maxTracked {
		p.Since[""] = o.Generation
	}
	if k := j.stored(); k != nil {
		p.Fallbacks = append(slices.Clip(p.Fallbacks), Fallback{*k, o.Generation})
		p.Fallbacks = p.Fallbacks[max(0, len(p.Fallbacks)-maxFallbacks):]
	}
}

// unaffected returns the newest stored checkpoint to which none of the given workers has contributed. If there is none,
// it returns the zero Fallback, which stands for the start of training.
func (j *Job) unaffected(workers []string) (newest Fallback) {
	all := slices.Clone(j.Provenance.Fallbacks)
	if k := j.stored(); k != nil {
		all = append(all, Fallback{*k, j.Generation + 1})
	}
	for _, f := range all {
		earlier := func(w string) bool { since, ok := j.Provenance.Since[w]; return ok && since < f.Before }
		if !earlier("") && !slices.ContainsFunc(workers, earlier) {
			newest = f
		}
	}
	return newest
}

// rollBack returns the job to the given checkpoint, and discards all later progress.
func (j *Job) rollBack(to Fallback) {
	k, p := to.Checkpoint, &j.Provenance
	j.Checkpoints = nil
	if k.Stored {
		k.Workers, k.Copied = nil, false
		j.Checkpoints = []Checkpoint{k}
	}
	j.Cursor, j.Reached, j.Model, j.ModelParts, j.Abandoned = k.Cursor, k.Cursor, Blob{}, nil, nil
	j.dropOptimizer()
	j.History = slices.Clip(j.History[:len(j.History)-len(Since(j.History, int(k.Cursor.Epoch)))])
	p.Fallbacks = slices.DeleteFunc(slices.Clone(p.Fallbacks), func(f Fallback) bool { return f.Before >= to.Before })
	p.Since = maps.Clone(p.Since)
	maps.DeleteFunc(p.Since, func(_ string, since uint64) bool { return since >= to.Before })
	p.Rollbacks = append(slices.Clip(p.Rollbacks), int64(k.Cursor.Epoch)*j.StepsPerEpoch+k.Cursor.Step)
	// A new key invalidates every training state that was saved under the old key.
	token, _, _ := strings.Cut(strings.TrimPrefix(j.Key[min(len(j.ID), len(j.Key)):], "."), "-")
	j.Key = fmt.Sprintf("%s.%s-%d", j.ID, token, len(p.Rollbacks))
	j.Turn.Saving, j.Crashes = false, nil
	j.Generation++ // Advance the generation, so that worker reports that are still in flight are rejected as stale.
	j.Members, j.Invited, j.Blames, j.Warnings, j.Attempts, j.Trial = nil, nil, nil, nil, 0, Trial{}
}

// Mismatch is the operation that records that workers got different results for a computation that must be
// bit-identical. The job is rolled back to a checkpoint that the suspected workers have not affected.
//
// If a majority has outvoted the suspected workers, they get no more jobs until they restart. Otherwise it is unknown
// which worker is wrong, and the job fails.
type Mismatch struct {
	Job string `json:"job"`
	// Key is the job's unique key as the reporting worker knows it, and must equal Job.Key. The rollback changes the
	// key, so only the first of several reports takes effect.
	Key      string   `json:"key"`
	Worker   string   `json:"worker"`
	Suspects []string `json:"suspects"`
	Outvoted bool     `json:"outvoted,omitempty"`
	Error    string   `json:"error"`
}

func (*Mismatch) kind() string { return "mismatch" }

func (o *Mismatch) apply(s *State, c Command) (string, error) {
	return s.change(o.Job, func(j *Job) error {
		if o.Key != j.Key || len(o.Suspects) == 0 {
			return fmt.Errorf("%w: the job was rolled back already", ErrStale)
		}
		text := strings.ToValidUTF8(o.Error[:min(len(o.Error), maxMessage)], "")
		if j.Phase == Succeeded {
			j.log(c.At, o.Worker, "reported after the job had succeeded: %s; train it again and compare the hashes", text)
			return nil
		}
		if o.Outvoted {
			s.quarantine(j, o.Suspects)
			j.ExcludedFor = Blame{Worker: o.Suspects[0], Error: text}
		}
		s.discard(j.Key)
		j.rollBack(j.unaffected(o.Suspects))
		j.Provenance.Cause = fmt.Sprintf("%s; the job went back to %s, which is unaffected", text, s.position(j.Cursor))
		j.log(c.At, o.Worker, "%s", j.Provenance.Cause)
		switch {
		case j.Phase.Ended():
		case o.Outvoted:
			j.enter(Waiting, "rolled back")
		default:
			// Raise the preferred number of workers, so that a resumed job has enough of them to identify the faulty
			// worker by majority vote.
			j.Error, j.PreferWorkers = j.Provenance.Cause, max(j.PreferWorkers, toOutvote)
			j.end(c, Failed, "failed: "+j.Error)
		}
		return nil
	})
}

// quarantine keeps the given members of j out of all jobs until they restart.
func (s *State) quarantine(j *Job, workers []string) {
	faulty := map[string]string{}
	maps.Copy(faulty, s.faulty)
	for _, id := range workers {
		if m := j.Member(id); m != nil {
			faulty[id] = m.Incarnation
		}
	}
	s.faulty = faulty
}

// Quarantined reports whether a worker was caught computing wrong results. The argument incarnation identifies the
// worker's process, because the quarantine ends when the worker restarts.
func (s *State) Quarantined(worker, incarnation string) bool {
	faulty, ok := s.faulty[worker]
	return ok && faulty == incarnation
}

// quarantineNote returns a suffix for the status message of a waiting job that lists the quarantined workers. It
// returns "" if there are none.
func (p *planner) quarantineNote() string {
	if len(p.faulty) == 0 {
		return ""
	}
	return fmt.Sprintf("; computed wrongly and excluded until restarted: %s", strings.Join(slices.Sorted(slices.Values(p.faulty)), ", "))
}

// toOutvote is the number of workers that is needed to identify a faulty worker by majority vote.
const toOutvote = 3
