package jobfile

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/jobinput/autojob"
	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/models/pretrained"
	"github.com/lockstep-ml/lockstep/internal/task/tasks"
	"github.com/lockstep-ml/lockstep/internal/userio/outfile"
	"github.com/lockstep-ml/lockstep/internal/userio/usererr"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// checkModelFile returns an error if --model is a regular file without the .safetensors extension. Such a path would
// otherwise be mistaken for the folder of a pretrained model.
func (f *File) checkModelFile() error {
	name := f.Auto.Model
	for _, set := range f.Overrides {
		if value, ok := strings.CutPrefix(set, "model="); ok {
			name = value
		}
	}
	info, err := os.Stat(f.local(name))
	// GGUF files pass this check, because they get a more specific error later.
	if err != nil || !info.Mode().IsRegular() || name == "auto" || slices.Contains([]string{outfile.ModelSuffix, ".gguf"}, filepath.Ext(name)) {
		return nil
	}
	return usererr.Hint(fmt.Errorf("the model %s is neither a folder nor a %s file", name, outfile.ModelSuffix),
		"if lockstep trained it, rename it to end in "+outfile.ModelSuffix+"; `lockstep import` converts an ONNX file")
}

// finetunes reports whether the job is derived from data and fine-tunes a pretrained encoder that --model specifies.
func (f *File) finetunes() bool { return f.IsData() && f.command().Finetunes() }

// setsModelField reports whether an override, such as model.mode=lora, applies to the pretrained model that --model
// specifies.
func setsModelField(set string) bool {
	return strings.HasPrefix(set, "model.") && !strings.HasPrefix(set, "model.auto") || strings.HasPrefix(set, "model[")
}

// bareModel returns a dummy job that contains only the model given by --model, with the overrides of a pretrained model.
func (f *File) bareModel() (*job.Spec, error) {
	overrides := slices.DeleteFunc(slices.Clone(f.Overrides), func(set string) bool { return !setsModelField(set) || f.Auto.ContinuesModel() })
	return f.Reader.Decode(f.Path, f.Auto.ModelJob(), overrides)
}

// modelClassifies reports whether --model is anything but a language model. It returns true for a model that cannot be
// opened, and leaves the error to the later steps, which open the model again.
func (f *File) modelClassifies(ctx context.Context) bool {
	bare, err := f.bareModel()
	if err != nil {
		return true
	}

	root, _ := f.Root()
	downloads, end := f.downloads()
	defer end()
	classifies, err := prepare.ModelClassifies(ctx, bare, root, downloads)
	return classifies || err != nil
}

// completeWithModel fills in the settings of an automatic job that fine-tunes the pretrained model given by --model.
func (f *File) completeWithModel(ctx context.Context, spec *job.Spec, root string) (*job.Spec, error) {
	// The automatic job has no model section yet to which overrides such as model.mode could apply. So apply them to a
	// dummy job, and copy the resulting settings at the end.
	bare, err := f.bareModel()
	if err != nil {
		return nil, err
	}
	// Find out what kind of model it is, because the job that is derived from the data depends on that.
	kind, err := f.modelKind(ctx, bare, root)
	if err != nil {
		return nil, err
	}
	given := bare.Pretrained[0]
	if spec.Auto, err = autojob.WithFinetuned(spec, given.Model, kind); err != nil {
		return nil, withHint(err)
	}
	if spec, f.Table, err = prepare.Complete(ctx, spec, root); err != nil {
		return nil, err
	}
	if kind == pretrained.ImageModel && !slices.ContainsFunc(f.Overrides, setsModelField) {
		fmt.Fprintln(f.Warnings(), "lockstep: the backbone of an image model stays frozen; "+remedy.Set("model.mode", "full")+" trains it too, which takes much longer")
	}
	var settings []job.Setting
	for _, p := range spec.Pretrained {
		for _, key := range bare.Keys(given.Path) {
			if p.Model == given.Model {
				settings = append(settings, job.Setting{Path: p.Path + "." + key, Value: bare.Value(given.Path + "." + key)})
			}
		}
	}
	return spec.With(settings...)
}

// checkUnlabeled corrects or rejects the job for --model on data without a target. That job assumes a language model,
// because it is generated before the model is opened. An encoder can learn from such data only if their words are
// tagged, and then gets the job for token classification. Other jobs are returned unchanged.
func (f *File) checkUnlabeled(ctx context.Context, spec *job.Spec, root string) (*job.Spec, error) {
	if !f.IsData() || f.Auto.Model == "" || f.Auto.ContinuesModel() || spec.Data.Format != "language" || len(spec.Pretrained) == 0 {
		return spec, nil
	}

	kind, err := f.modelKind(ctx, spec, root)
	switch {
	case err != nil:
		return nil, usererr.Usage(err)
	case kind == pretrained.LanguageModel:
		return spec, nil
	case kind != pretrained.ImageModel && spec.Data.AsTagged(ctx, root) != nil:
		return tasks.Claim(ctx, spec, root)
	}
	return nil, usererr.Usage(usererr.Hint(fmt.Errorf("%s is an encoder model, so --target must name the column to predict", f.Auto.Model),
		"to train embeddings on pairs of texts, write a job file with this model and data: {train: FILE, columns: {A: text, B: text}}; "+
			"to generate text, name a language model, such as hf://HuggingFaceTB/SmolLM2-135M-Instruct"))
}

// modelKind returns the kind of a job's pretrained model. It downloads the model's configuration, but not its weights.
func (f *File) modelKind(ctx context.Context, spec *job.Spec, root string) (pretrained.Kind, error) {
	downloads, end := f.downloads()
	defer end()
	kind, err := prepare.ModelKind(ctx, spec, root, downloads)
	if err != nil {
		return 0, fmt.Errorf("--model: %w", err)
	}
	return kind, nil
}
