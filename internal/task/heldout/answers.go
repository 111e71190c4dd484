package heldout

import (
	"slices"
	"sync"
)

// Answers holds the scores of a language model's generated answers against the expected answers in held-out
// conversations.
type Answers struct {
	// Answers is the number of answers that the trained model has generated. If the model before training is scored
	// too, it answers the same prompts.
	Answers int `json:"answers"`
	// Records is the number of held-out records that contain an answer, and Sampled is the size of the random sample
	// that was scored. Both are 0 in files of release 0.5, which scored the first records instead.
	Sampled int   `json:"sampled,omitempty"`
	Records int64 `json:"records,omitempty"`
	// Scores holds the scores that apply to the expected answers. For example, JSON validity is scored only if some are
	// JSON.
	Scores []Score `json:"scores"`
	// Changed holds a few examples of answers that training has changed.
	Changed []Change `json:"changed,omitempty"`
}

// Score is one measure of the quality of generated answers, before training (Start) and after training (Model). For a
// pass/fail check, these two fields count the answers that passed, and the field Of is the number of answers that were
// checked. If the field Of is 0, they hold a metric from 0 to 100 instead.
type Score struct {
	Name string `json:"name"`
	Of   int    `json:"of,omitempty"`
	// Start is the score of the model before training, or nil if it is not known.
	Start *float64 `json:"start,omitempty"`
	Model float64  `json:"model"`
}

// Change shows the answer to one prompt before and after training. Long texts are shortened.
type Change struct {
	// Prompt is the last part of the prompt, without special tokens.
	Prompt   string `json:"prompt"`
	Expected string `json:"expected"`
	Start    string `json:"start"`
	Model    string `json:"model"`
}

// maxLogged is the maximum number of jobs that a ChangeLog remembers.
const maxLogged = 100

// ChangeLog remembers the example answers (Result.Changed) of a worker's most recent jobs, because model files do not
// store them. It is safe for concurrent use.
type ChangeLog struct {
	mu   sync.Mutex
	jobs []loggedJob // most recent first
}

type loggedJob struct {
	id      string
	changed []Change
}

// Add stores the example answers of a job, and drops the oldest job if the log is full.
func (l *ChangeLog) Add(job string, changed []Change) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.jobs = slices.Insert(l.jobs[:min(len(l.jobs), maxLogged-1)], 0, loggedJob{job, changed})
}

// Of returns the example answers of a job, or nil if the job is not in the log.
func (l *ChangeLog) Of(job string) []Change {
	l.mu.Lock()
	defer l.mu.Unlock()
	if i := slices.IndexFunc(l.jobs, func(j loggedJob) bool { return j.id == job }); i >= 0 {
		return l.jobs[i].changed
	}
	return nil
}
