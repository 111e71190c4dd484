package cluster

import (
	"slices"
	"strings"
)

// maxWarnings is the number of warnings that a job shows at once.
const maxWarnings = 16

// Warning is a problem that a worker has with a job that goes on, such as a full disk.
type Warning struct {
	Worker  string `json:"worker"`
	Topic   string `json:"topic"`
	Message string `json:"message"`
	// Lasting marks a problem of the model, not of the worker. It outlasts the worker and the job.
	Lasting bool `json:"lasting,omitempty"`
}

// warn replaces or withdraws the warning with the worker and the topic of a note.
func (j *Job) warn(c Command, o *Note) {
	w := Warning{o.Worker, o.Topic, strings.ToValidUTF8(o.Message[:min(len(o.Message), maxMessage)], ""), o.Lasting}
	k := j.Handover()
	involved := j.Member(w.Worker) != nil || k != nil && slices.Contains(k.Workers, w.Worker)
	if slices.Contains(j.Warnings, w) || j.Phase.Ended() || !involved && w.Message != "" {
		return // repeated in a new session
	}
	others := slices.DeleteFunc(slices.Clone(j.Warnings), func(v Warning) bool { return v.Worker == w.Worker && v.Topic == w.Topic })
	switch {
	case w.Message != "":
		j.log(c.At, w.Worker, "%s", w.Message)
		if len(others) < maxWarnings {
			others = append(others, w)
		}
	case len(others) < len(j.Warnings):
		j.log(c.At, w.Worker, "%s works again", w.Topic)
	}
	j.Warnings = others
}

// dropWarnings withdraws the warnings of processes that are not among the next members,
// unless they are lasting.
func (j *Job) dropWarnings(next []Member) {
	j.Warnings = slices.DeleteFunc(slices.Clone(j.Warnings), func(w Warning) bool {
		old := j.Member(w.Worker)
		stays := old != nil && slices.ContainsFunc(next, func(m Member) bool { return m.Worker == old.Worker && m.Incarnation == old.Incarnation })
		return !stays && !w.Lasting
	})
	if len(j.Warnings) == 0 {
		j.Warnings = nil // as after a snapshot
	}
}
