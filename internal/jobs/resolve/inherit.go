package resolve

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/defaults"
	"github.com/lockstep-ml/lockstep/internal/base/rules"
	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/jobinput/startmodel"
	"github.com/lockstep-ml/lockstep/internal/models/pretrained"
	"github.com/lockstep-ml/lockstep/internal/task/draft"
	"github.com/lockstep-ml/lockstep/internal/task/finetune"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// heir fills in a job's unspecified settings from the model that the job continues, so that training resumes with the
// same preprocessing and loss. docs/reference/defaults.md gives an overview.
type heir struct {
	draft.Draft
	old *startmodel.Model
}

// inherit copies into the job the settings of the model that it continues (start.weights). The options of pretrained
// models are inherited later, by resolver.pin.
func (r *resolver) inherit(context.Context) (*job.Spec, error) {
	spec := r.spec
	old, err := startmodel.Read(spec, r.root)
	r.start = old
	h := &heir{draft.Draft{Spec: spec}, old}
	if spec.TakesStartModel() {
		if err = cmp.Or(err, old.Err); err != nil {
			return nil, spec.Explain(nn.Error{Path: "start.weights", Msg: fmt.Sprintf("cannot continue training from %s: %v", spec.Start.Weights, err)})
		}
		if spec, err = h.adopt(old.Training); err != nil {
			return nil, err
		}
		return listAdjustable(spec)
	}

	if old.Data == nil { // If the file cannot be read, loading the weights reports that later.
		return spec, nil
	}
	h.inheritVersions()
	if h.sameFormat() {
		h.inheritData(h.encodingFields())
	}
	if h.sameTask() {
		h.inheritLoss()
	}
	if len(h.Settings) > 0 {
		// If the inherited settings conflict with the job's own, inherit nothing. The user gets a warning about the
		// mismatch later, from differences().
		if with, err := h.Apply(); err == nil {
			spec = with
		}
	}
	return spec, nil
}

// sameFormat reports whether the start model records the job that trained it, and that job has the same data format as
// the current job.
func (h *heir) sameFormat() bool {
	format := func(s *job.Spec) string {
		// The data format of such a job will become "language" when its pretrained model is opened, so compare that
		// format.
		if len(s.Pretrained) > 0 && finetune.PredictsTokens(s) {
			return "language"
		}
		return s.Data.Format
	}
	return h.old.Job != nil && format(h.old.Job) == format(h.Spec)
}

// sameTask reports whether the job solves the same task as its start model, which means that it keeps the model's
// output layers and data format.
func (h *heir) sameTask() bool {
	_, output := h.old.Keeps(&h.Start)
	return output && h.sameFormat() && h.Contrastive() == h.old.Job.Contrastive()
}

// encodingFields returns the fields of the data section that control how records are encoded as numbers, and on which
// the loaded start weights depend. Every field counts as an encoding field unless the list below excludes it.
func (h *heir) encodingFields() (fields []nn.Field) {
	// These fields select the records.
	ofJob := []string{"name", "train", "test", "validation", "refit", "splitter", "unseen", "appended_at", "stride", "season", "broken", "masks",
		"row_id", "rounded_copies", "checksums",
		// These fields describe the syntax of the files.
		"header", "names", "separator", "quotes", "encoding", "table", "sheet", "decimal", "dates", "missing_words", "coerce",
		// These fields choose the columns.
		"target", "columns", "inputs", "other_columns", "other_type", "compact", "weight", "time", "by", "regular", "negatives", "max_negatives", "prompt", "answer",
		// These fields are carried over in other ways: with the model's preprocessing parameters or its pretrained
		// models.
		"positive", "normalise_target", "tokenizer", "decoder", "tokenizers"}
	input, _ := h.old.Keeps(&h.Start)
	for _, e := range dataset.Catalogue() {
		if e.Class != "format" || e.Name != h.old.Job.Data.Format {
			continue
		}
		for _, f := range e.Fields {
			switch ofOutput := f.Name == "horizon" || f.Name == "classes"; {
			case slices.Contains(ofJob, f.Name), ofOutput && !h.sameTask(), !ofOutput && !input:
			default:
				fields = append(fields, flatten("data", f)...)
			}
		}
	}
	return fields
}

// flatten returns the leaf fields of a possibly nested field, each with its full path as its name.
func flatten(parent string, f nn.Field) (all []nn.Field) {
	f.Name = parent + "." + f.Name
	if f.Type != nn.TypeMapping {
		return []nn.Field{f}
	}
	for _, part := range f.Fields {
		all = append(all, flatten(f.Name, part)...)
	}
	return all
}

// copy copies the fields at the given paths from another job, except for fields that this job already sets.
func (h *heir) copy(from *job.Spec, paths ...string) {
	for _, path := range paths {
		h.NoteReplaced(path, from.Value(path))
		if from.Has(path) && !h.Sets(path) {
			h.Settings = append(h.Settings, from.Copy(path))
		}
	}
}

// inheritData copies the given fields of the data section from the start model. data.normalise and data.mean/std are
// alternative ways to normalize pixels, so a job that specifies one does not inherit the other.
func (h *heir) inheritData(fields []nn.Field) {
	for _, f := range fields {
		switch f.Name {
		case "data.mean", "data.std":
			if h.Value("data.normalise") == true {
				continue
			}
		case "data.normalise":
			if h.Has("data.mean") || h.Has("data.std") {
				continue
			}
		case "data.rules":
			// A new language model job does not inherit the default rules, because a later stage chooses the rules that its
			// chats need.
			if !h.Has("data.rules") && mayRaiseRules(h.old.Job) {
				continue
			}
		}
		h.copy(h.old.Job, f.Name)
	}
}

// mayRaiseRules reports whether a model can be continued with the newest parsing rules (data.rules). That is safe for a
// language model with the default rules, because the newer rules only correct which parts of its conversations are
// trained.
func mayRaiseRules(old *job.Spec) bool {
	return old.Data.Format == "language" && old.Data.Rules() == int(rules.Default)
}

// inheritVersions keeps the old version of the tokenizer or the image decoder if the start model was trained with it.
func (h *heir) inheritVersions() {
	if input, _ := h.old.Keeps(&h.Start); !input || h.Start.Vocabulary != "" {
		return
	}
	fit, format := h.old.Data.Fit, h.Data.Format
	if h.sameFormat() || h.TakesStartModel() {
		format = h.old.Job.Data.Format
	}
	if len(fit.Vocabulary) > 0 && fit.Tokenizer <= 1 && dataset.Has(format, "tokenizer") {
		h.Set("data.tokenizer", 1)
	}
	if len(fit.Classes) > 0 && len(h.old.Data.Input.Shape) == 3 && fit.Decoder != 2 && format == "images" {
		h.Set("data.decoder", max(fit.Decoder, 1))
	}
}

// inheritLoss copies the start model's loss and metrics, unless the job specifies its own loss. A job that repeats the
// old loss still inherits the metrics.
func (h *heir) inheritLoss() {
	old := h.old.Job
	if !h.Has("loss") && !h.Has("outputs") {
		h.copy(old, "loss", "outputs", "metrics")
	} else if sameSetting(h.Spec, old, "loss") {
		h.copy(old, "metrics")
	}
}

// inheritOptions fills in the unspecified options of one of the job's pretrained models. It takes them from the
// matching pretrained model inside the trained model that the job continues. The fine-tuning mode is not inherited,
// because it controls how the job trains and not what the model computes.
func (p *pinner) inheritOptions(e *finetune.Entry) {
	h := &heir{p.Draft, p.Old}
	old := h.entryOf(e.Pretrained)
	if old == nil {
		return
	}
	given := func(field string) bool { return p.Has(e.Path + "." + field) }
	inherits := func(fields ...string) {
		for _, field := range fields {
			p.Attribute(e.Path+"."+field, defaults.StartModel, "as in the job that trained it")
		}
	}

	if old.Mode == pretrained.LoRA && e.Tie == "" && (!given("rank") || e.Rank == old.Rank) {
		inherits("rank", "alpha")
		e.Rank = old.Rank
		if !given("alpha") {
			e.Alpha = old.Alpha
		}
	}
	if old.Mode == pretrained.LoRA && e.Tie == "" && !given("target_modules") {
		inherits("target_modules")
		e.Targets = old.Targets
	}
	if !h.keepsLayersOnTop(e.Pretrained, *old) || given("output") && asHead(e.Output) != asHead(old.Output) {
		return
	}

	inherits("output", "pooling", "normalize")
	if !given("output") {
		e.Output = old.Output
	}
	if !given("pooling") {
		e.Options.Pooling = old.Pooling
	}
	if e.Output == pretrained.Embedding {
		p.Set(e.Path+".normalize", old.Normalize)
	}
}

// asHead treats the two kinds of classifier output as one, because both have the same layers. It maps pretrained.Labels
// (a published classifier) to pretrained.Head, and returns other outputs unchanged.
func asHead(o pretrained.Output) pretrained.Output {
	if o == pretrained.Labels {
		return pretrained.Head
	}
	return o
}

// entryOf looks in the trained model that the job continues for a pretrained model with the same name as p. It returns
// nil if there is none.
func (h *heir) entryOf(p job.Pretrained) *job.Pretrained {
	if h.old == nil || h.old.Job == nil {
		return nil
	}
	all := h.old.Job.Pretrained
	if i := slices.IndexFunc(all, func(old job.Pretrained) bool { return old.Name == p.Name }); i >= 0 {
		return &all[i]
	}
	return nil
}

// keepsLayersOnTop reports whether the layers on top of a pretrained backbone are also loaded from the trained model
// that the job continues. The arguments describe that backbone in the new job and in the trained model.
func (h *heir) keepsLayersOnTop(p, old job.Pretrained) bool {
	return p.Last == old.Last && (!p.Last || h.sameTask())
}
