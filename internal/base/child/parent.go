package child

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"sync"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/panics"
	"github.com/lockstep-ml/lockstep/internal/base/progress"
)

// waiting is the progress message of a call that has to wait for other child processes to finish.
const waiting = "waiting for other jobs to be prepared"

// Program returns the path that starts this program again. On Linux that is the running binary, even
// after an upgrade has replaced its file.
func Program() (string, error) {
	const running = "/proc/self/exe"
	if _, err := os.Stat(running); err == nil {
		return running, nil
	}
	if program, err := os.Executable(); err == nil {
		return program, nil
	}
	return exec.LookPath(os.Args[0]) // This happens on Linux if /proc is not mounted.
}

// run runs a task in a child process and returns its encoded result. If the child is killed to free memory for other
// children, run waits for them and tries again.
func (r *Runner) run(ctx context.Context, task string, request []byte) ([]byte, error) {
	var background sync.WaitGroup
	defer background.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	background.Go(func() { r.keepAlive(ctx) })
	if err := r.acquire(ctx); err != nil {
		return nil, err
	}
	defer func() { <-r.slots }()
	for {
		running, kill := context.WithCancel(ctx)
		m := r.pool.join(kill)
		result, err := r.attempt(running, task, request, func(bytes int64) { r.pool.update(m, bytes) })
		kill()
		others := r.pool.leave(m)
		if len(others) == 0 || !errors.Is(err, context.Canceled) {
			return result, err
		}
		progress.Report(ctx, waiting, 0, 0)
		if err := await(ctx, others); err != nil {
			return nil, err
		}
	}
}

// attempt runs a task once, in a new child process. It reports the child's memory usage, in bytes, to the given
// callback.
func (r *Runner) attempt(ctx context.Context, task string, request []byte, uses func(int64)) ([]byte, error) {
	var background sync.WaitGroup
	defer background.Wait()
	watched, stop := progress.WithStallTimeout(ctx, r.stall)
	defer stop()
	p, err := r.start(watched)
	if err != nil && ctx.Err() == nil {
		return nil, fmt.Errorf("%w: %w", ErrStart, err)
	} else if err != nil {
		return nil, ctx.Err()
	}
	background.Go(func() { p.in.send(message{Kind: kindRequest, Text: task, Body: request, Memory: r.conf.Memory}) })

	// Serve the child until it sends its result or its output ends, and then make sure that it is gone.
	last, err := p.follow(watched, &background, uses)
	ended := p.close()

	// Work out why the child ended. Cancellation by the caller comes first, because it also kills the child.
	switch {
	case ctx.Err() != nil:
		return nil, ctx.Err()
	case err == nil && last.Kind == kindResult:
		return last.outcome()
	case err == nil && last.Kind == kindPanic:
		return nil, &Failure{Cause: &panics.Error{Value: last.Text}, Trace: last.Body}
	case errors.Is(err, ErrStart):
		return nil, fmt.Errorf("%w: it exited during startup (%v) and printed: %.1000s", err, ended, bytes.TrimSpace(p.output.tail))
	case watched.Err() != nil:
		return nil, &Failure{Cause: context.Cause(watched), Trace: p.output.tail}
	case outOfMemory.Match(p.output.tail):
		return nil, &Failure{Cause: fmt.Errorf("%w (the limit is %.3g GiB)", ErrMemory, float64(r.conf.Memory)/(1<<30))}
	}
	return nil, &Failure{Cause: crash(p.output.tail, ended), Trace: p.output.tail}
}

// keepAlive reports progress regularly, so that the caller's own stall timeouts do not fire. The runner has a stall
// timeout of its own, and can better judge whether a child is stuck.
func (r *Runner) keepAlive(ctx context.Context) {
	for tick := time.Tick(r.stall / 4); ; {
		select {
		case <-ctx.Done():
			return
		case <-tick:
			progress.Advance(ctx)
		}
	}
}

// acquire waits until fewer than Config.Parallel children are running, and takes the free slot.
func (r *Runner) acquire(ctx context.Context) error {
	select {
	case r.slots <- struct{}{}:
		return nil
	default:
	}
	progress.Report(ctx, waiting, 0, 0)
	select {
	case r.slots <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// process is a running child.
type process struct {
	cmd    *exec.Cmd
	in     *sender
	out    io.Reader
	output tailWriter // the end of the child's standard error
	temp   string     // the child's temporary directory, or "" if it could not be created
}

// start starts a child that is killed when ctx ends.
func (r *Runner) start(ctx context.Context) (*process, error) {
	p := &process{cmd: exec.CommandContext(ctx, r.conf.Program, argument)}
	p.cmd.Args[0], p.cmd.Stderr, p.cmd.WaitDelay = os.Args[0], &p.output, time.Second
	// Set the garbage collector's target below the memory limit, so that garbage alone cannot exceed the limit.
	p.cmd.Env = append(os.Environ(), fmt.Sprint("GOMEMLIMIT=", r.conf.Memory/4*3))
	in, err := p.cmd.StdinPipe()
	if err == nil {
		p.out, err = p.cmd.StdoutPipe()
	}
	if err != nil {
		return nil, err
	}
	p.in = newSender(in)
	// The parent owns the child's temporary directory, because a killed child cannot delete its files.
	p.temp, err = os.MkdirTemp("", "lockstep-child-")
	if err == nil {
		p.cmd.Env = append(p.cmd.Env, "TMPDIR="+p.temp, "TMP="+p.temp)
		p.cmd.Args = append(p.cmd.Args, p.temp)
	}
	if err := p.cmd.Start(); err != nil {
		return nil, errors.Join(err, os.RemoveAll(p.temp))
	}
	return p, nil
}

// follow handles the child's progress reports, memory reports and questions. It returns the child's final message,
// which holds the result or a panic.
func (p *process) follow(ctx context.Context, background *sync.WaitGroup, uses func(int64)) (message, error) {
	out := bufio.NewReader(p.out)
	if err := awaitGreeting(out); err != nil {
		return message{}, err
	}
	for from := newReceiver(out); ; {
		m, err := from.receive()
		if err != nil {
			return m, err
		}
		switch m.Kind {
		case kindReport:
			progress.Report(ctx, m.Text, m.Done, m.Total)
		case kindMemory:
			uses(m.Memory)
		case kindQuestion:
			background.Go(func() {
				body, err := Ask(ctx, m.Body)
				p.in.send(message{Kind: kindAnswer, ID: m.ID, Body: body}.withError(err))
			})
		default:
			return m, nil
		}
	}
}

// awaitGreeting reads up to the greeting line with which Serve starts. It skips anything that the child printed
// earlier.
func awaitGreeting(out *bufio.Reader) error {
	for {
		line, err := out.ReadString('\n')
		switch {
		case strings.HasSuffix(line, greeting()):
			return nil
		case strings.Contains(line, argument):
			return fmt.Errorf("%w: the lockstep executable was replaced by another version while it was running; restart lockstep", ErrStart)
		case err != nil:
			return ErrStart
		}
	}
}

// close kills the child, removes its temporary directory, and returns the error from waiting for the process.
func (p *process) close() error {
	_ = p.cmd.Process.Kill() // Ignore the error: the child may already have exited.
	err := p.cmd.Wait()
	_ = os.RemoveAll(p.temp) // Leftover files do not invalidate the result.
	return err
}

var (
	// outOfMemory matches the line that a child prints when it exceeds its memory limit. It also matches what the Go
	// runtime prints when the system refuses an allocation.
	outOfMemory = regexp.MustCompile(`(?m)^fatal error: (runtime: )?(out of memory|cannot allocate memory)`)
	crashLine   = regexp.MustCompile(`(?m)^(?:panic|fatal error): (.+)`)
)

// crash returns an error that explains why a child exited without a result.
func crash(output []byte, ended error) error {
	if m := crashLine.FindSubmatch(output); m != nil {
		return &panics.Error{Value: fmt.Sprintf("%.1000s", m[1])}
	}
	return fmt.Errorf("a lockstep helper process exited unexpectedly (%v); the machine may have run out of memory", ended)
}

// tailWriter keeps the end of what is written to it.
type tailWriter struct{ tail []byte }

func (w *tailWriter) Write(p []byte) (int, error) {
	const keep = 256 << 10
	w.tail = append(w.tail, p...)
	w.tail = w.tail[max(len(w.tail)-keep, 0):]
	return len(p), nil
}
