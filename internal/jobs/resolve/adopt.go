package resolve

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/defaults"
	"github.com/lockstep-ml/lockstep/internal/engine/objective"
	"github.com/lockstep-ml/lockstep/internal/jobinput/startmodel"
	"github.com/lockstep-ml/lockstep/internal/models/pretrained"
	"github.com/lockstep-ml/lockstep/internal/storage/digest"
	"github.com/lockstep-ml/lockstep/internal/storage/hub"
	"github.com/lockstep-ml/lockstep/internal/task/draft"
	"github.com/lockstep-ml/lockstep/internal/task/finetune"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// adopt handles a job that names a trained model file as its model ("model: FILE"). It returns the job with that
// model's whole network and data settings. The dataset splits and the training settings are copied from the job in the
// argument, which may be nil.
func (h *heir) adopt(training *job.Spec) (*job.Spec, error) {
	old := h.old.Job
	if old == nil {
		return nil, h.Explain(nn.Error{Path: "start.weights", Msg: h.Start.Weights +
			" holds only weights and no description of the network, as do files from other programs " +
			"and from the first lockstep release. List the layers under model, and set start.weights to this file"})
	}
	if given := h.Value("data.format"); given != nil && given != old.Data.Format && (given != "table" || old.Data.Format != "csv") {
		return nil, h.Explain(nn.Error{Path: "data.format", Msg: fmt.Sprintf("is %v, but %s reads data of format %s; remove data.format", given, h.Start.Weights, old.Data.Format)})
	}
	// Copy all data settings, so that the new data are encoded as the old weights expect.
	var fields []nn.Field
	for _, key := range old.Keys("data") {
		fields = append(fields, flattenKeys(old, "data."+key)...)
	}
	h.Replace("data.format", old.Value("data.format"))
	h.adoptColumns()
	h.inheritData(fields)
	h.inheritVersions()
	h.inheritLoss()
	h.copy(old, "recipe")
	if err := h.adoptLayers(); err != nil {
		return nil, h.Explain(err)
	}
	h.adoptSplits(training)
	h.adoptTraining(training)
	h.adoptPrecision()
	return h.Apply()
}

// adoptPrecision copies the precision of the model that the job continues. The exception is int8, which applies to
// frozen weights: it is not copied if the new job may train those weights.
func (h *heir) adoptPrecision() {
	old := h.old.Job

	// A ResNet gets mixed precision only for training its convolutions. If the new job may freeze them, that precision
	// would quantize them.
	freezes := hasMode(old, pretrained.Full) && h.Value("model[0].pretrained.mode") == string(pretrained.Frozen)
	if old.Net.Mixed && old.Net.Int8Taps && (freezes || len(old.Pretrained) == 0 && h.Has("groups")) {
		return
	}

	frozen := len(old.Pretrained) == 0 && !h.Has("groups")
	for _, p := range old.Pretrained {
		frozen = frozen || p.Mode != pretrained.Full && h.Value("model[0].pretrained.mode") != string(pretrained.Full)
	}
	if frozen || old.Net.Mixed {
		h.copy(old, "precision")
	}
}

// adoptColumns merges the start model's column types with the types that the job specifies.
//
// If the start model lists its input columns, all other columns are left out anyway. The entries of type "ignore" are
// then dropped, so that the new data need not contain those columns.
func (h *heir) adoptColumns() {
	old := h.old.Job
	types, _ := old.Value("data.columns").(object)
	own, given := h.Value("data.columns").(object)
	named := old.Has("data.inputs")
	if old.Has("data.other_columns") {
		// Unless the job skips some of the old model's tensors, readData uses that model's input columns.
		named = len(h.Start.Skip) == 0
	}
	// A contrastive job keeps its columns of type "ignore", because in such a job that type silences a warning.
	dropsIgnored := types != nil && named && !old.Contrastive()
	if dropsIgnored {
		maps.DeleteFunc(types, func(_ string, kind any) bool { return kind == "ignore" })
	}
	if given || dropsIgnored {
		h.Replace("data.columns", draft.Overlay(types, own))
	}
}

// flattenKeys returns the field at a path in the data section. For data.image, it returns each of the job's image
// options as a separate field instead.
func flattenKeys(spec *job.Spec, path string) (all []nn.Field) {
	if path != "data.image" {
		return []nn.Field{{Name: path}}
	}
	for _, key := range spec.Keys(path) {
		all = append(all, nn.Field{Name: path + "." + key})
	}
	return all
}

// adoptStart handles a job with "model: auto" that continues a trained model on the same task. It replaces the
// automatically chosen layers with that model's layers. Automatically chosen layers depend on the data, so they might
// not match the trained weights.
func (r *resolver) adoptStart(ctx context.Context) (*job.Spec, error) {
	spec, completed := r.automatic, r.spec
	if spec == nil || spec.Start.Weights == "" {
		return completed, nil
	}
	old, _ := startmodel.Read(spec, r.root) // Ignore the error: it is reported later, when the weights are loaded.
	h := &heir{draft.Draft{Spec: draft.WithRecord(spec, defaults.Of(completed))}, old}
	if !h.sameFormat() || len(spec.Start.Skip)+len(spec.Start.Rename) > 0 {
		return completed, nil
	}
	if err := r.checkStartEncoders(ctx, old.Job); err != nil {
		return nil, spec.Explain(err)
	}
	if len(completed.Pretrained) != len(old.Job.Pretrained) && len(completed.Pretrained) > 0 ||
		!slices.Equal(draft.Texts(spec.Value("data.target")), draft.Texts(old.Job.Value("data.target"))) {
		return completed, nil
	}
	completed, err := h.calibrationForLoss(completed)
	if err != nil {
		return nil, err
	}
	// Keep these settings as they were chosen for the new data. Everything else comes from the model that the job
	// continues.
	h.copy(completed, "checkpoint", "calibrate", "data.refit")
	// The new file may use a different CSV dialect or date format than the old one.
	for _, key := range []string{"header", "separator", "decimal", "dates", "coerce"} {
		h.Settings = append(h.Settings, completed.Copy("data."+key))
	}
	oldTypes, _ := old.Job.Value("data.columns").(object)
	ownTypes, _ := spec.Value("data.columns").(object)
	types := draft.Overlay(oldTypes, ownTypes)
	// A column that looks numeric in the new data may be categorical in the start model, so do not coerce it.
	if coerce := draft.Texts(completed.Value("data.coerce")); len(coerce) > 0 {
		h.Replace("data.coerce", slices.DeleteFunc(coerce, func(name string) bool {
			return !slices.Contains([]any{nil, "number", "date", "ignore"}, types[name])
		}))
	}
	// Take the forecast horizon from the job as it is after its defaults have been filled in. In that form, a single
	// number has been expanded to the list of all steps up to that number.
	if spec.Has("data.horizon") {
		h.Settings = append(h.Settings, completed.Copy("data.horizon"))
	}
	if levels := completed.Net.Quantiles(); len(levels) > 0 && slices.Equal(levels, old.Job.Net.Quantiles()) && spec.Net.Loss.Fields["mean"] == nil {
		// Use the quantile loss of the model that the job continues. If that model also predicts the median and the
		// mean, its loss lists them, as its layers require.
		h.Settings = append(h.Settings, old.Job.Copy("loss"))
	}
	return h.adopt(completed)
}

// checkStartEncoders returns an error if the job names a different pretrained encoder than the start model was trained
// with. The start weights would otherwise silently replace that encoder.
func (r *resolver) checkStartEncoders(ctx context.Context, old *job.Spec) error {
	p := newPinner(r.spec, r.root, r.downloads)
	for _, now := range r.spec.Pretrained {
		i := slices.IndexFunc(old.Pretrained, func(then job.Pretrained) bool { return then.From == now.From })
		if i < 0 {
			continue
		}
		same, err := p.isModelOf(ctx, now.Model, old.Pretrained[i])
		if err == nil && !same {
			err = fmt.Errorf("cannot continue training %s with the encoder %s, because it was trained with a different one. "+
				"Remove the encoder setting to keep its own encoder, or remove start.weights to train a new model", r.spec.Start.Weights, now.Model)
		}
		if err != nil {
			return fieldError{"model.auto", err}
		}
	}
	return nil
}

// isModelOf reports whether the given model name refers to the same model as an entry in a job's list of pretrained
// models. If the names cannot settle the question, it compares the checksums of the weights. That is needed because
// model files do not record folder names, and because a branch on the Hugging Face Hub may have moved.
func (p *pinner) isModelOf(ctx context.Context, name string, entry job.Pretrained) (bool, error) {
	repo, _, _ := strings.Cut(name, "@")
	if pinned, _, _ := strings.Cut(entry.Model, "@"); hub.IsRef(name) && hub.IsRef(entry.Model) && (repo != pinned || name == repo || name == entry.Model) {
		return repo == pinned, nil
	}
	s, err := p.open(ctx, name, "")
	if err == nil {
		err = s.hashWeights(digest.With(ctx, p.Data.Decoding.Cache))
	}
	return err == nil && s.sha256 == entry.SHA256, err
}

// adoptLayers copies the start model's layers into the job. Options that the job gives in "model: {pretrained: FILE,
// …}" are applied to every pretrained entry of the start model.
func (h *heir) adoptLayers() error {
	old := h.old.Job
	h.Settings = append(h.Settings, old.Copy("model"))
	h.Settings = append(h.Settings, openLastLayers(h.old)...)
	const own = "model[0].pretrained"
	options := slices.DeleteFunc(h.Keys(own), func(key string) bool { return key == "model" })
	if len(old.Pretrained) == 0 {
		if len(options) > 0 {
			return nn.Error{Path: own + "." + options[0], Msg: fmt.Sprintf("this option applies only to pretrained models, "+
				"but %s was not built on one; remove the option", h.Start.Weights)}
		}
		return nil
	}
	h.Replace("start.standalone", true)
	for _, p := range old.Pretrained {
		switch adapts := asksForLoRA(h.Spec, own); {
		case adapts && !h.Has(own+".mode"):
			h.Replace(p.Path+".mode", string(pretrained.LoRA))
		case h.Has(own+".mode") && h.Value(own+".mode") != string(pretrained.LoRA):
			for _, field := range loraFields() {
				h.Replace(p.Path+"."+field, nil)
			}
		}
		if h.Has(own+".rank") && h.Pretrained[0].Rank != p.Rank {
			h.Replace(p.Path+".alpha", nil)
		}
		for _, key := range options {
			h.Replace(p.Path+"."+key, h.Value(own+"."+key))
		}
	}
	return h.adoptTokenizers()
}

// adoptTokenizers sets data.tokenizers to the pretrained tokenizers of the model that the job continues. The model file
// stores them among its preprocessing parameters.
func (h *heir) adoptTokenizers() error {
	entries := h.old.Job.Pretrained
	var all list
	for _, t := range h.old.Data.Fit.Tokenizers {
		p := entries[max(slices.IndexFunc(entries, func(p job.Pretrained) bool { return p.From == t.Input }), 0)]
		if length, given := h.Value("data.length").(int64); given {
			t.Length = int(length)
			if t.Length > p.Network.MaxLength {
				return nn.Error{Path: "data.length", Msg: fmt.Sprintf("is %d, but %s reads at most %d tokens; lower it", length, h.Start.Weights, p.Network.MaxLength)}
			}
		}
		all = append(all, finetune.TokenizerFields(p.Model, t))
	}
	if all != nil {
		h.Replace("data.tokenizers", all)
	}
	return nil
}

// adoptSplits copies the test and validation splits of another job, which may be nil. It copies only splits that are
// held out of the training file, and not splits with files of their own.
func (h *heir) adoptSplits(from *job.Spec) {
	if from == nil {
		return
	}
	if InTrainingFile(from.Data.Test) {
		h.copy(from, "data.test")
	}
	conflicts := from.Data.Validation.Stratify && h.Data.Test.Group+h.Data.Test.Time != ""
	if conflicts {
		h.Set("data.validation", map[string]any{"fraction": from.Data.Validation.Fraction})
	} else if InTrainingFile(from.Data.Validation) {
		h.copy(from, "data.validation")
	}
}

// adoptTraining copies the training settings of another job, which may be nil. A job with pretrained models does not
// inherit the optimizer and the length, nor usually the batch size, because their defaults depend on the fine-tuning
// mode and the data.
func (h *heir) adoptTraining(from *job.Spec) {
	old := h.old.Job
	// Even a job with pretrained models inherits the batch size if it has batch normalization or a loss over the whole
	// batch, because the batch size then affects what the model computes.
	if len(old.Pretrained) == 0 || draft.BatchDefinesLoss(old) || draft.TrainsBatchNorm(old) {
		h.adoptBatch(from)
	}
	if from != nil {
		h.copy(from, "augment")
		// Temperature scaling would undo label smoothing, so a job with a modified cross-entropy loss does not get it.
		if h.MinimizesLogLoss() || objective.BaseLoss(from.Net.Loss) != "cross_entropy" {
			h.copy(from, "calibrate")
		}
		h.copy(from, "drop_last")
		// Inherit the setting that turns off shuffling, unless the old training set held several epochs back to back
		// (the job field "draws"). In that case resolver.draws decides later, when the new data have been read.
		if from.InOrder && from.Draws <= 1 {
			h.copy(from, "shuffle")
		}
		if h.Sets("data.validation") || h.Sets("data.test") && !from.Has("data.validation") {
			h.copy(from, "early_stop")
		}
	}
	if len(old.Pretrained) > 0 {
		return
	}
	if from != nil {
		h.adoptOptimizer(from)
		h.adoptSchedules(from)
		if !h.Has("epochs") && !h.Has("steps") {
			h.adoptLength(from)
		}
	}
	// These fallbacks apply if the model file does not record how the model was trained.
	h.Set("optimizer", "adam")
	if !h.Sets("steps") {
		h.Set("epochs", 10)
	}
}

// adoptSchedules copies the learning rate schedule and the parameter groups of another job. If this job uses a
// different optimizer, settings that were specific to the old optimizer are dropped.
func (h *heir) adoptSchedules(from *job.Spec) {
	h.copy(from, "schedule")
	ofWords := h.adoptWordGroups(from)
	if !ofWords {
		h.copy(from, "groups")
	}
	if !h.Has("optimizer") || h.Net.Optimizer.Kind == from.Net.Optimizer.Kind {
		return
	}
	dropMomentum := func(schedule nn.Node) {
		if schedule.Kind == "table" && schedule.Fields["momentum"] != nil {
			h.Replace(schedule.Path+".momentum", nil)
		}
	}
	if !h.Has("schedule") {
		dropMomentum(from.Net.Schedule)
	}
	if h.Has("groups") || ofWords {
		return
	}
	for _, g := range from.Net.Groups {
		dropMomentum(g.Schedule)
		for name := range g.Optimizer {
			h.Replace(g.Path+"."+name, nil)
		}
	}
}

// adoptLength copies the training length (epochs or steps) of another job. If the old job was planned for a cluster,
// its step count stands for a fractional number of epochs of the old data. That count is converted to epochs, which
// also apply to new data of another size.
func (h *heir) adoptLength(from *job.Spec) {
	records := h.old.Splits[shard.Train].Records
	if from != h.old.Training || from.Scale == nil || from.Has("epochs") || records == 0 {
		h.copy(from, "epochs", "steps")
		return
	}
	drawn := drawRecords(from, records)
	perEpoch := (drawn-1)/from.GlobalBatch + 1
	if from.DropLast {
		perEpoch = max(drawn/from.GlobalBatch, 1)
	}
	_, epochs := from.Length(perEpoch)
	h.Set("epochs", epochs)
}

// adoptBatch copies global_batch and lanes (the number of slices of a batch). If the old job set workers.records,
// adoptBatch sets that field to the new number of records per lane, so that batch_norm keeps computing its statistics
// per lane.
func (h *heir) adoptBatch(from *job.Spec) {
	batch := h.old.Job
	if from != nil && from.Has("global_batch") {
		batch = from
	}
	h.copy(batch, "global_batch")
	records, lanes := batch.GlobalBatch, h.Lanes
	if h.Has("global_batch") {
		records = h.GlobalBatch
	}
	if !h.Has("lanes") {
		lanes = min(batch.Lanes, records)
	}
	h.Set("lanes", lanes)
	if lanes > 0 && h.old.Training != nil && h.old.Training.Workers.Records > 0 {
		h.Set("workers.records", (records+lanes-1)/lanes)
	}
}

// adoptOptimizer copies the optimizer of another job, unless this job specifies one. If both jobs use the same kind of
// optimizer, their fields are merged, and this job's values win.
func (h *heir) adoptOptimizer(from *job.Spec) {
	own, old := h.Net.Optimizer, from.Net.Optimizer
	if own.Kind != old.Kind {
		h.copy(from, "optimizer")
		return
	}
	h.Replace("optimizer", object{own.Kind: draft.Overlay(old.Fields, own.Fields)})
}
