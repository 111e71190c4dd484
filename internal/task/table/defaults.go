package table

import (
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/base/unicode15"
	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/profile"
	"github.com/lockstep-ml/lockstep/internal/data/inventory"
	"github.com/lockstep-ml/lockstep/internal/engine/objective"
	"github.com/lockstep-ml/lockstep/internal/task/draft"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// maxEmbedded is the largest number of distinct values for which a categorical column gets an embedding.
const maxEmbedded = 100_000

// auto holds the state for choosing the settings of a table job with "model: auto".
type auto struct {
	*draft.AutoJob
	// hfFeatures maps columns to the types that a Hugging Face dataset declares. It is nil unless data.hf_features is
	// on.
	hfFeatures map[string]string
	// imageRemedy is advice to turn on data.hf_features. It is appended to errors which that setting would fix.
	imageRemedy string
	// start is the job of the model that this job continues, if that model reads a table. Otherwise it is nil.
	start *job.Spec
	// other is the type of the columns that the job does not list individually (data.other_columns). It is empty if the
	// job lists all columns.
	other string
	// compact is true if the job's data.compact setting is turned on, so that categories are not stored in one-hot
	// encoding.
	compact bool
	// groups is the column whose groups explain much of the target. It is looked for only in a table with ids.
	groups string
}

// complete chooses the columns, splits, model and training settings for a table job with "model: auto".
func complete(ctx context.Context, j *draft.AutoJob) error {
	a := &auto{AutoJob: j}
	if err := a.setFeatures(ctx); err != nil {
		return err
	}
	targets, err := a.Profile(ctx)
	if err != nil {
		return err
	}
	// Some settings follow from the inferred column types, but in turn change how the columns are read. The types must
	// therefore be inferred again after each such setting.
	a.start = a.startJob()
	retyped := a.start != nil && a.keepTypes(a.start)
	if a.setMarkers(targets) || retyped {
		if _, err = a.Apply(); err == nil {
			targets, err = a.Profile(ctx)
		}
	}
	if err != nil {
		return err
	}
	if a.setUnlabeled(ctx, targets) {
		if _, err = a.Apply(); err == nil {
			targets, err = a.Profile(ctx)
		}
		if err != nil {
			return err
		}
	}
	a.acceptTruthValues(targets)
	a.findTexts()
	a.chooseTypes(targets)
	if err := a.SplitTable(ctx, targets); err != nil {
		return err
	}
	if a.start == nil {
		if err := draft.Review(ctx, a.Spec, a.Root, a.Table); err != nil {
			return err
		}
	}
	if slices.ContainsFunc(a.Table.Columns, func(c profile.Column) bool { return c.Type == draft.TypeID }) {
		a.groups = dataset.FindGroups(ctx, a.Data.WithTypes(a.Table), a.Root).Column
	}
	return a.setTable(a.joinLabels(targets))
}

// setTable sets the splits, the column encodings, the model and the training settings, once the column types are final.
func (a *auto) setTable(targets []profile.Column) error {
	a.other, a.compact = a.otherType(), a.isCompact()
	if a.other != "" {
		a.keepConstants()
	}

	inputs := a.paired(a.inputs())
	if len(inputs) == 0 {
		return nn.Error{Path: "data.columns", Msg: "no column is left to learn from, because every column is a target, a constant or an " +
			"identifier. To use a column anyway, give it a type, as in " + remedy.Column("NAME", "category") + a.imageRemedy + a.whyIgnored()}
	}
	if err := a.checkEncoders(); err != nil {
		return err
	}
	records := a.SetSplits(int(a.Table.Rows-targets[0].Missing), len(targets) == 1 && targets[0].Type == profile.Category)
	linear := a.other != "" && a.isLinear(records)
	// The linear model uses label smoothing, which temperature scaling would undo.
	calibrated := !linear && a.setCalibration(targets)
	spectrum := linear && a.isSpectrum(inputs[inputOfType(profile.Number)])
	if linear {
		a.Set("data.normalise", "standard")
	}
	if spectrum {
		a.Set("data.missing_indicator", false)
	}
	if err := a.setColumns(inputs); err != nil {
		return err
	}
	if linear {
		a.Because("data.normalise", "ranks would bend what is linear")
	}
	if spectrum {
		a.Because("data.missing_indicator", "flags would stand between the neighbors of a spectrum")
	}

	net := &tableNet{auto: a, records: records, calibrated: calibrated, taken: slices.Collect(maps.Keys(inputs))}
	if a.Auto.Finetune != "" {
		a.Replace("model", net.finetuned(inputs, targets))
		return nil
	}
	// If a single pretrained classifier can be the whole model, use it. It gets the training defaults for pretrained
	// models later.
	if model := net.classifier(inputs, targets); model != nil {
		a.Replace("model", model)
		return nil
	}
	if linear {
		net.setLinear(inputs, targets, spectrum)
		return nil
	}
	net.addInputs(inputs)
	net.addBody()
	net.addHeads("ensemble_head", targets)
	a.Replace("model", net.layers)

	training := net.training()
	// This also merges the job's own optimizer fields into training.Optimizer, which setWordGroups reads.
	a.SetTraining(training, records)
	net.setWordGroups(targets, training.Optimizer)
	return nil
}

// checkEncoders returns an error if the job specifies a text or image encoder, but the table has no column of that
// type.
func (a *auto) checkEncoders() error {
	for _, e := range [][2]string{{profile.Text, a.Auto.TextEncoder}, {profile.Image, a.Auto.ImageEncoder}} {
		if kind := e[0]; e[1] != "" && !slices.ContainsFunc(a.Table.Columns, func(c profile.Column) bool { return c.Type == kind }) {
			if e[1] == a.Auto.Finetune {
				return a.nothingToFinetune(kind)
			}
			return nn.Error{Path: "model.auto." + kind + "_encoder", Msg: fmt.Sprintf("the table has no %s column; use %s, or remove the encoder",
				kind, remedy.Column("NAME", kind)) + a.imageRemedy}
		}
	}
	return nil
}

// setCalibration turns on temperature scaling for classifiers that tend to be overconfident, which are those with a
// pretrained encoder or without early stopping. It reports whether the job is such a classifier and will be calibrated.
//
// Even after calibration, a model on a frozen text encoder usually has a higher log loss than a tuned logistic
// regression on the same embeddings. Fine-tuning the encoder gives better probabilities.
func (a *auto) setCalibration(targets []profile.Column) bool {
	classifies := len(targets) == 1 && targets[0].Type == profile.Category && a.MinimizesLogLoss()
	if classifies && (a.Auto.TextEncoder+a.Auto.ImageEncoder != "" || !a.Sets("data.validation")) {
		if a.Has("calibrate") {
			return a.Calibrate
		}
		a.Set("calibrate", true)
		a.Because("calibrate", "a classifier with an encoder, or without early stopping, tends to be overconfident")
		return true
	}
	return false
}

// setMarkers declares placeholders such as "?" in a target of numeric classes as missing values. It reports whether it
// has changed the job.
func (a *auto) setMarkers(targets []profile.Column) bool {
	var markers []string
	for _, t := range targets {
		markers = append(markers, t.Markers...)
	}
	if len(markers) == 0 || a.Has("data.missing_words") {
		return false
	}
	a.Set("data.missing_words", slices.Concat(a.Data.Options.(*dataset.CSV).MissingWords, markers))
	return true
}

// setUnlabeled skips rows whose class is -1 if the other classes are numbered from 0, because -1 then means "no label".
// It reports whether it has changed the job. This applies only to jobs that were created without a job file or set
// model.auto.one_line, because any other job file must keep its rows and its split.
func (a *auto) setUnlabeled(ctx context.Context, targets []profile.Column) bool {
	isOpen := a.IsOneLine() && a.LeavesReadingOpen() && !a.Has("data.skip_unlabeled") && !draft.IsNumericLoss(a.Net.Loss)
	isUnlabeled := func(t profile.Column) bool {
		// Read the validation and test files only if their classes could affect whether -1 is taken to mean "no label".
		mayBe := inventory.HasNoLabel(t.LowClasses, []string{inventory.NoLabel})
		return inventory.HasNoLabel(t.LowClasses, nil) || mayBe && inventory.HasNoLabel(t.LowClasses, a.heldOutClasses(ctx, t.Name))
	}
	isOther := func(t profile.Column) bool { return t.Type != profile.Category }
	allowsMissing := len(a.Data.Options.(*dataset.CSV).MissingWords) > 0 || !a.Has("data.missing_words")
	if !isOpen || !allowsMissing || slices.ContainsFunc(targets, isOther) || !slices.ContainsFunc(targets, isUnlabeled) {
		return false
	}

	a.Set("data.skip_unlabeled", true)
	a.Because("data.skip_unlabeled", "beside classes from 0, -1 means no label")
	return true
}

// heldOutClasses returns the lowest class numbers (profile.Column.LowClasses) of a target in the validation and test
// files. Errors are ignored, because reading the data reports them later.
func (a *auto) heldOutClasses(ctx context.Context, target string) (classes []string) {
	for _, files := range []dataset.Files{a.Data.Validation, a.Data.Test} {
		if files.Path == "" {
			continue
		}
		data := a.Data
		data.Train, data.Validation, data.Test = files, dataset.Files{}, dataset.Files{}
		if t, err := dataset.Profile(ctx, data, a.Root); err == nil && t.Column(target) != nil {
			classes = append(classes, t.Column(target).LowClasses...)
		}
	}
	return classes
}

// chooseTypes adjusts the inferred column types to the job's loss and weight column, and selects embeddings for
// categorical columns with many values.
func (a *auto) chooseTypes(targets []profile.Column) {
	given := a.Data.Options.(*dataset.CSV)
	numeric := draft.IsNumericLoss(a.Net.Loss)
	for i := range a.Table.Columns {
		switch c := &a.Table.Columns[i]; {
		case given.Columns[c.Name] != "":
		case c.Task != "" && c.Type == profile.Number && objective.BaseLoss(a.Net.Loss) == "cross_entropy":
			c.Type, c.Task, c.Reason = profile.Category, profile.Multiclass, "classes, by the loss"
		case c.Task != "" && c.Type == profile.Category && numeric, c.Name == given.Weight && c.Name != "":
			c.Type, c.Reason = profile.Number, "numbers"
			if c.Task != "" {
				c.Task = profile.Regression
			}
		case c.Task == "" && c.Type == profile.Category && c.HighCardinality && c.Distinct <= maxEmbedded && len(given.Inputs) == 0:
			c.Type, c.HighCardinality = draft.TypeID, false
		}
	}
	for i, t := range targets {
		targets[i] = *a.Table.Column(t.Name)
	}
}

// inputs groups the table's columns into the network's inputs, and returns the columns of each input by its name.
func (a *auto) inputs() map[string][]string {
	given := a.Data.Options.(*dataset.CSV)
	inputs := map[string][]string{}
	if len(given.Inputs) > 0 {
		return a.withOtherColumns(given)
	}
	for _, c := range a.Table.Columns {
		masks := slices.ContainsFunc(given.Outputs, func(o dataset.Output) bool { return o.Mask == c.Name })
		if c.Task != "" || c.Type == profile.Ignore || c.Name == given.Weight || masks {
			continue
		}
		name := inputOfType(c.Type)
		// Give columns of lists their own network input. If they shared an input with the categorical columns, those
		// would have to stay one-hot encoded.
		if a.compact && c.Type == profile.List {
			name = "lists"
		}
		// Give date columns their own network input. Otherwise they would interrupt a run of numeric columns that may
		// form a spectrum, such as measurements at successive wavelengths.
		if a.other == profile.Number && c.Type == profile.Date {
			name = "dates"
		}
		if name == "" {
			name = freeName(c.Type, slices.Collect(maps.Keys(inputs)))
		}
		inputs[name] = append(inputs[name], c.Name)
	}
	return inputs
}

// inputOfType returns the name of the input that all columns of a type share. It is empty for types whose columns each
// get their own input.
func inputOfType(kind string) string {
	return map[string]string{profile.Number: "numbers", profile.Date: "numbers", profile.Category: "categories", profile.List: "categories", profile.Vector: "vectors", draft.TypeID: "ids"}[kind]
}

// setColumns sets the fields of the data section that control how the columns are read and encoded.
func (a *auto) setColumns(inputs map[string][]string) error {
	options, named := a.Table.Options(), object{}
	for name, columns := range inputs {
		named[name] = columns
	}
	types := options["columns"].(object) // The inferred types already include the types that the job specifies.
	if a.other != "" {
		a.omitOthers(types, named)
	}
	if err := checkNaming(types, named); err != nil {
		return err
	}

	a.Replace("data.columns", types)
	if len(named) > 0 {
		a.Set("data.inputs", named)
	}
	if a.compact {
		a.Set("data.compact", true)
		a.Because("data.compact", "one-hot categories would take more than %d MiB", maxOneHotBytes>>20)
	}
	a.SetZones()
	delete(options, "columns")
	a.SetAll("data", options)
	a.SetAll("data", object{"missing": "median", "missing_indicator": true, "unknown": "zero", "normalise": "quantile"})

	a.Because("data.inputs", "the columns, grouped by their types")
	a.Because("data.missing", "a gap does not cost its row")
	a.Because("data.missing_indicator", "a gap may tell something")
	a.Because("data.unknown", "an unseen category does not stop a prediction")
	a.Because("data.normalise", "ranks are robust to outliers")
	return nil
}

// maxOneHotBytes is the total size up to which categories are stored one-hot, which is the only encoding that workers
// of release 0.9 support.
const maxOneHotBytes = 4 << 20

// isCompact reports whether the job should get data.compact, because its categories would be too large in one-hot
// encoding.
func (a *auto) isCompact() bool {
	var features int64
	for _, c := range a.Table.Columns {
		if c.Type == profile.Category && c.Task == "" {
			features += min(c.Distinct, profile.MaxOneHot)
		}
	}
	return a.MayUseNewFields() && a.Start.Weights == "" && 4*features*a.Table.Rows > maxOneHotBytes
}

var notInName = regexp.MustCompile(`[^a-z0-9]+`)

// freeName turns arbitrary text into a valid name for an input or a layer. The result differs from all names that are
// already taken.
func freeName(text string, taken []string) string {
	base := strings.Trim(notInName.ReplaceAllString(unicode15.ToLower(text), "_"), "_")
	if base == "" || base == "input" || base[0] <= '9' {
		base = strings.TrimSuffix("output_"+base, "_")
	}
	name := base
	for i := 2; slices.Contains(taken, name); i++ {
		name = fmt.Sprintf("%s_%d", base, i)
	}
	return name
}
