package resolve

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/defaults"
	"github.com/lockstep-ml/lockstep/internal/base/shortname"
	"github.com/lockstep-ml/lockstep/internal/task/draft"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// Settings returns the fields of a job, each with its origin and reason. A list counts as one field.
func Settings(spec *job.Spec) []defaults.Setting {
	if all := defaults.Of(spec).Settings; all != nil {
		return slices.Clone(all)
	}

	all, chosen := fieldsOf(spec), defaults.Of(spec).Chosen
	for i, field := range all {
		if c := chosen[field.Path]; c.Value == field.Value {
			all[i] = c
		}
	}
	return all
}

// chose reports whether the job field at the given path was filled in automatically, and not set by the user.
func chose(spec *job.Spec, path string) bool {
	_, ok := defaults.Of(spec).Chosen[path]
	return ok
}

// record compares a job before and after this stage has filled in defaults. It returns the later job, annotated with
// who chose each changed field and why.
func (s stage) record(before, after *job.Spec) *job.Spec {
	old := map[string]string{}
	for _, field := range fieldsOf(before) {
		old[field.Path] = field.Value
	}
	// The user's learning rate moves to another path when the stage chooses the optimizer, but is still the user's.
	if rate, ok := old[shortname.RatePath]; ok {
		old["optimizer."+after.Net.Optimizer.Kind+".lr"] = rate
	}

	record := defaults.Of(after)
	record.Chosen = map[string]defaults.Setting{}
	maps.Copy(record.Chosen, defaults.Of(before).Chosen)
	for _, field := range fieldsOf(after) {
		if field.Value != old[field.Path] {
			given := reasonFor(field.Path, record.Reasons)
			field.Origin = cmp.Or(given.Origin, s.origin)
			field.Reason = cmp.Or(given.Reason, s.reason) + changedElements(before, field.Path)
			if s.origin == defaults.Plan && old[field.Path] != "" {
				field.Reason = "instead of " + old[field.Path] + "; " + field.Reason
			}
			record.Chosen[field.Path] = field
		}
	}
	record.Reasons = nil
	return draft.WithRecord(after, record)
}

// reasonFor returns the reason recorded for a path or, failing that, for its nearest parent. It returns the zero value
// if there is none.
func reasonFor(path string, reasons map[string]defaults.Setting) defaults.Setting {
	for path != "" && reasons[path].Reason == "" {
		path = path[:max(strings.LastIndexAny(path, ".["), 0)]
	}
	return reasons[path]
}

// fields is a flat list of a job's fields. Each is initially attributed to the user.
type fields []defaults.Setting

// fieldsOf lists the fields of a job. Short forms such as "optimizer: adam" are expanded, and the list of layers is
// summarized by its length.
func fieldsOf(spec *job.Spec) (all fields) {
	kinds := map[string]nn.Node{"optimizer": spec.Net.Optimizer, "schedule": spec.Net.Schedule}
	for _, key := range spec.Keys("") {
		switch n := kinds[key]; {
		case n.Kind != "":
			all.add(key, n.Kind)
			all.add(key+"."+n.Kind, object(n.Fields))
		case key == "model" && spec.Auto == nil:
			layers, _ := spec.Value(key).(list)
			all = append(all, defaults.Setting{Path: key, Value: fmt.Sprintf("(a list of %d)", len(layers)), Origin: defaults.User})
			for _, p := range spec.Pretrained {
				options, _ := spec.Value(p.Path).(object)
				all.add(p.Path, draft.Overlay(options, object{"model": p.Model}))
			}
		default:
			all.add(key, spec.Value(key))
		}
	}
	return all
}

func (f *fields) add(path string, value any) {
	mapping, ok := value.(object)
	// data.inputs is listed as a single field, because specifying one input excludes all others.
	if !ok || path == "data.inputs" {
		text := strings.TrimPrefix(job.Setting{Value: value}.Override(), "=")
		*f = append(*f, defaults.Setting{Path: path, Value: text, Origin: defaults.User})
		return
	}
	for _, key := range slices.Sorted(maps.Keys(mapping)) {
		f.add(path+"."+key, mapping[key])
	}
}
