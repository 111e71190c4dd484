package cluster

import (
	"slices"
	"strings"
)

// maxWarnings is the maximum number of warnings that a job shows at once.
const maxWarnings = 16

// Warning is a problem that a worker has reported but that does not stop the job, such as a full disk.
type Warning struct {
	Worker  string `json:"worker"`
	Topic   string `json:"topic"`
	Message string `json:"message"`
	// Lasting marks a problem of the model rather than of the worker. Such a warning stays after the worker has left
	// and the job has ended.
	Lasting bool `json:"lasting,omitempty"`
}

// warn records a worker's warning on the job, and replaces the same worker's earlier warning about the same topic. If
// the note has no message, warn only withdraws the earlier warning.
func (j *Job) warn(c Command, o *Note) {
	w := Warning{o.Worker, o.Topic, strings.ToValidUTF8(o.Message[:min(len(o.Message), maxMessage)], ""), o.Lasting}
	k := j.Handover()
	involved := j.Member(w.Worker) != nil || k != nil && slices.Contains(k.Workers, w.Worker)
	if slices.Contains(j.Warnings, w) || j.Phase.Ended() || !involved && w.Message != "" {
		return // Ignore duplicate and outdated warnings, which workers send again when they reconnect.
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

// dropWarnings takes the job's new list of workers, and withdraws the warnings of all worker processes that are not in
// it. Warnings about the model (see Warning.Lasting) stay.
func (j *Job) dropWarnings(next []Member) {
	j.Warnings = slices.DeleteFunc(slices.Clone(j.Warnings), func(w Warning) bool {
		old := j.Member(w.Worker)
		stays := old != nil && slices.ContainsFunc(next, func(m Member) bool { return m.Worker == old.Worker && m.Incarnation == old.Incarnation })
		return !stays && !w.Lasting
	})
	if len(j.Warnings) == 0 {
		j.Warnings = nil // Use nil for an empty list, so that the job equals its copy restored from a snapshot.
	}
}
