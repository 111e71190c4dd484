package pipe

import (
	"errors"

	"github.com/lockstep-ml/lockstep/internal/app/usererr"
	"github.com/lockstep-ml/lockstep/internal/transport/join"
	"github.com/lockstep-ml/lockstep/pkg/client"
)

// Kind tells a parent how to react to an error. It treats a kind that it does not know as Other.
type Kind string

// These are the kinds of errors.
const (
	Invalid      Kind = "invalid"       // correct the flags, the job or the data
	Unreachable  Kind = "unreachable"   // try again when the cluster answers
	JobFailed    Kind = "job_failed"    // the job has ended without a model
	JobCancelled Kind = "job_cancelled" // somebody else has cancelled it
	Interrupted  Kind = "interrupted"   // the message says what is kept
	Other        Kind = "other"
)

// Error says why a command or a request has failed.
type Error struct {
	Kind    Kind   `json:"kind"`
	Message string `json:"message"`
	// Remedy says what to do, unless Message does.
	Remedy string `json:"remedy,omitempty"`
}

// Fail sends an error.
func (p *Pipe) Fail(err error) {
	message, remedy := usererr.Split(err)
	_ = p.Send(Event{Error: &Error{kindOf(err), join.Redact(message), join.Redact(remedy)}}) // nobody is left to tell
}

// WithKind gives err a kind that its type does not show.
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
