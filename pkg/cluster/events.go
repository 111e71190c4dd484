package cluster

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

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
