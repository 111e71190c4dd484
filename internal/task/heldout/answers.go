package heldout

import (
	"slices"
	"sync"
)

// Answers compares what a language model generates with the answers of held-out conversations.
type Answers struct {
	// Answers is the number of answers that each model wrote.
	Answers int `json:"answers"`
	// They belong to a random sample of Sampled of the Records that have answers. Both are 0 in the files of release 0.5, which took the first ones.
	Sampled int   `json:"sampled,omitempty"`
	Records int64 `json:"records,omitempty"`
	// Scores has those that apply to the expected answers.
	Scores []Score `json:"scores"`
	// Changed has some answers of the start model that training changed.
	Changed []Change `json:"changed,omitempty"`
}

// Score is a number of answers out of Of, or with Of 0 a metric from 0 to 100.
type Score struct {
	Name string `json:"name"`
	Of   int    `json:"of,omitempty"`
	// Start is that of the model before training; nil if it is not known.
	Start *float64 `json:"start,omitempty"`
	Model float64  `json:"model"`
}

// Change is an answer before and after training. Long texts are shortened.
type Change struct {
	// Prompt is the end of what the model read, without special tokens.
	Prompt   string `json:"prompt"`
	Expected string `json:"expected"`
	Start    string `json:"start"`
	Model    string `json:"model"`
}

// maxLogged is the number of jobs in a ChangeLog.
const maxLogged = 100

// ChangeLog keeps Result.Changed of a worker's latest jobs, which their model files lack. It is safe for concurrent use.
type ChangeLog struct {
	mu   sync.Mutex
	jobs []loggedJob // the latest first
}

type loggedJob struct {
	id      string
	changed []Change
}

// Add keeps the changes of a job.
func (l *ChangeLog) Add(job string, changed []Change) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.jobs = slices.Insert(l.jobs[:min(len(l.jobs), maxLogged-1)], 0, loggedJob{job, changed})
}

// Of returns the changes of a job, or nil.
func (l *ChangeLog) Of(job string) []Change {
	l.mu.Lock()
	defer l.mu.Unlock()
	if i := slices.IndexFunc(l.jobs, func(j loggedJob) bool { return j.id == job }); i >= 0 {
		return l.jobs[i].changed
	}
	return nil
}
