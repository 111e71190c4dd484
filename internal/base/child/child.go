// Package child runs a function in a child process of the same program, so that the function cannot take down its
// caller by exhausting memory, hanging or crashing. This protects against accidents and bad input. It is not a sandbox,
// because the child has the same privileges as its parent.
//
// A program that starts children must check [Is] at the top of main, and call [Serve] if it returns true.
//
//	parent                              child
//	Task.Call --- request, on stdin --> Task.Do
//	          <-- progress reports ----
//	          <-- questions, answers -> Ask
//	          <-- result or error -----
//
// The child exits when its standard input is closed, so it does not outlive its parent. It measures its own memory
// every few milliseconds, and can exceed the limit by what it allocates between two measurements. On Linux it is also
// the first process that the kernel kills when the machine or the container runs out of memory.
//
// If several children together exceed the memory limit, the largest is killed and runs again after the others have
// finished. A task must therefore be repeatable. It fails for lack of memory only if it exceeds the limit on its own.
//
// A call costs one start of the program, and a gob-encoded copy of the request and the result.
package child

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/gob"
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/machine"
	"github.com/lockstep-ml/lockstep/internal/base/panics"
	"github.com/lockstep-ml/lockstep/internal/base/progress"
)

var (
	// ErrStart means that no child could be started. The request is not at fault: try again later.
	ErrStart = errors.New("cannot start a child process")
	// ErrMemory is the cause of a Failure if the child process exceeded its memory limit.
	ErrMemory = errors.New("out of memory")
)

// Failure is the error of a task that exceeded a limit or crashed. The caller should reject the task's request.
type Failure struct {
	// Cause is ErrMemory, progress.ErrStalled, a *panics.Error, or an error that describes how the process exited.
	Cause error
	// Doing describes what the task was doing according to its last progress report. It may be empty.
	Doing string
	// Trace is the stack trace of a panic, or the end of the child's output. It is meant for the log.
	Trace []byte
}

func (f *Failure) Error() string {
	if f.Doing == "" {
		return f.Cause.Error()
	}
	return fmt.Sprintf("%v, while %s", f.Cause, f.Doing)
}

// DefaultParallel is the default of Config.Parallel.
const DefaultParallel = 4

// Config configures how child processes are started and limited.
type Config struct {
	// Program is the path of the executable to start, as returned by [Program]. If it is empty, tasks run in the
	// caller's process without limits, and only a panic on the task's own goroutine becomes a Failure.
	Program string
	// Memory is the limit of all children together, in bytes. 0 means three quarters of the memory that this
	// process may use, or 16 GiB if that is unknown.
	Memory int64
	// Parallel is the maximum number of children at once; further calls wait.
	Parallel int
}

// Runner runs tasks in child processes. It is safe for concurrent use. A nil *Runner runs tasks in the current process
// instead.
type Runner struct {
	conf  Config
	stall time.Duration
	slots chan struct{}
	pool  *pool
}

// NewRunner returns a runner for child processes. The second argument is how long a child may go without reporting
// progress before it is killed.
func NewRunner(conf Config, stall time.Duration) *Runner {
	if conf.Program == "" {
		return nil
	}
	conf.Memory = cmp.Or(conf.Memory, machine.Memory()/4*3, 16<<30)
	return &Runner{conf, stall, make(chan struct{}, cmp.Or(conf.Parallel, DefaultParallel)), &pool{limit: conf.Memory, members: map[*member]bool{}}}
}

// Sibling returns a runner that shares r's memory limit but has a concurrency limit of its own, so its calls never
// queue behind r's calls.
func (r *Runner) Sibling() *Runner {
	if r == nil {
		return nil
	}
	return &Runner{r.conf, r.stall, make(chan struct{}, cap(r.slots)), r.pool}
}

// Task is a function that can run in a child process. Its Request and Result types must be gob-encodable. If the
// function returns an error, only the error's text reaches the parent.
type Task[Request, Result any] struct {
	// Name is unique among the tasks of a program.
	Name string
	Do   func(context.Context, Request) (Result, error)
}

// Call runs the task, and passes its progress reports on to ctx. The child is killed when ctx ends.
// Call returns the task's own error, a *Failure, ErrStart or the error of ctx.
func (t Task[Request, Result]) Call(ctx context.Context, r *Runner, request Request) (result Result, err error) {
	var doing atomic.Value
	doing.Store("")
	ctx = progress.With(ctx, func(now string, _, _ int64) {
		if now != "" && now != waiting {
			doing.Store(now)
		}
	})
	if r == nil {
		result, err = t.catch(ctx, request)
	} else {
		var body []byte
		body, err = encode(request)
		if err == nil {
			body, err = r.run(ctx, t.Name, body)
		}
		if err == nil {
			err = decode(body, &result)
		}
	}
	if f, ok := errors.AsType[*Failure](err); ok {
		f.Doing = doing.Load().(string)
	}
	return result, err
}

// catch runs the task in the current process, and turns a panic into a Failure.
func (t Task[Request, Result]) catch(ctx context.Context, request Request) (result Result, err error) {
	defer func() {
		if p, ok := errors.AsType[*panics.Error](err); ok {
			err = &Failure{Cause: p, Trace: p.Stack}
		}
	}()
	defer panics.Catch(&err)
	return t.Do(ctx, request)
}

// Answerer is a callback in the parent process that answers the questions which a task sends with Ask. It is called
// concurrently.
type Answerer func(ctx context.Context, question []byte) ([]byte, error)

type answererKey struct{}

// WithAnswerer returns a context whose tasks can use Ask.
func WithAnswerer(ctx context.Context, a Answerer) context.Context {
	return context.WithValue(ctx, answererKey{}, a)
}

// Ask sends a question from a running task to the Answerer in the parent process, and returns the answer. It is safe
// for concurrent use.
func Ask(ctx context.Context, question []byte) ([]byte, error) {
	if a, ok := ctx.Value(answererKey{}).(Answerer); ok {
		return a(ctx, question)
	}
	return nil, errors.New("a child process asked its parent for data, but the parent cannot answer; this is a bug in lockstep")
}

// message is what parent and child send each other.
type message struct {
	Kind kind
	// Text depends on Kind. It is the task name in a request, the current activity in a progress report, the error text
	// in an answer or a result, and the value of a panic.
	Text string
	// Body is the payload. It is written raw after the gob encoding of the other fields, because gob would copy it
	// three times.
	Body      []byte
	BodyBytes int
	// ID connects an answer with its question.
	ID          int64
	Done, Total int64
	// Memory is a number of bytes: the memory limit in a request, and the child's current usage in other messages.
	Memory int64
}

type kind int

const (
	kindRequest kind = iota
	kindAnswer
	kindReport
	kindMemory
	kindQuestion
	kindResult
	kindPanic
)

// sender writes messages from several goroutines. It drops errors, because both ends notice a broken
// pipe when they read.
type sender struct {
	mu    sync.Mutex
	to    io.Writer
	heads *gob.Encoder
}

func newSender(to io.Writer) *sender { return &sender{to: to, heads: gob.NewEncoder(to)} }

func (s *sender) send(m message) {
	body := m.Body
	m.Body, m.BodyBytes = nil, len(body)

	s.mu.Lock()
	defer s.mu.Unlock()
	if s.heads.Encode(m) == nil && len(body) > 0 {
		_, _ = s.to.Write(body)
	}
}

// receiver decodes the messages that arrive on the pipe between the parent and the child process.
type receiver struct {
	from  *bufio.Reader // With any other reader type, gob would read ahead into the message body.
	heads *gob.Decoder
}

func newReceiver(from *bufio.Reader) receiver { return receiver{from, gob.NewDecoder(from)} }

func (r receiver) receive() (m message, err error) {
	if err := r.heads.Decode(&m); err != nil || m.BodyBytes <= 0 {
		return m, err
	}
	m.Body = make([]byte, m.BodyBytes)
	_, err = io.ReadFull(r.from, m.Body)
	return m, err
}

// withError returns the message with the error's text in Text, and without a Body. If err is nil, the message is
// unchanged.
func (m message) withError(err error) message {
	const maxText = 1 << 20
	if err != nil {
		text := cmp.Or(err.Error(), "error")
		m.Text, m.Body = text[:min(len(text), maxText)], nil
	}
	return m
}

func (m message) outcome() ([]byte, error) {
	if m.Text != "" {
		return nil, errors.New(m.Text)
	}
	return m.Body, nil
}

func encode(v any) ([]byte, error) {
	var b bytes.Buffer
	err := gob.NewEncoder(&b).Encode(v)
	return b.Bytes(), err
}

func decode(data []byte, v any) error { return gob.NewDecoder(bytes.NewReader(data)).Decode(v) }
