package pipe

import (
	"errors"

	"github.com/lockstep-ml/lockstep/internal/transport/join"
	"github.com/lockstep-ml/lockstep/internal/userio/usererr"
	"github.com/lockstep-ml/lockstep/pkg/client"
)

// Kind classifies an error, so that the parent process can decide how to react. A parent treats an unknown kind as
// Other.
type Kind string

// These are the kinds of errors.
const (
	Invalid      Kind = "invalid"       // Invalid means that the user must correct the flags, the job or the data.
	Unreachable  Kind = "unreachable"   // Unreachable means that the cluster did not answer. The call can be retried later.
	JobFailed    Kind = "job_failed"    // JobFailed means that the job ended without producing a model.
	JobCancelled Kind = "job_cancelled" // JobCancelled means that somebody else cancelled the job.
	// Interrupted means that the command was interrupted. The message explains which work was saved.
	Interrupted Kind = "interrupted"
	Other       Kind = "other"
)

// Error reports to the parent process why a command or a request failed.
type Error struct {
	Kind    Kind   `json:"kind"`
	Message string `json:"message"`
	// Remedy is advice for the user. It is empty if there is none, or if Message already includes it.
	Remedy string `json:"remedy,omitempty"`
}

// Fail sends an error event to the parent process.
func (p *Pipe) Fail(err error) {
	message, remedy := usererr.Split(err)
	// If sending fails, the parent is gone and there is nobody to report that to.
	_ = p.Send(Event{Error: &Error{kindOf(err), join.Redact(message), join.Redact(remedy)}})
}

// WithKind wraps an error with an explicit [Kind], for cases in which the kind cannot be derived from the error's type.
func WithKind(err error, kind Kind) error { return kindError{err, kind} }

type kindError struct {
	error
	kind Kind
}

func (e kindError) Unwrap() error { return e.error }

func kindOf(err error) Kind {
	var marked kindError
	switch {
	case errors.As(err, new(usererr.Interruption)):
		return Interrupted
	case errors.As(err, &marked):
		return marked.kind
	case usererr.IsUsage(err):
		return Invalid
	case errors.Is(err, client.ErrUnreachable), errors.Is(err, join.ErrUnreachable):
		return Unreachable
	}
	return Other
}
