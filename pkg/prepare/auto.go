package prepare

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/format/cell"
	"github.com/lockstep-ml/lockstep/internal/storage/parsecache"
	"github.com/lockstep-ml/lockstep/pkg/dataset"
	"github.com/lockstep-ml/lockstep/pkg/dataset/profile"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// Complete turns a job with "model: auto" into an ordinary one: it reads the training data once,
// and fills in column types, splits, layers, loss, metrics and training as far as the job leaves
// them open. The table is nil unless one was read. Other jobs are returned as they are, except that
// scale.adjust gets the settings that a job leaves open.
//
// The result depends on the job and its data alone. docs/tables.md states the rules.
func Complete(ctx context.Context, spec *job.Spec, root string) (*job.Spec, *profile.Table, error) {
	spec, err := withOpenSettings(spec)
	if err != nil || spec.Auto == nil {
		return spec, nil, err
	}
	ctx, end := parsecache.With(ctx)
	defer end()
	spec, err = withTaggedFormat(ctx, spec, root)
	if err != nil {
		return nil, nil, err
	}
	a := &auto{draft: draft{Spec: spec}, root: root}
	switch spec.Data.Options.(type) {
	case *dataset.Tagged:
		err = a.completeTagged()
	case *dataset.Interactions:
		err = a.completeRecommender(ctx)
	case *dataset.Images:
		err = a.completeImages(ctx)
	case *dataset.Series:
		err = a.completeSeries(ctx)
	default:
		err = a.completeTable(ctx)
	}
	if err != nil {
		return nil, nil, spec.Explain(err)
	}
	completed, err := a.apply()
	if err == nil && spec.Start.Weights != "" {
		completed, err = a.adoptStart(ctx, spec)
	}
	return completed, a.table, err
}

// auto collects the settings of an automatic job. Each format has a file auto_FORMAT.go.
type auto struct {
	draft
	root  string
	table *profile.Table
	// hfFeatures has the types that data.hf_features gives to columns.
	hfFeatures map[string]string
	// imageRemedy ends the errors that data.hf_features would remove.
	imageRemedy string
}

// object and list are the mappings and lists of a job file.
type (
	object = map[string]any
	list   = []any
)

// profile infers the types of the columns, and checks that the targets can be predicted.
func (a *auto) profile(ctx context.Context) (targets []profile.Column, err error) {
	if a.table, err = dataset.Profile(ctx, a.Data, a.root); err != nil {
		return nil, err
	}
	if names := a.measuredClasses(); len(names) > 0 {
		return a.profileAsClasses(ctx, names)
	}
	for _, name := range texts(a.Value("data.target")) {
		c := a.table.Column(name)
		if targets = append(targets, *c); c.Task == "" {
			err = errors.Join(err, nn.Error{Path: "data.target",
				Msg: fmt.Sprintf("%q cannot be predicted (%s); expected a column of numbers, classes or lists of labels%s", name, c.Reason, asClasses(c, a.table.Rows))})
		}
	}
	return targets, err
}

// measuredClasses returns the targets of a job file that have recurring values such as "407 kg". Releases up to 0.3
// took those for classes, on which the split depends, so only the one-line command predicts a number unasked.
func (a *auto) measuredClasses() []string {
	if a.Auto.OneLine || isNumericLoss(a.Net.Loss) {
		return nil
	}
	return slices.DeleteFunc(texts(a.Value("data.target")), func(name string) bool {
		c := a.table.Column(name)
		return c.Reason != "numbers in "+cell.UnitName(c.Unit) || 10*c.Distinct >= 9*(a.table.Rows-c.Missing)
	})
}

// profileAsClasses is profile with the type category for some targets.
func (a *auto) profileAsClasses(ctx context.Context, names []string) ([]profile.Column, error) {
	given, _ := a.Value("data.columns").(object)
	types := object{}
	for _, name := range names {
		types[name] = profile.Category
	}
	a.replace("data.columns", overlay(given, types))
	if _, err := a.apply(); err != nil {
		return nil, err
	}
	targets, err := a.profile(ctx)
	if err != nil {
		return nil, err
	}
	for _, name := range names {
		a.table.Warnings = append(a.table.Warnings, profile.Warning{Column: name,
			Message: fmt.Sprintf("its %d values count as classes; set columns.%s: number to predict a number", a.table.Column(name).Distinct, name)})
	}
	return targets, nil
}

// asClasses returns the remedy for a target whose values may be classes after all, or "".
func asClasses(c *profile.Column, rows int64) string {
	if c.Distinct == 1 && c.Missing > 0 {
		return "; if an empty cell means no, set data.missing_words: [] (--set 'data.missing_words=[]'), which makes it a class"
	}
	if c.Distinct < 2 || 2*c.Distinct > rows-c.Missing {
		return ""
	}
	return fmt.Sprintf("; if its values are classes, set data.columns.%s: category", c.Name)
}

// texts returns the value of a field that holds one text or a list of them.
func texts(value any) (all []string) {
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

// setAll sets the fields of a section that the job leaves open.
func (a *auto) setAll(section string, fields object) {
	for _, name := range slices.Sorted(maps.Keys(fields)) {
		a.set(section+"."+name, fields[name])
	}
}

// Held-out fractions shrink so that a split has at most about maxHeldOut records. Fewer than
// minValidated records leave too few for early stopping.
const (
	testFraction       = 0.2
	validationFraction = 0.1
	maxHeldOut         = 20_000
	minValidated       = 100
)

// setSplits holds out test and validation records at random, and returns about how many of the
// records remain for training.
func (a *auto) setSplits(records int, classes bool) int {
	holdOut := func(path string, given dataset.Files, fraction float64, split object) {
		if a.Has(path) {
			if fraction = given.Fraction; given.Folds > 0 {
				fraction = 1 / float64(given.Folds)
			}
		} else {
			fraction = min(fraction, math.Ceil(1000*maxHeldOut/float64(records))/1000)
			split["fraction"] = fraction
			a.set(path, split)
		}
		records -= int(float64(records) * fraction)
	}
	test := object{}
	if classes && a.Data.Validation.Group+a.Data.Validation.Time == "" {
		test["stratify"] = true
	}
	if holdOut("data.test", a.Data.Test, testFraction, test); records >= minValidated || a.Has("data.validation") {
		holdOut("data.validation", a.Data.Validation, validationFraction, object{})
	}
	return max(records, 1)
}

// maxWarmup shortens the warm-up if somebody lowers the epochs of a completed job.
const maxWarmup = 0.2

// autoTraining holds the defaults of an automatic job's training.
type autoTraining struct {
	// optimizer has the fields of AdamW.
	optimizer object
	// average makes the model a moving average of the parameters.
	average bool
	sizing
	// steps is the target number of steps. It is rounded down to whole epochs, from minEpochs to maxEpochs.
	steps, minEpochs, maxEpochs int
}

// setTraining sets optimizer, batch, lanes, epochs, schedule and early stopping for a number of training records.
func (a *auto) setTraining(t autoTraining, records int) {
	a.set("optimizer", object{}) // for its place in the job
	size := a.setSize(t.sizing, records, float64(t.minEpochs))
	t.optimizer["lr"] = scaleRate(t.optimizer["lr"].(float64), size.rateFactor)
	stepsPerEpoch := (records + size.batch - 1) / size.batch
	steps, epochs := a.Length(stepsPerEpoch)
	if steps == 0 {
		epochs = min(max(int(float64(t.steps)/size.stretch())/stepsPerEpoch, t.minEpochs), int(float64(t.maxEpochs)*size.stretch()))
		steps = epochs * stepsPerEpoch
		a.set("epochs", epochs)
	}
	if t.average && steps > 20 && a.Net.LocalSteps == nil { // over a tenth of the steps, and at most 100
		t.optimizer["ema"] = float64(99-999/steps) / 100
	}
	if kind := cmp.Or(a.Net.Optimizer.Kind, "adamw"); kind == "adamw" {
		maps.Copy(t.optimizer, a.Net.Optimizer.Fields)
		a.replace("optimizer", object{kind: t.optimizer})
	}
	a.set("schedule", object{"cosine": object{"warmup": steps / 20, "max_warmup": maxWarmup}})
	if a.sets("data.validation") {
		a.set("early_stop", object{"patience": max(epochs/3, 3)})
	}
	a.set("checkpoint", object{"every": max(stepsPerEpoch, 500)}) // epochs may last milliseconds
}
