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

// Defaults returns the defaults of the job's version.
func (d *Draft) Defaults() defaults.Table { return defaults.Of(d.Spec).Version.Table() }

// Because gives the reason for what the draft sets at or below a path. Other settings get that of their stage.
func (d *Draft) Because(path, format string, args ...any) {
	d.Attribute(path, "", fmt.Sprintf(format, args...))
}

// Attribute is Because for a value that the stage only passes on, from the user or the start model.
func (d *Draft) Attribute(path string, origin defaults.Origin, reason string) {
	record := defaults.Of(d.Spec)
	reasons := map[string]defaults.Setting{}
	maps.Copy(reasons, record.Reasons)
	reasons[path] = defaults.Setting{Origin: origin, Reason: reason}

	record.Reasons = reasons
	d.Spec = WithRecord(d.Spec, record)
}

// Note tells the user what else has changed because of a setting that the job names. The line begins with that
// cause, up to a comma, and each cause gets only one.
func (d *Draft) Note(line string) {
	record := defaults.Of(d.Spec)
	cause, _, _ := strings.Cut(line, ",")
	if !slices.ContainsFunc(record.Notes, func(old string) bool { return strings.HasPrefix(old, cause) }) {
		record.Notes = append(slices.Clip(record.Notes), line)
		d.Spec = WithRecord(d.Spec, record)
	}
}

// SetWhole is Set for a mapping that the job's own replaces as a whole, as job files have always meant it.
func (d *Draft) SetWhole(path string, fields object) {
	d.NoteReplaced(path, fields)
	d.Set(path, fields)
}

// NoteReplaced names the fields of a default that the job's own value of the same kind lacks.
func (d *Draft) NoteReplaced(path string, usual any) {
	fields, _ := usual.(object)
	own, _ := d.Value(path).(object)
	if !d.Has(path) || defaults.Of(d.Spec).Resolved {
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
		d.Note(fmt.Sprintf("%s is named, so it does not get the default of %s; to keep that, use %s",
			path, strings.Join(lost, ", "), strings.Join(settings, " and ")))
	}
}

// WithRecord returns a job with another record.
func WithRecord(spec *job.Spec, r defaults.Record) *job.Spec {
	recorded, _ := spec.With(job.Setting{Path: defaults.Key, Value: r}) // only fields can be wrong
	return recorded
}
