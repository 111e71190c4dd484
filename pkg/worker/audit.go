package worker

import (
	"encoding/json"
	"fmt"
	"os"
	"sync"

	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// audit logs which training records each step used, as one JSON object per line:
//
//	{"computed":{"job":…,"gen":…,"attempt":…,"epoch":…,"step":…,"lane":…,"records":[…]}}
//	{"committed":{"job":…,"gen":…,"attempt":…,"epoch":…,"step":…}}
//
// Records are numbered in shard order. For a preshuffled job, shard.Manifest.FileIndex maps these numbers to positions
// in the original files.
//
// A "computed" line is written for each lane (slice of the global batch) before its gradient is all-reduced. A
// "committed" line is written after this worker has finished the step. If a step was attempted several times, only the
// last committed attempt counts. The lines survive kill -9 of the worker, but not necessarily a crash of the machine. A
// nil audit writes nothing.
type audit struct {
	mu   sync.Mutex // guards file
	file *os.File
}

type auditStep struct {
	Job        string  `json:"job"`
	Generation uint64  `json:"gen"`
	Attempt    int     `json:"attempt"`
	Epoch      int     `json:"epoch"`
	Step       int     `json:"step"`
	Lane       *int    `json:"lane,omitempty"`
	Records    []int64 `json:"records,omitempty"`
}

// openAudit returns an audit that appends to path, or nil if path is empty.
func openAudit(path string) (*audit, error) {
	if path == "" {
		return nil, nil
	}
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o644)
	if err != nil {
		return nil, fmt.Errorf("cannot write the file of --audit: %w", err)
	}
	return &audit{file: f}, nil
}

// computed logs which records a batch contains, for one attempt at a step. It writes one line for each lane (slice of
// the global batch).
func (a *audit) computed(job string, gen uint64, attempt int, b *nn.Batch) error {
	if a == nil {
		return nil
	}
	for i, lane := range b.Lanes {
		s := auditStep{job, gen, attempt, b.Epoch, b.Step, &lane, b.Records[b.Rows[i]:b.Rows[i+1]]}
		if err := a.write(map[string]auditStep{"computed": s}); err != nil {
			return err
		}
	}
	return nil
}

// committed records that this worker has finished the step.
func (a *audit) committed(job string, gen uint64, at position) error {
	if a == nil {
		return nil
	}
	s := auditStep{Job: job, Generation: gen, Attempt: at.Attempt, Epoch: at.Epoch, Step: at.Step}
	return a.write(map[string]auditStep{"committed": s})
}

func (a *audit) write(line any) error {
	text, err := json.Marshal(line)
	if err != nil {
		return fmt.Errorf("cannot write the file of --audit: %w", err)
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if _, err := a.file.Write(append(text, '\n')); err != nil {
		return fmt.Errorf("cannot write the file of --audit: %w", err)
	}
	return nil
}

func (a *audit) close() error {
	if a == nil {
		return nil
	}
	return a.file.Close()
}
