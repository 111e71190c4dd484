package cluster

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/suggest"
)

// userEventsVersion is the version of the Raft log format since which events count epochs from 1, and say that training
// continues after the loss of a worker. Entries of older versions keep their wording, so that the coordinators of two
// releases compute the same state.
const userEventsVersion = 8

// position formats a cursor for a text that is stored in the state.
func (s *State) position(c Cursor) string {
	if s.Writes(userEventsVersion) {
		return c.String()
	}
	return fmt.Sprintf("epoch %d step %d", c.Epoch, c.Step)
}

// checkpointPosition is like position, for a checkpoint. A job that stops early moves its cursor past the last epoch,
// so the number of that epoch would mislead.
func (j *Job) checkpointPosition(s *State, c Cursor) string {
	if s.Writes(userEventsVersion) && c == (Cursor{Epoch: int32(j.Epochs)}) {
		return "the end of training"
	}
	return s.position(c)
}

// cancelEvent returns the message for a job that has just been cancelled. The job's reason says who cancelled it. The
// message gives no step, because the job's cursor lags behind the workers. The event of the last checkpoint has the step.
func (j *Job) cancelEvent(s *State) string {
	if !s.Writes(userEventsVersion) {
		return "cancelled at " + s.position(j.Cursor)
	}
	return j.Reason
}

// resumeEvent returns the message for a cancelled or failed job that is queued again.
func (j *Job) resumeEvent(s *State) string {
	switch {
	case !s.Writes(userEventsVersion):
		return "resumed"
	case len(j.Checkpoints) == 0:
		return "queued again; it has no checkpoint, so it starts from the beginning"
	}
	return "queued again; it continues from " + j.checkpointPosition(s, j.Checkpoints[len(j.Checkpoints)-1].Cursor)
}

// startEvent returns the event for a new generation. It must be called while the job still has its previous members.
func (j *Job) startEvent(s *State, c Command, o *Start) Event {
	var names, left []string
	for _, m := range o.Members {
		names = append(names, m.Worker)
	}
	for _, m := range j.Members {
		if !slices.Contains(names, m.Worker) {
			left = append(left, m.Worker)
		}
	}

	e := Event{At: c.At, Node: c.Node, Message: fmt.Sprintf("generation %d: %s: %s", o.Generation, strings.Join(names, " "), o.Reason)}
	if !s.Writes(userEventsVersion) || !j.Phase.Holds() || len(left)+len(o.Died) == 0 {
		return e
	}
	e.Message += "; training continues"
	if len(left) > 0 {
		e.Message += " without " + suggest.Shortened(left)
	}
	e.Step = new(j.stepsBetween(Cursor{}, j.Reached))
	return e
}

// log appends a formatted message to the job's event log.
func (j *Job) log(at time.Time, node, format string, args ...any) {
	j.append(Event{At: at, Node: node, Message: fmt.Sprintf(format, args...)})
}

// append adds e to the job's event log. If the log already has MaxEvents entries, append drops the oldest routine
// event, so that a long job keeps the history of its faults. If no event is routine, it drops the oldest event. It
// copies the slice, because readers may still hold the old one.
func (j *Job) append(e Event) {
	if len(e.Message) > maxMessage {
		e.Message = strings.ToValidUTF8(e.Message[:maxMessage], "") + "…"
	}
	events := append(make([]Event, 0, len(j.Events)+1), j.Events...)
	if len(events) >= MaxEvents {
		drop := max(0, slices.IndexFunc(events, func(e Event) bool { return e.Routine }))
		events = slices.Delete(events, drop, drop+1)
	}
	j.Logged++
	j.Events = append(events, e)
}
