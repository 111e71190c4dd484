package search

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"

	"github.com/goccy/go-yaml"

	"github.com/lockstep-ml/lockstep/internal/numerics/detmath"
)

// Field is a hyperparameter: a field of the job file, with a list or a range of values to try.
type Field struct {
	Path   string // the field's path, such as optimizer.adam.lr
	Values []any
	// From and To bound a range. A Step other than 0 allows only From, From+Step, …
	From, To, Step float64
	// Log samples a range log-uniformly.
	Log bool
	// Whole is set for a range of integers.
	Whole bool
}

// maxSteps limits the number of values in a range with a step, so that counting the combinations cannot overflow.
const maxSteps = 1e12

// rangeFields is the YAML form of a range in a job file.
type rangeFields struct {
	From  *float64 `yaml:"from"`
	To    *float64 `yaml:"to"`
	Step  float64  `yaml:"step"`
	Scale string   `yaml:"scale"`
}

// parseField reads the values of a field: a list, or {from, to, step, scale}.
func parseField(path string, node any) (f Field, err error) {
	f.Path = path
	bad := func(format string, args ...any) (Field, error) {
		return f, fmt.Errorf("search.fields: %s: %s", path, fmt.Sprintf(format, args...))
	}
	if list, ok := node.([]any); ok {
		if len(list) < 2 {
			return bad("the list needs at least two values to choose from, but it has %d", len(list))
		}
		f.Values = list
		return f, nil
	}
	text, err := yaml.Marshal(node)
	if err != nil {
		return bad("%v", err)
	}
	var r rangeFields
	if err := yaml.UnmarshalWithOptions(text, &r, yaml.Strict()); err != nil || r.From == nil || r.To == nil {
		return bad("expected a list, or a range such as {from: 0.001, to: 0.1, scale: log}")
	}
	f.From, f.To, f.Step, f.Log = *r.From, *r.To, r.Step, r.Scale == "log"
	fields, _ := node.(map[string]any)
	f.Whole = whole(fields["from"]) && whole(fields["to"]) && (r.Step == 0 || whole(fields["step"]))
	switch {
	case math.IsNaN(f.To-f.From+f.Step) || math.IsInf(f.To-f.From, 0):
		return bad("from, to and step must be finite numbers")
	case f.From >= f.To:
		return bad("the range's from must be below its to")
	case r.Scale != "" && r.Scale != "log" && r.Scale != "linear":
		return bad("scale is %q; expected log or linear", r.Scale)
	case f.Log && f.From <= 0:
		return bad("a range with scale: log must begin above 0")
	case f.Step < 0 || f.Step > f.To-f.From:
		return bad("step must be between 0 and the width of the range")
	case f.Step > 0 && (f.To-f.From)/f.Step > maxSteps:
		return bad("step divides the range into more than %g values; use a larger step, or remove step", maxSteps)
	}
	return f, nil
}

func whole(v any) bool {
	switch v.(type) {
	case int64, uint64, int:
		return true
	}
	return false
}

// Middle returns a path=value override with a value from the middle of the field's list or range.
func (f *Field) Middle() string {
	value, _ := f.at(0.5)
	return f.Path + "=" + value
}

// Choices returns a path=value override for each value of a list. It returns nil for a range.
func (f *Field) Choices() (settings []string) {
	for _, v := range f.Values {
		settings = append(settings, f.Path+"="+settingText(v))
	}
	return settings
}

// distinct lists the distinct values of the hyperparameter in ascending order, each as its position from 0 to 1 in the
// list or range. Even a continuous range has finitely many values, because they are rounded. For a very wide range, the
// result is only a sample.
func (f *Field) distinct() (places []float64) {
	const samples = 1 << 14
	n, seen := min(cmp.Or(f.steps(), samples), samples), map[string]bool{}
	for i := range n {
		x := (float64(i) + 0.5) / float64(n)
		if value, _ := f.at(x); !seen[value] {
			seen[value], places = true, append(places, x)
		}
	}
	return places
}

// steps returns the number of values that the field can take, or 0 for a continuous range.
func (f *Field) steps() int {
	switch {
	case f.Values != nil:
		return len(f.Values)
	case f.Step > 0:
		return int((f.To-f.From)/f.Step+1e-9) + 1
	}
	return 0
}

// at returns the field's value, as text, at a normalized position from 0 to 1. Values are rounded, so it also returns
// the position of the rounded value.
func (f *Field) at(x float64) (value string, place float64) {
	v, place := f.locate(x)
	switch {
	case f.Values != nil:
		return settingText(f.Values[int(v)]), place
	case f.Step > 0 && !f.Whole:
		v = rounded(v, 12) // 0.3, not 0.30000000000000004
	}
	return strconv.FormatFloat(v, 'g', -1, 64), place
}

// snap takes a position from 0 to 1 in the hyperparameter's range, rounds the value at that position, and returns the
// position of the rounded value.
func (f *Field) snap(x float64) float64 {
	_, place := f.locate(x)
	return place
}

// locate maps a position from 0 to 1 in the hyperparameter's range to a rounded value. It also returns the exact
// position of that value. If the hyperparameter has a list of values, the returned value is an index into the list.
func (f *Field) locate(x float64) (value, place float64) {
	x = min(max(x, 0), 1)
	if n := f.steps(); n > 0 {
		i := min(int(x*float64(n)), n-1)
		place = (float64(i) + 0.5) / float64(n)
		if f.Values != nil {
			return float64(i), place
		}
		return f.From + float64(float64(i)*f.Step), place
	}
	v := f.From + float64(x*(f.To-f.From))
	if f.Log {
		v = float64(f.From * detmath.Exp(x*detmath.Log(f.To/f.From)))
	}
	if f.Whole {
		v = math.Round(v)
	} else {
		v = rounded(v, 3)
	}
	v = min(max(v, f.From), f.To)
	return v, f.placeOf(v)
}

// placeOf returns the position of a value in a continuous range, from 0 to 1.
func (f *Field) placeOf(v float64) float64 {
	if f.Log {
		return detmath.Log(v/f.From) / detmath.Log(f.To/f.From)
	}
	return (v - f.From) / (f.To - f.From)
}

// rounded rounds v to a number of significant digits.
func rounded(v float64, digits int) float64 {
	v, _ = strconv.ParseFloat(strconv.FormatFloat(v, 'g', digits, 64), 64) // A formatted float always parses.
	return v
}

// settingText formats a value as --set expects it.
func settingText(v any) string {
	if text, ok := v.(literal); ok {
		return string(text)
	}
	text, err := yaml.MarshalWithOptions(v, yaml.Flow(true))
	if err != nil {
		return fmt.Sprint(v)
	}
	return string(slices.DeleteFunc(text, func(b byte) bool { return b == '\n' }))
}

// Search is the parsed search section of a job file. Study.key hashes the names and values of this struct's fields, so
// changing them invalidates stored studies.
type Search struct {
	Method  string // bayes, random or grid
	Trials  int
	Metric  string // loss, or one of the job's metrics
	Halving bool
	Seed    uint64
	Fields  []Field // the hyperparameters, sorted by path
}

// sectionFields is the YAML form of a job file's search section.
type sectionFields struct {
	Method  string         `yaml:"method"`
	Trials  int            `yaml:"trials"`
	Metric  string         `yaml:"metric"`
	Halving *bool          `yaml:"halving"`
	Seed    uint64         `yaml:"seed"`
	Fields  map[string]any `yaml:"fields"`
}

// ErrNoSearch means that a file has no search section: tell the user how to write one.
var ErrNoSearch = errors.New("the job has no search section")

// Unsearched is the warning for a job that has a search section but is trained only once.
const Unsearched = "warning: search: the job is trained once, and its search section is ignored; to run the hyperparameter search, " +
	"use `lockstep tune`, or Client.tune in Python"

// HasSearch reports whether a valid job file has a search section, with or without mistakes.
func HasSearch(text []byte) bool {
	if !bytes.Contains(text, []byte("search")) {
		return false
	}
	_, err := Parse(text, 0, "")
	return !errors.Is(err, ErrNoSearch)
}

// Parse reads the search section of a job file, or of a separate file. The trials and method arguments override the
// section's values, unless they are 0 and "".
func Parse(text []byte, trials int, method string) (*Search, error) {
	var file struct {
		Search *yaml.MapSlice `yaml:"search"`
	}
	if err := yaml.Unmarshal(text, &file); err != nil {
		return nil, err
	}
	if file.Search == nil {
		return nil, ErrNoSearch
	}
	section, err := yaml.Marshal(file.Search)
	if err != nil {
		return nil, err
	}
	var f sectionFields
	if err := yaml.UnmarshalWithOptions(section, &f, yaml.Strict()); err != nil {
		return nil, fmt.Errorf("search: %w", err)
	}
	f.Trials, f.Method = cmp.Or(trials, f.Trials), cmp.Or(method, f.Method)
	s := &Search{Method: cmp.Or(f.Method, "bayes"), Trials: cmp.Or(f.Trials, 30), Metric: cmp.Or(f.Metric, "loss"), Halving: f.Halving == nil || *f.Halving, Seed: f.Seed}
	var errs []error
	for path, node := range f.Fields {
		field, err := parseField(path, node)
		errs = append(errs, err)
		s.Fields = append(s.Fields, field)
	}
	slices.SortFunc(s.Fields, func(a, b Field) int { return cmp.Compare(a.Path, b.Path) })
	if len(f.Fields) == 0 {
		errs = append(errs, errors.New("search.fields is missing; list the hyperparameters to try, such as lr: {from: 0.0001, to: 0.1, scale: log}"))
	}
	if !slices.Contains([]string{"bayes", "random", "grid"}, s.Method) {
		errs = append(errs, fmt.Errorf("search.method is %q; expected bayes, random or grid", s.Method))
	}
	if s.Trials < 1 {
		errs = append(errs, fmt.Errorf("search.trials is %d; expected at least 1", s.Trials))
	}
	err = errors.Join(errs...)
	if err == nil && s.Method == "grid" {
		err = s.checkGrid(f.Trials)
	}
	return s, err
}

// checkGrid validates a grid search and sets its number of trials to the number of combinations, or to the requested
// number if that is lower.
func (s *Search) checkGrid(asked int) error {
	all := 1
	for i := range s.Fields {
		n := s.Fields[i].steps()
		if n == 0 {
			return fmt.Errorf("search.fields: %s: a grid search needs a list of values, or a range with a step", s.Fields[i].Path)
		}
		all *= n
		if all > 1e6 {
			return errors.New("search: the grid has more than a million combinations; use method: bayes")
		}
	}
	s.Trials = all
	if asked > 0 {
		s.Trials = min(asked, all)
	}
	return nil
}
