package cluster

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// log appends an event.
func (j *Job) log(at time.Time, node, format string, args ...any) {
	j.append(Event{At: at, Node: node, Message: fmt.Sprintf(format, args...)})
}

// append appends an event. Above MaxEvents it drops the oldest routine event, or
// the oldest of all if none is routine, so that a long job keeps the history of
// its faults. It copies the slice, because readers may hold the old one.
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
