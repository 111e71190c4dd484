package clustercmd

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/lockstep-ml/lockstep/internal/cli/cliflag"
	"github.com/lockstep-ml/lockstep/internal/connection/connect"
	"github.com/lockstep-ml/lockstep/internal/userio/outfile"
	"github.com/lockstep-ml/lockstep/pkg/client"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// NewTrace returns the `lockstep trace` command.
func NewTrace() *cobra.Command {
	var s connect.Session
	var out string
	cmd := &cobra.Command{
		Use:   "trace JOB",
		Short: "Write a timeline of the last steps of a job, for profiling",
		Long: `Write a timeline of the last steps of a job: for each worker, when it waited for
data, computed the forward and the backward pass, waited for the gradients of other
workers, and when the all-reduce ran.

Open the file at https://ui.perfetto.dev or in chrome://tracing. Workers remember
about the last thousand steps, also of a job that has ended, until they train another.`,
		Example: "  lockstep trace digits-1\n  lockstep train job.yaml --trace job.trace.json",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := outfile.Guard(cmd.Context(), outfile.Named("--out", out, outfile.Trace)); err != nil {
				return err
			}
			typed := out != ""
			if !typed {
				out = args[0] + ".trace.json"
			}
			if err := outfile.Check(out); err != nil {
				return err
			}
			return s.Ask(cmd.Context(), func(ctx context.Context, c *client.Client) error {
				j, err := c.Job(ctx, args[0])
				if err != nil {
					return err
				}
				var origin *outfile.Origin
				if !typed {
					origin = jobOrigin(j)
				}
				write := func() error { return WriteTrace(ctx, c, j, out, cmd.ErrOrStderr()) }
				if err := origin.Write(ctx, out, cmd.ErrOrStderr(), write); err != nil {
					return err
				}
				fmt.Fprintln(cmd.OutOrStdout(), "trace", out)
				return nil
			})
		},
	}
	cliflag.Session(&s, cmd.Flags())
	cmd.Flags().StringVarP(&out, "out", "o", "", "file to write (default: the job's id.trace.json)")
	return cmd
}

// WriteTrace writes a timeline of a job's most recent steps to a file. It warns about workers whose timeline could not
// be fetched.
func WriteTrace(ctx context.Context, c *client.Client, j *pb.Job, path string, warn io.Writer) error {
	if len(j.GetMembers()) == 0 {
		return fmt.Errorf("job %s has not started training yet, so it has no trace", j.GetId())
	}
	var workers []workerTrace
	var errs []error
	for rank, m := range j.GetMembers() {
		answer, err := c.Trace(ctx, j.GetId(), m.GetWorkerId())
		if err != nil {
			errs = append(errs, err)
			continue
		}
		workers = append(workers, workerTrace{rank, m.GetWorkerId(), answer})
	}
	if len(workers) == 0 {
		return errors.Join(errs...)
	}
	for _, err := range errs {
		fmt.Fprintln(warn, "lockstep: warning: the trace is incomplete:", err)
	}
	return outfile.Replace(path, func(w io.Writer) error { return json.NewEncoder(w).Encode(traceOf(workers)) })
}

// trace is the content of a file in Chrome's trace event format. Each worker appears as a process with two threads, one
// for its training loop and one for its all-reduce ring. Times are relative to the first event.
type trace struct {
	Events []traceEvent `json:"traceEvents"`
	Unit   string       `json:"displayTimeUnit"`
}

// traceEvent is one event in Chrome's trace event format. Phase "X" is a span with a duration, and phase "M" is
// metadata such as the name of a process or thread.
type traceEvent struct {
	Name     string         `json:"name"`
	Phase    string         `json:"ph"`
	Time     float64        `json:"ts"` // in microseconds
	Duration *float64       `json:"dur,omitempty"`
	Process  int            `json:"pid"`
	Thread   int            `json:"tid"`
	Args     map[string]any `json:"args"`
}

// workerTrace is the timeline of one worker.
type workerTrace struct {
	rank   int
	worker string
	*pb.TraceResponse
}

// at returns the wall-clock time at which a span began. That time comes from the worker's own clock, so the timelines
// of two machines are shifted by the difference between their clocks.
func (w workerTrace) at(s *pb.Span) time.Time {
	return w.GetClockStart().AsTime().Add(time.Duration(s.GetBeginNanos()))
}

func traceOf(workers []workerTrace) trace {
	var first time.Time
	for _, w := range workers {
		for _, s := range w.GetSpans() {
			if at := w.at(s); first.IsZero() || at.Before(first) {
				first = at
			}
		}
	}
	t := trace{Unit: "ms"}
	for _, w := range workers {
		t.add(w, first)
	}
	return t
}

// These are the thread ids under which a worker's spans appear in the trace.
const (
	loopThread = 1
	ringThread = 2
)

func (t *trace) add(w workerTrace, first time.Time) {
	process := w.rank + 1
	name := func(kind string, thread int, key string, value any) {
		t.Events = append(t.Events, traceEvent{Name: kind, Phase: "M", Process: process, Thread: thread, Args: map[string]any{key: value}})
	}
	name("process_name", 0, "name", w.worker)
	name("process_sort_index", 0, "sort_index", w.rank)
	name("thread_name", loopThread, "name", "step")
	name("thread_name", ringThread, "name", "ring")
	for _, s := range w.GetSpans() {
		thread, took := loopThread, micros(time.Duration(s.GetNanos()))
		if s.GetPhase() == "ring" {
			thread = ringThread
		}
		t.Events = append(t.Events, traceEvent{
			Name: s.GetPhase(), Phase: "X", Time: micros(w.at(s).Sub(first)), Duration: &took,
			Process: process, Thread: thread, Args: map[string]any{"step": s.GetStep()},
		})
	}
}

func micros(d time.Duration) float64 { return float64(d.Nanoseconds()) / 1e3 }
