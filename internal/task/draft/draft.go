// Package draft collects the settings that fill in a job, and holds the rules that all tasks share: for held-out
// splits, the batch and its lanes, the length of the training, and the loss of each kind of target.
//
// A setting never replaces a field that the job names, unless it is made with Replace.
package draft

import (
	"maps"
	"slices"

	"github.com/lockstep-ml/lockstep/pkg/job"
)

// object and list are the mappings and lists of a job file.
type (
	object = map[string]any
	list   = []any
)

// Draft collects the settings that resolve a job.
type Draft struct {
	*job.Spec
	Settings []job.Setting
}

// Set gives a field a value, unless the job or an earlier call has.
func (d *Draft) Set(path string, value any) {
	if !d.Sets(path) {
		d.Replace(path, value)
	}
}

// Sets reports whether the job or an earlier call gives a field.
func (d *Draft) Sets(path string) bool {
	return d.Has(path) || slices.ContainsFunc(d.Settings, func(s job.Setting) bool { return s.Path == path })
}

// Replace gives a field a value, whatever it had.
func (d *Draft) Replace(path string, value any) {
	d.Settings = append(d.Settings, job.Setting{Path: path, Value: value})
}

// Apply applies the settings to the job, and returns it.
func (d *Draft) Apply() (*job.Spec, error) {
	if len(d.Settings) == 0 {
		return d.Spec, nil
	}
	spec, err := d.With(d.Settings...)
	if err != nil {
		return nil, err
	}
	if spec.Auto != nil && d.Auto != nil { // the one-line command sets options that are not in the text
		spec.Auto = d.Auto
	}
	d.Spec, d.Settings = spec, nil
	return spec, nil
}

// SetAll sets the fields of a section that the job leaves open.
func (d *Draft) SetAll(section string, fields object) {
	for _, name := range slices.Sorted(maps.Keys(fields)) {
		d.Set(section+"."+name, fields[name])
	}
}

// Texts returns the value of a field that holds one text or a list of them.
func Texts(value any) (all []string) {
	items, ok := value.(list)
	if !ok {
		items = list{value}
	}
	for _, item := range items {
		if text, ok := item.(string); ok {
			all = append(all, text)
		}
	}
	return all
}

// Overlay returns the fields of two mappings; those of the second win.
func Overlay(old, own object) object {
	fields := object{}
	maps.Copy(fields, old)
	maps.Copy(fields, own)
	return fields
}
