package draft

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/defaults"
	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/profile"
	"github.com/lockstep-ml/lockstep/internal/domain/finding"
	"github.com/lockstep-ml/lockstep/internal/jobinput/startmodel"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// AutoJob is a job with "model: auto" whose model and default settings are still being chosen.
type AutoJob struct {
	Draft
	// Root is the directory that the job's relative paths start from.
	Root string
	// Table holds the inferred column types. It is nil until Profile has run.
	Table *profile.Table

	marked int // the number of rows that a split column holds out
}

// TypeID is the type of a categorical column whose values are mapped to learned embeddings.
const TypeID = "id"

// Profile infers the types of the columns, and checks that the targets can be predicted.
func (a *AutoJob) Profile(ctx context.Context) (targets []profile.Column, err error) {
	if a.Table, err = dataset.Profile(ctx, a.Data, a.Root); err != nil {
		return nil, err
	}
	if names := a.measuredClasses(); len(names) > 0 {
		return a.profileAsClasses(ctx, names)
	}
	for _, name := range Texts(a.Value("data.target")) {
		c := a.Table.Column(name)
		targets = append(targets, *c)
		if c.Task == "" {
			err = errors.Join(err, nn.Error{Path: "data.target",
				Msg: fmt.Sprintf("%q cannot be predicted (%s); expected a column of numbers, classes or lists of labels%s", name, c.Reason, asClasses(c, a.Table.Rows))})
		}
	}
	return targets, err
}

// measuredClasses returns the target columns that must be treated as classes although they hold repeated quantities
// with units, such as "407 kg". Releases up to 0.3 treated them as classes, and the held-out split depends on that, so
// a job file must keep this meaning. The result is empty for a job that was created without a job file or sets
// model.auto.one_line, and for a job with a regression loss.
func (a *AutoJob) measuredClasses() []string {
	if a.Auto.OneLine || IsNumericLoss(a.Net.Loss) {
		return nil
	}
	return slices.DeleteFunc(Texts(a.Value("data.target")), func(name string) bool {
		c := a.Table.Column(name)
		return c.Finding != finding.Quantities || 10*c.Distinct >= 9*(a.Table.Rows-c.Missing)
	})
}

// profileAsClasses gives the named targets the type category, runs Profile again, and adds a warning for each of them.
func (a *AutoJob) profileAsClasses(ctx context.Context, names []string) ([]profile.Column, error) {
	given, _ := a.Value("data.columns").(object)
	types := object{}
	for _, name := range names {
		types[name] = profile.Category
	}
	a.Replace("data.columns", Overlay(given, types))
	if _, err := a.Apply(); err != nil {
		return nil, err
	}
	targets, err := a.Profile(ctx)
	if err != nil {
		return nil, err
	}
	for _, name := range names {
		a.Table.Warnings = append(a.Table.Warnings, profile.Warning{Column: name,
			Message: fmt.Sprintf("this target's %d distinct values are treated as classes; use %s to predict a number", a.Table.Column(name).Distinct, remedy.Column(name, "number"))})
	}
	return targets, nil
}

// asClasses returns advice to append to the error about an unusable target, if its values might be classes after all.
// Otherwise it returns an empty string.
func asClasses(c *profile.Column, rows int64) string {
	if c.Distinct == 1 && c.Missing > 0 {
		return "; if an empty cell means \"no\", use " + remedy.Set("data.missing_words", []string{}) + ", which makes empty cells a class"
	}
	if c.Distinct < 2 || 2*c.Distinct > rows-c.Missing {
		return ""
	}
	return fmt.Sprintf("; if its values are classes, use %s", remedy.Column(c.Name, "category"))
}

// SetZones sets data.zones, which records for each date column whether its values include a time zone. It skips a job
// that starts from another model's weights, because that job must read times in the same way as that model.
func (a *AutoJob) SetZones() {
	zones := object{}
	for _, c := range a.Table.Columns {
		if c.Type == profile.Date && c.Zoned {
			zones[c.Name] = "utc"
		} else if c.Type == profile.Date {
			zones[c.Name] = "none"
		}
	}
	if len(zones) == 0 || !a.MayUseNewFields() || a.Start.Weights != "" {
		return
	}

	given, _ := a.Value("data.zones").(object)
	a.Replace("data.zones", Overlay(zones, given))
	a.Because("data.zones", "as the training file writes its times")
}

// MaxHeldOut is the approximate maximum number of records in a default test or validation split. The held-out fraction
// is reduced for larger datasets. With fewer than MinValidated records, there is no default validation split, because
// it would be too small for early stopping.
const (
	MaxHeldOut   = 20_000
	MinValidated = 100
)

// HeldOutFraction reduces the usual fraction of a split, so that at most about MaxHeldOut of the records are held out.
func HeldOutFraction(usual float64, records int) float64 {
	return min(usual, math.Ceil(1000*MaxHeldOut/float64(records))/1000)
}

// withSplits returns the job's data section with random test and validation splits added where they are missing. It
// also returns the approximate number of records that remain for training.
func (a *AutoJob) withSplits(records int, classes bool) (dataset.Spec, int) {
	data := a.Data
	records = max(records-a.marked, 1)
	holdOut := func(split *dataset.Files, fraction float64, stratify bool) {
		if split.IsZero() {
			split.Fraction, split.Stratify = HeldOutFraction(fraction, records), stratify
		}
		fraction = split.Fraction
		if split.Folds > 0 {
			fraction = 1 / float64(split.Folds)
		}
		records -= int(float64(records) * fraction)
	}
	holdOut(&data.Test, defaults.TestFraction, classes && mayStratifyTest(data))
	if records >= MinValidated || !data.Validation.IsZero() {
		holdOut(&data.Validation, defaults.ValidationFraction, classes && a.mayStratifyValidation())
	}
	return data, max(records, 1)
}

func mayStratifyTest(data dataset.Spec) bool { return data.Validation.Group+data.Validation.Time == "" }

func (a *AutoJob) mayStratifyValidation() bool {
	if a.Data.Test.Group+a.Data.Test.Time != "" || a.Data.Splitter == 1 {
		return false
	}

	// When training continues from an earlier model, stratify only if that model's job did too. A different split would
	// hold out rows on which that model was trained.
	old, _ := startmodel.Read(a.Spec, a.Root) // Ignore the error: it is reported later, when the weights are loaded.
	return old.Job == nil || old.Imported() || old.Training != nil && old.Training.Data.Validation.Stratify
}

// SetSplits adds the default test and validation splits to the job. They are stratified if classes is true and the job
// allows it. SetSplits returns the approximate number of records that remain for training.
func (a *AutoJob) SetSplits(records int, classes bool) int {
	data, records := a.withSplits(records, classes)
	a.setSplit("data.test", data.Test.Fraction, classes && mayStratifyTest(data))
	if !data.Validation.IsZero() {
		a.setSplit("data.validation", data.Validation.Fraction, classes && a.mayStratifyValidation())
	}
	return records
}

func (a *AutoJob) setSplit(path string, fraction float64, stratify bool) {
	if a.Has(path + ".column") {
		return
	}

	fields := object{"fraction": fraction}
	if stratify {
		fields["stratify"] = true
	}
	a.SetWhole(path, fields)
	a.Because(path, "the usual size of this split, at most about %d records", MaxHeldOut)
	a.Because(path+".stratify", "keeps the proportions of the classes")
}

// Review tests whether the input columns of doubtful value, such as those that look like identifiers, help to predict a
// table's target. It updates their types in the table profile t. It uses only the rows on which the job will train.
func Review(ctx context.Context, spec *job.Spec, root string, t *profile.Table) error {
	o, ok := spec.Data.Options.(*dataset.CSV)
	if !ok || o.Target == "" {
		return nil
	}
	target := t.Column(o.Target)
	records := int(t.Rows - target.Missing)
	classes := len(o.Targets) < 2 && target.Type == profile.Category

	a := &AutoJob{Draft: Draft{Spec: spec}, Root: root}
	// Test only the columns that look like identifiers if the job continues a model, whose weights need all of their
	// inputs.
	if spec.Start.Weights != "" {
		data, _ := a.withSplits(records, classes)
		return dataset.ReviewIdentifiers(ctx, data, root, t)
	}

	a.SetSplits(records, classes)
	if _, err := a.Apply(); err != nil {
		return err
	}
	data := a.Data // Decoding drops stratify from a job with "model: auto", so restore it from the job's text.
	data.Test.Stratify = a.Value("data.test.stratify") == true
	data.Validation.Stratify = a.Value("data.validation.stratify") == true
	return dataset.ReviewInputs(ctx, data, root, t, spec.Auto != nil && spec.Auto.TextEncoder != "")
}

// MaxWarmup is the largest fraction of the steps that a default warm-up may take. It shortens the warm-up if the user
// later lowers the number of epochs in a generated job file.
const MaxWarmup = 0.2

// Hold is the fraction of a cosine schedule that stays at the full learning rate, for Muon and for large batches.
const Hold = 0.6

// SuitsMuon reports whether Muon may be a job's default optimizer. The job must train from scratch, because Muon can
// harm fine-tuning. Its schedule must decay towards the end, because Muon uses a higher learning rate. A job without a
// schedule qualifies, since it will get a suitable one.
func SuitsMuon(s *job.Spec) bool {
	kind := s.Net.Schedule.Kind
	return len(s.Pretrained) == 0 && s.Start.Weights == "" && (!s.Has("schedule") || kind == "cosine" || kind == "one_cycle")
}

// AutoTraining holds a task's training defaults for a job with "model: auto".
type AutoTraining struct {
	// Optimizer holds the optimizer's fields. The optimizer is Muon if the field Muon is true, and otherwise AdamW.
	Optimizer map[string]any
	Muon      bool
	// Average makes the final model an exponential moving average of the parameters.
	Average bool
	// LastEpoch turns off early stopping, so that the job delivers the weights of its last epoch.
	LastEpoch bool
	Sizing
	// Steps is the target number of steps. It is rounded down to whole epochs, from MinEpochs to MaxEpochs.
	Steps, MinEpochs, MaxEpochs int
}

// steps returns the default number of training steps for a batch size and a number of training records.
func (t AutoTraining) steps(s Size, records int) int {
	perEpoch := s.stepsPerEpoch(records)
	epochs := max(int(float64(t.Steps)/s.stretch())/perEpoch, t.MinEpochs)
	return min(epochs, int(float64(t.MaxEpochs)*s.stretch())) * perEpoch
}

// SetTraining sets optimizer, batch, lanes, epochs, schedule and early stopping for a number of training records.
func (a *AutoJob) SetTraining(t AutoTraining, records int) {
	// The optimizer's fields are filled in below. It is set here already, to fix its position in the job's text.
	a.Set("optimizer", object{})
	size := a.setSize(sizer{Sizing: t.Sizing, records: records, epochs: float64(t.MinEpochs), steps: t.steps})
	rate := t.Optimizer["lr"].(float64)
	t.Optimizer["lr"] = size.Rate(rate)

	stepsPerEpoch := size.stepsPerEpoch(records)
	steps, epochs := a.Length(stepsPerEpoch)
	if steps == 0 {
		steps = t.steps(size, records)
		epochs = steps / stepsPerEpoch
		a.Set("epochs", epochs)
		a.Because("epochs", "about %d steps, in %d to %d epochs; an epoch has %d", t.Steps, t.MinEpochs, t.MaxEpochs, stepsPerEpoch)
		if size.Batch > size.Usual {
			a.Because("epochs", "up to %.2g times the usual ones, because the %d lanes widen the batch", size.stretch(), size.Lanes)
		}
	}

	if t.Average && steps > 20 && a.Net.LocalSteps == nil { // Average over a tenth of the steps, but over at most 100 steps.
		t.Optimizer["ema"] = float64(99-999/steps) / 100
	}
	kind, schedule := "adamw", object{"warmup": steps / 20, "max_warmup": MaxWarmup}
	if t.Muon {
		kind, schedule["hold"] = "muon", Hold
	}
	if cmp.Or(a.Net.Optimizer.Kind, kind) == kind {
		maps.Copy(t.Optimizer, a.Net.Optimizer.Fields)
		a.Replace("optimizer", object{kind: t.Optimizer})
		a.Because("optimizer", "tuned for the default model")
		a.Because("optimizer."+kind+".lr", "%s", size.RateReason(rate))
		a.Because("optimizer."+kind+".ema", "the model averages a tenth of the steps, and at most 100")
	} else {
		a.Note(fmt.Sprintf("optimizer is set to %s, so the job does not get the default %s and its %s; to change only the learning rate, use %s instead",
			a.Net.Optimizer.Kind, kind, strings.Join(slices.Sorted(maps.Keys(t.Optimizer)), ", "), remedy.Set("lr", remedy.Verbatim("RATE"))))
	}
	a.SetWhole("schedule", object{"cosine": schedule})
	a.Because("schedule", "the rate rises for a twentieth of the %d steps, and falls towards the end", steps)
	a.Because("schedule.cosine.max_warmup", "shortens the warm-up if you shorten the job")

	if a.Sets("data.validation") && !t.LastEpoch {
		patience, why := max(epochs/3, 3), "a third of the epochs, and at least 3"
		if t.Muon {
			patience, why = epochs, "keeps the best of all epochs, since evaluations are erratic until the rate falls"
		}
		a.SetWhole("early_stop", object{"patience": patience})
		a.Because("early_stop", "%s", why)
	}
}

// SetRefit turns on data.refit for a job that was created without a job file or sets model.auto.one_line. The final
// model is then retrained on all rows, including the newest ones, which were held out.
func (a *AutoJob) SetRefit() {
	if a.Auto.OneLine && CanRefit(a.Net) {
		a.Set("data.refit", true)
		a.Because("data.refit", "the model should learn from the newest rows too")
	}
}

// CanRefit reports whether a network can be trained without held-out records.
func CanRefit(net nn.Spec) bool { return net.Schedule.Kind != "plateau" }
