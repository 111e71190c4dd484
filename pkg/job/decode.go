package job

import (
	"cmp"
	"fmt"
	"maps"
	"math"

	"github.com/lockstep-ml/lockstep/internal/base/edition"
	"github.com/lockstep-ml/lockstep/internal/base/labels"
	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/engine/graph"
	"github.com/lockstep-ml/lockstep/internal/engine/objective"
	"github.com/lockstep-ml/lockstep/internal/engine/schema"
	"github.com/lockstep-ml/lockstep/internal/format/yamltext"
	"github.com/lockstep-ml/lockstep/internal/storage/pathscope"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// Reader reads job files.
type Reader struct {
	// Kinds holds the custom layers and recipes that the calling program defines. Job files can use them like the
	// built-in ones.
	Kinds nn.Kinds
	// Scope restricts which files a job may read, and maps the job's paths to locations on this machine. A nil Scope
	// allows all files.
	Scope *pathscope.Scope
	// Decoding holds this machine's settings for decoding the image files that jobs read.
	Decoding dataset.Decoding
}

// Decode reads a job file that uses only the built-in layers and recipes.
func Decode(file string, text []byte, overrides []string) (*Spec, error) {
	return Reader{}.Decode(file, text, overrides)
}

// Decode parses and validates a job file. The file name is used only in error messages. Each override has the form
// "path=value" and replaces a field of the file. If the file has errors, Decode returns all of them as Problems.
//
// Decode does not read the data, so it cannot check shapes or whether files exist. See [Spec.CheckInput] and
// [Spec.Explain] for those checks.
func (r Reader) Decode(file string, text []byte, overrides []string) (*Spec, error) {
	written, ps := r.parse(file, text)
	if written == nil {
		return nil, ps.err()
	}
	spec, err := written.decodeWith(overrides, ps)
	if err != nil {
		return nil, err
	}
	return spec.withMark(written)
}

// parse parses a job file without validating it. It returns nil if the problems leave nothing to validate.
func (r Reader) parse(file string, text []byte) (*source, *problems) {
	text = yamltext.Clean(text)
	ps := newProblems(file, text)
	root := parseJob(text, ps)
	if root == nil {
		return nil, ps
	}
	if root.kind == scalarKind && root.value == nil {
		root.kind = mappingKind
	}
	if root.kind != mappingKind {
		ps.add(root.at, "a job file must be a YAML mapping with fields such as name, data and model, but this one is %s", root.describe())
		return nil, ps
	}
	root.remove("search") // Only "lockstep tune" reads the search section, so it is not part of the job.
	return &source{file: file, text: text, root: root, reader: r}, ps
}

// decodeWith applies overrides to a copy of the parsed job file, and then decodes it.
func (s source) decodeWith(overrides []string, ps *problems) (*Spec, error) {
	s.root = s.root.clone()
	s.reader.override(s.root, overrides, ps)
	defaultFormat(s.root)
	autoFormat(s.root)
	s.reader.restoreTexts(s.root)
	checkStoredSize(s.root, len(s.text), ps)
	return s.decode(ps)
}

// decode validates the parsed job file and builds its Spec.
func (s source) decode(ps *problems) (*Spec, error) {
	if !checkVersion(s.root, ps) || !checkEdition(s.root, ps) {
		return nil, ps.err()
	}

	// Jobs for which package prepare chooses defaults may omit some fields that are otherwise required.
	r, root, known := s.reader, s.root, Schema()
	for i, f := range known {
		if hasDefaults(root) && f.Name == "model" || hasTrainingDefaults(root) && isDefaulted(f.Name) {
			known[i].Required = false
		}
	}
	d, fields := &decoder{root: root, problems: ps}, withImageSize(root, plainMapping(root))
	// A top-level key that is a path, such as "data.header", is an override that will be applied later. Hide such keys
	// from schema validation.
	maps.DeleteFunc(fields, func(key string, _ any) bool { return isPath(key) })
	if takesStartModel(root) {
		onlyFiles(fields)
	}
	standInForAllMachines(fields)
	var wrong nn.Errors
	if isAuto(root) {
		d.auto, wrong = splitAuto(root, fields)
		explain(wrong, root, ps)
	}
	d.Args, wrong = schema.Check("", fields, known, r.sharedCatalogue())
	explain(wrong, root, ps)
	spec := d.spec()
	if err := ps.err(); err != nil {
		return nil, err
	}
	spec.Net.Custom = r.Kinds
	spec.Data.Scope, spec.Start.Scope = r.Scope, r.Scope
	spec.Data.Decoding = r.Decoding
	if spec.Start.Standalone {
		spec.Data.TokenizerFile = spec.Start.Weights
	}
	if data, ok := spec.Data.Options.(*dataset.Language); ok && len(spec.Pretrained) > 0 && spec.Pretrained[0].Network != nil {
		data.Context = spec.Pretrained[0].Network.MaxLength
	}
	spec.source = &s
	return spec, nil
}

// isDefaulted reports whether a normally required field may be omitted from a job whose training settings have defaults
// (see hasTrainingDefaults).
func isDefaulted(field string) bool { return field == "optimizer" || field == "global_batch" }

// decoder builds a Spec from the fields of a job file, and collects the errors that it finds.
type decoder struct {
	nn.Args
	root     *node
	auto     *Auto
	problems *problems
}

// fail records an error about the field at path, with that field's position in the file.
func (d *decoder) fail(path, format string, args ...any) {
	d.problems.add(d.root.locate(path), "%s: %s", path, fmt.Sprintf(format, args...))
}

func (d *decoder) labels(workers nn.Args) string {
	set, err := labels.Parse(workers.Texts("labels")...)
	if err != nil {
		d.fail("workers.labels", "%v", err)
	}
	return set
}

func (d *decoder) spec() *Spec {
	workers, checkpoint := d.Mapping("workers"), d.Mapping("checkpoint")
	s := &Spec{
		Name:           d.Text("name"),
		Edition:        d.edition(),
		Seed:           d.Uint64("seed"),
		Priority:       d.Int("priority"),
		Data:           d.data(),
		Augment:        d.Nodes("augment"),
		Auto:           d.auto,
		Start:          d.start(),
		Epochs:         d.Int("epochs"),
		Steps:          d.Int("steps"),
		GlobalBatch:    d.Int("global_batch"),
		Lanes:          d.Int("lanes"),
		Scale:          d.scale(),
		ShuffleInLane:  d.Text("shuffle") == "lane",
		InOrder:        d.Text("shuffle") == "none",
		DropLast:       d.Bool("drop_last"),
		Draws:          d.Int("draws"),
		FeedSteps:      d.Mapping("feed").Int("steps_per_epoch"),
		Exact:          d.Text("arithmetic") != "fast",
		ScoreAnswers:   d.Int("score_answers"),
		Calibrate:      d.Bool("calibrate"),
		CalibrateStart: d.Bool("calibrate_start"),
		TuneThresholds: d.Bool("tune_thresholds"),
		Workers: Workers{Min: workers.Int("min"), Max: workers.Int("max"), Prefer: workers.Int("prefer"), Records: workers.Int("records"),
			Features: workers.Int("features"), Verify: workers.Float("verify"), Labels: d.labels(workers)},
		Checkpoint: Checkpoint{Every: checkpoint.Int("every"), Keep: checkpoint.Int("keep")},
	}
	s.Net = nn.Spec{
		Recipe: d.Node("recipe"), Groups: d.groups(), Loss: d.Node("loss"), Optimizer: d.optimizer(),
		Schedule: d.Node("schedule"), Metrics: d.Nodes("metrics"), Seed: s.Seed, Lanes: s.Lanes, InTurns: s.Workers.Records > 0, Exact: s.Exact,
		Outputs:         d.outputs(),
		MeanWeights:     d.Floats("mean_weights"),
		BatchNormWindow: d.Float("batch_norm_window"),
		GradientBits:    map[string]int{"int16": 16, "int8": 8, "int4": 4}[d.Text("gradients")],
	}
	switch d.Text("precision") {
	case "int8":
		s.Net.Int8 = true
	case "int8_training":
		s.Net.Int8, s.Net.Int8OnlyInTraining = true, true
	case "mixed":
		s.Net.Mixed = true
	}
	s.Net.Model, s.Pretrained = d.model()
	if hasTrainingDefaults(d.root) && d.root.field("lanes") == nil {
		// Until the job is resolved, use a provisional number of lanes (slices of the global batch) that is consistent
		// with the job's limits on workers and its batch size.
		s.Lanes = min(max(s.Lanes, s.Workers.Min, s.Workers.Max), cmp.Or(s.GlobalBatch, math.MaxInt))
	}
	s.Data.Preshuffle = d.preshuffle(s)
	d.sharedPrefix(s)
	s.Net.OutlierChannels = s.hasOutlierChannels()
	s.Net.SkipUnreadPositions = edition.UnreadPositions.In(s.Edition)
	s.Net.Int8Taps = edition.Int8Taps.In(s.Edition)
	s.Net.MoreMixedLayers = edition.MoreMixedLayers.In(s.Edition)
	s.Net.FlushState = edition.FlushedState.In(s.Edition)
	if stop := d.Mapping("early_stop"); stop != nil {
		s.Net.EarlyStop = &nn.Node{Kind: "early_stop", Path: "early_stop", Fields: stop}
	}
	if local := d.Mapping("local_steps"); local != nil {
		s.Net.LocalSteps = &nn.Node{Kind: "local_steps", Path: "local_steps", Fields: local}
	}
	// A job that sets workers.verify above its default prefers three workers. Two workers can detect that their results
	// differ, but it takes a third to decide which of them is wrong.
	if s.Workers.Prefer == 0 && s.Workers.Verify > defaultVerify {
		s.Workers.Prefer = 3
	}
	if s.Workers.Max == 0 {
		s.Workers.Max = max(s.Lanes, s.Workers.Min)
	}
	d.check(s)
	markFinite(s)
	return s
}

func (d *decoder) preshuffle(s *Spec) dataset.Preshuffle {
	if !d.Bool("preshuffle") || s.InOrder {
		return dataset.PreshuffleNever
	}
	if s.Draws > 1 {
		d.fail("preshuffle", "cannot be combined with `draws`. That setting trains on a different section of the file in each "+
			"epoch, and shuffling would mix the sections. Remove `preshuffle` or `draws`")
	}
	return dataset.PreshuffleAlways
}

func (d *decoder) data() dataset.Spec {
	section := d.Node("data")
	if section.Kind == "" {
		return dataset.Spec{}
	}
	const field = "normalise_target"
	automatic := section.Fields[field] == nil && dataset.Has(section.Kind, field)
	if automatic && needsUnscaled(d.Node("loss")) {
		section.Fields = maps.Clone(section.Fields)
		section.Fields[field] = "none"
	}
	spec, err := dataset.NewSpec(section)
	if err == nil && (d.auto == nil || d.Has("outputs")) && !takesStartModel(d.root) {
		var outputs []dataset.Output
		for _, o := range d.Mappings("outputs") {
			outputs = append(outputs, dataset.Output{Target: o.Text("target"), Mask: o.Text("mask"), Unscaled: automatic && needsUnscaled(o.Node("loss"))})
		}
		spec, err = spec.WithOutputs(outputs)
	}
	explain(err, d.root, d.problems)
	return spec
}

// needsUnscaled reports whether the loss needs its numeric targets as they are, without normalization.
func needsUnscaled(loss nn.Node) bool {
	return objective.BaseLoss(loss) == "binary_cross_entropy" || objective.BaseLoss(loss) == "raw" || loss.Kind == "kl_divergence"
}

func (d *decoder) outputs() []nn.Output {
	var outputs []nn.Output
	for i, o := range d.Mappings("outputs") {
		outputs = append(outputs, nn.Output{Path: fmt.Sprintf("outputs[%d]", i), From: o.Text("from"), Target: o.Text("target"),
			Loss: o.Node("loss"), Weight: o.Float("weight"), Metrics: o.Nodes("metrics")})
	}
	return outputs
}

func (d *decoder) groups() []nn.Group {
	var groups []nn.Group
	for i, g := range d.Mappings("groups") {
		path := fmt.Sprintf("groups[%d]", i)
		groups = append(groups, nn.Group{Path: path, Match: d.patterns(path+".match", g.Texts("match")),
			LRFactor: g.Float("lr_factor"), DecayFactor: g.Float("decay_factor"), Optimizer: groupSettings(g), Schedule: g.Node("schedule")})
	}
	return groups
}

// groupSettings returns the optimizer settings that a parameter group overrides, or nil if it overrides none.
func groupSettings(group nn.Args) (own map[string]float64) {
	for _, f := range graph.GroupFields() {
		if value, given := group[f.Name].(float64); given && f.Default == nil {
			if own == nil {
				own = map[string]float64{}
			}
			own[f.Name] = value
		}
	}
	return own
}

// check reports errors for fields that contradict each other. A field that has already failed validation is 0 here, so
// it does not cause a second error.
func (d *decoder) check(s *Spec) {
	if d.Has("name") && d.Args["name"] != nil && !validName(s.Name) {
		d.fail("name", "%.70q is not a valid name; expected 1 to 63 characters of a-z, 0-9, '-', '_' and '.', starting with a letter or digit", s.Name)
	}
	if !d.Has("loss") && !d.Has("outputs") && !hasDefaults(d.root) {
		d.problems.add(wholeFile(), `"loss" is missing; add the loss function to minimize, such as cross_entropy or mse, or give each output its own loss in outputs`)
	}
	d.checkTarget(s)
	d.checkFeed(s)
	if !d.Has("epochs") && !d.Has("steps") && !hasTrainingDefaults(d.root) {
		d.problems.add(wholeFile(), `"epochs" or "steps" is missing; add one of them to say how long to train, as in %s`, remedy.Set("epochs", 10))
	}
	if s.GlobalBatch > 0 && s.Lanes > s.GlobalBatch {
		d.fail("global_batch", "%d is less than the %d lanes (slices of the batch), and every lane needs a record in each step; raise global_batch or lower lanes", s.GlobalBatch, s.Lanes)
	}
	if s.Draws > 1 && (s.Data.Test.Fraction+s.Data.Validation.Fraction > 0 || s.Data.Test.Folds+s.Data.Validation.Folds > 0) {
		d.fail("draws", "cannot be combined with a test or validation split of the training file. "+
			"With `draws`, the file holds several copies of each record, so copies of the held-out records would still be trained on. "+
			"Put the test and validation data in separate files")
	}
	switch w := s.Workers; {
	case w.Min > w.Max:
		d.fail("workers.min", "%d is more than workers.max, %d; lower workers.min or raise workers.max", w.Min, w.Max)
	case s.Lanes > 0 && w.Min > s.Lanes:
		d.fail("workers.min", "%d is more than the %d lanes (slices of the batch); every worker needs a lane, so use %s", w.Min, s.Lanes, remedy.Set("lanes", w.Min))
	case s.Lanes > 0 && w.Max > s.Lanes && !s.NeedsPlan():
		d.fail("workers.max", "%d is more than the %d lanes (slices of the batch); every worker needs a lane, so lower workers.max or raise lanes", w.Max, s.Lanes)
	}
	if s.Lanes > 0 && s.GlobalBatch >= s.Lanes && s.Workers.Records > 0 {
		if lane := (s.GlobalBatch + s.Lanes - 1) / s.Lanes; s.Workers.Records < lane {
			d.fail("workers.records", "%d is too small: a worker must process at least %d records at once (global_batch divided by "+
				"lanes). Raise workers.records or lanes", s.Workers.Records, lane)
		}
	}
}

// Contrastive reports whether the job trains embeddings by contrastive learning. That is the case if the data is a
// table without a target column and the model is not an autoencoder.
func (s *Spec) Contrastive() bool {
	table, ok := s.Data.Options.(*dataset.CSV)
	return ok && table.Target == "" && !s.FindsAnomalies()
}

// checkTarget checks that a table has a target column, unless the loss is contrastive and needs none. For a contrastive
// loss, it also records in the table's options which inputs are the anchor and the positive.
func (d *decoder) checkTarget(s *Spec) {
	table, isTable := s.Data.Options.(*dataset.CSV)
	contrastive, open := s.Net.Loss.Kind == "contrastive", hasPretrained(d.root) && !d.Has("loss") && !d.Has("outputs")
	if isTable && contrastive {
		table.Roles[0], _ = s.Net.Loss.Fields["anchor"].(string)
		table.Roles[1], _ = s.Net.Loss.Fields["positive"].(string)
	}
	switch {
	case s.FindsAnomalies() && s.Data.Refit:
		d.fail("data.refit", "is not supported for anomaly detection; remove it, and remove data.test and data.validation to train on all rows")
	case s.Data.Options == nil, takesStartModel(d.root):
	case contrastive && s.Auto != nil:
		d.fail("loss", "there is no default model for the contrastive loss; list the layers in model, or name a pretrained model there")
	case !contrastive:
		if s.Contrastive() && !open {
			d.fail("data", `"target" is missing; set data.target to the name of the column to predict, or to a list of names`)
		}
	case !isTable:
		d.fail("loss", "contrastive needs a table of pairs, but the data has format %s; use format csv", s.Data.Format)
	case table.Target != "":
		d.fail("data.target", "is not used by the contrastive loss, which compares the inputs with each other; remove it")
	case len(table.Inputs) == 1 || len(table.Inputs) == 0 && !hasPretrained(d.root):
		d.fail("data", "needs two named inputs for the contrastive loss: %s", remedy.Set("data.inputs", remedy.Verbatim("{anchor: COLUMN, positive: COLUMN}")))
	}
}

func validName(s string) bool {
	if s == "" || len(s) > 63 {
		return false
	}
	for i, r := range []byte(s) {
		word := r >= 'a' && r <= 'z' || r >= '0' && r <= '9'
		if !word && (i == 0 || r != '-' && r != '_' && r != '.') {
			return false
		}
	}
	return true
}
