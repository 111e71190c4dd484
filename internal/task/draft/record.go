package draft

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/defaults"
	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// Because records why the draft chose the settings at or below a path in the job file. `lockstep validate --explain`
// shows this reason. Settings without a reason of their own get the general reason of the current stage of resolving
// the job.
func (d *Draft) Because(path, format string, args ...any) {
	d.Attribute(path, "", fmt.Sprintf(format, args...))
}

// Attribute is like Because, but also records where the value came from. It is used for values that are only passed on
// from the user, or from the model that the job continues.
func (d *Draft) Attribute(path string, origin defaults.Origin, reason string) {
	record := defaults.Of(d.Spec)
	reasons := map[string]defaults.Setting{}
	maps.Copy(reasons, record.Reasons)
	reasons[path] = defaults.Setting{Origin: origin, Reason: reason}

	record.Reasons = reasons
	d.Spec = WithRecord(d.Spec, record)
}

// Note adds a message for the user about a side effect of a setting that the job specifies. The message must begin with
// its cause, such as "the job sets groups", followed by a comma. Only the first message for each cause is kept.
func (d *Draft) Note(line string) {
	record := defaults.Of(d.Spec)
	cause, _, _ := strings.Cut(line, ",")
	if !slices.ContainsFunc(record.Notes, func(old string) bool { return strings.HasPrefix(old, cause) }) {
		record.Notes = append(slices.Clip(record.Notes), line)
		d.Spec = WithRecord(d.Spec, record)
	}
}

// SetWhole is like Set, for a default that is a mapping. If the job has its own mapping, that replaces the whole
// default, as it always has in job files. The user then gets a note about the default fields that are lost.
func (d *Draft) SetWhole(path string, fields object) {
	d.NoteReplaced(path, fields)
	d.Set(path, fields)
}

// NoteReplaced notifies the user if the job specifies its own value at a path, and thereby loses some fields of the
// default value. The parameter usual is that default. For an optimizer, schedule or loss, the user is notified only if
// both values are of the same kind.
func (d *Draft) NoteReplaced(path string, usual any) {
	fields, _ := usual.(object)
	own, _ := d.Value(path).(object)
	if !d.Has(path) {
		return
	}

	section := path
	switch path {
	case "optimizer", "schedule", "loss":
		n := map[string]nn.Node{"optimizer": d.Net.Optimizer, "schedule": d.Net.Schedule, "loss": d.Net.Loss}[path]
		section, own = path+"."+n.Kind, n.Fields
		fields, _ = fields[n.Kind].(object)
	case "data.test", "data.validation":
		if own["fraction"] == nil || own["group"] != nil || own["time"] != nil || fields["fraction"] == nil {
			return
		}
	case "early_stop", "checkpoint":
		if own == nil {
			return
		}
	default:
		return
	}

	var lost, settings []string
	for _, name := range slices.Sorted(maps.Keys(fields)) {
		if own[name] == nil {
			lost = append(lost, name)
			settings = append(settings, remedy.Set(section+"."+name, fields[name]))
		}
	}
	if lost != nil {
		d.Note(fmt.Sprintf("the job sets %s, so it does not get the default values of %s; to keep those, use %s",
			path, strings.Join(lost, ", "), strings.Join(settings, " and ")))
	}
}

// WithRecord returns a copy of the job with a new defaults.Record, which says whether the job is resolved, and holds
// the origin of each setting.
func WithRecord(spec *job.Spec, r defaults.Record) *job.Spec {
	// This cannot fail, because the defaults.Record is not an ordinary job field and is not validated.
	recorded, _ := spec.With(job.Setting{Path: defaults.Key, Value: r})
	return recorded
}
