// Package draft collects default settings for a job, and applies them together. It also holds the rules that all tasks
// share: the held-out splits, the batch size and its number of lanes (slices), the length of the training, and the loss
// for each kind of target.
//
// A default never overwrites a field that the job specifies, unless it is added with Replace.
package draft

import (
	"maps"
	"slices"

	"github.com/lockstep-ml/lockstep/pkg/job"
)

// object and list are short names for the Go types that represent YAML mappings and lists in a job file.
type (
	object = map[string]any
	list   = []any
)

// Draft is a job together with a list of pending changes. The changes take effect when Apply is called.
type Draft struct {
	*job.Spec
	Settings []job.Setting
}

// Set adds a default value for a field, unless the job or a pending change already sets that field.
func (d *Draft) Set(path string, value any) {
	if !d.Sets(path) {
		d.Replace(path, value)
	}
}

// Sets reports whether the job or a pending change sets the field at a path.
func (d *Draft) Sets(path string) bool {
	return d.Has(path) || slices.ContainsFunc(d.Settings, func(s job.Setting) bool { return s.Path == path })
}

// Replace sets a field, overwriting any existing value. A nil value removes the field.
func (d *Draft) Replace(path string, value any) {
	d.Settings = append(d.Settings, job.Setting{Path: path, Value: value})
}

// Apply applies the pending changes to the job, and returns the new job.
func (d *Draft) Apply() (*job.Spec, error) {
	if len(d.Settings) == 0 {
		return d.Spec, nil
	}
	spec, err := d.With(d.Settings...)
	if err != nil {
		return nil, err
	}
	// Carry over the options of "model: auto". A job that was started without a job file can have options that are not
	// in its YAML text.
	if spec.Auto != nil && d.Auto != nil {
		spec.Auto = d.Auto
	}
	d.Spec, d.Settings = spec, nil
	return spec, nil
}

// SetAll calls Set for each of the given fields of a section.
func (d *Draft) SetAll(section string, fields object) {
	for _, name := range slices.Sorted(maps.Keys(fields)) {
		d.Set(section+"."+name, fields[name])
	}
}

// Texts converts the value of a field that holds a string or a list of strings to a slice.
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

// Overlay merges two mappings into a new one. If both have a key, the value of the second mapping wins.
func Overlay(old, own object) object {
	fields := object{}
	maps.Copy(fields, old)
	maps.Copy(fields, own)
	return fields
}
