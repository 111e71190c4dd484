package cluster

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// What happens after a worker has computed wrongly.
//
// Verification samples steps, so the worker may have been wrong before it was caught, and its
// gradients have reached every replica. The only states that it cannot have affected are those
// from before it joined the job. The job returns to one of them under a new key, which voids all
// other states at once: in memory, on disks, in S3 and on their way to the coordinators.

const (
	// maxFallbacks is the number of older checkpoints that the coordinators keep for rollbacks.
	maxFallbacks = 2
	// maxTracked is the number of workers whose first generation a job remembers.
	maxTracked = 1024
)

// Provenance records which workers have affected which states of a job.
type Provenance struct {
	// VerifyAll means that a second worker recomputes every lane, if the generation has one.
	VerifyAll bool `json:"verify_all,omitempty"`
	// Since maps each worker to the first generation in which it may have contributed an
	// unverified result. The entry "" applies to all workers.
	Since map[string]uint64 `json:"since,omitempty"`
	// Fallbacks are stored checkpoints from before some of those generations, oldest first.
	Fallbacks []Fallback `json:"fallbacks,omitempty"`
	// Rollbacks has the global step to which each rollback returned.
	Rollbacks []int64 `json:"rollbacks,omitempty"`
	// Cause explains the last rollback.
	Cause string `json:"cause,omitempty"`
}

// Fallback is a checkpoint that was stored before a generation began.
type Fallback struct {
	Checkpoint Checkpoint `json:"checkpoint"`
	Before     uint64     `json:"before"`
}

// track records the members of the generation that begins.
func (j *Job) track(o *Start) {
	p := &j.Provenance
	if p.VerifyAll && len(o.Members) > 1 || p.Since[""] > 0 {
		return
	}
	since := map[string]uint64{}
	for _, m := range o.Members {
		since[m.Worker] = o.Generation
	}
	if maps.Copy(since, p.Since); len(since) == len(p.Since) {
		return
	}
	if p.Since = since; len(since) > maxTracked {
		p.Since[""] = o.Generation
	}
	if k := j.stored(); k != nil {
		p.Fallbacks = append(slices.Clip(p.Fallbacks), Fallback{*k, o.Generation})
		p.Fallbacks = p.Fallbacks[max(0, len(p.Fallbacks)-maxFallbacks):]
	}
}

// unaffected returns the newest stored checkpoint that none of the workers has affected. It is
// the zero Fallback if only the initial state is left.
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

// rollBack returns the job to a fallback.
func (j *Job) rollBack(to Fallback) {
	k, p := to.Checkpoint, &j.Provenance
	if j.Checkpoints = nil; k.Stored {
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
	token, _, _ := strings.Cut(strings.TrimPrefix(j.Key[min(len(j.ID), len(j.Key)):], "."), "-")
	j.Key = fmt.Sprintf("%s.%s-%d", j.ID, token, len(p.Rollbacks))
	j.Turn.Saving, j.Crashes = false, nil
	j.Generation++ // reports that are under way become stale
	j.Members, j.Invited, j.Blames, j.Warnings, j.Attempts, j.Trial = nil, nil, nil, nil, 0, Trial{}
}

// Mismatch reports that results differ that must be bit-identical. The job is rolled back. Workers
// that were outvoted get no more jobs until they restart. If none was, the job fails.
type Mismatch struct {
	Job string `json:"job"`
	// Key must be the job's key, so that only the first of several reports counts.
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
		j.Provenance.Cause = fmt.Sprintf("%s; the job went back to %s, which is unaffected", text, j.Cursor)
		j.log(c.At, o.Worker, "%s", j.Provenance.Cause)
		switch {
		case j.Phase.Ended():
		case o.Outvoted:
			j.enter(Waiting, "rolled back")
		default:
			j.Error, j.PreferWorkers = j.Provenance.Cause, max(j.PreferWorkers, toOutvote) // if it is resumed
			j.end(c, Failed, "failed: "+j.Error)
		}
		return nil
	})
}

// quarantine keeps members of j out of all jobs until they restart.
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

// Quarantined reports whether this process of a worker has computed wrongly.
func (s *State) Quarantined(worker, incarnation string) bool {
	faulty, ok := s.faulty[worker]
	return ok && faulty == incarnation
}

// quarantineNote names the quarantined workers for the reason of a waiting job, or returns "".
func (p *planner) quarantineNote() string {
	if len(p.faulty) == 0 {
		return ""
	}
	return fmt.Sprintf("; computed wrongly and excluded until restarted: %s", strings.Join(slices.Sorted(slices.Values(p.faulty)), ", "))
}

// toOutvote is the number of workers that can tell which of them computes wrongly.
const toOutvote = 3
