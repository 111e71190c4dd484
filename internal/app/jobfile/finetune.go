package jobfile

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/app/outfile"
	"github.com/lockstep-ml/lockstep/internal/app/usererr"
	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/pkg/dataset"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/prepare"
	"github.com/lockstep-ml/lockstep/pkg/pretrained"
)

// Models that remedies name.
const (
	exampleEncoder    = "hf://sentence-transformers/all-MiniLM-L6-v2"
	exampleImageModel = "hf://timm/resnet18.a1_in1k"
)

// hasLabels reports whether the data of the one-line command have something to predict: a column, tags, or the classes of images.
func (f *File) hasLabels() bool {
	return f.Auto.Target != "" || f.sets("data.target") || f.isImages() || dataset.IsCoNLL(f.trainPath())
}

// continuesModel reports whether --model names a model file, which brings its own network.
func (a *Auto) continuesModel() bool { return strings.HasSuffix(a.Model, outfile.ModelSuffix) }

// checkModelFile refuses a model file with another extension, which would count as the folder of a pretrained model.
func (f *File) checkModelFile() error {
	name := f.Auto.Model
	for _, set := range f.Overrides {
		if value, ok := strings.CutPrefix(set, "model="); ok {
			name = value
		}
	}
	info, err := os.Stat(f.local(name))
	if err != nil || !info.Mode().IsRegular() || name == "auto" || slices.Contains([]string{outfile.ModelSuffix, ".gguf"}, filepath.Ext(name)) { // GGUF has its own error
		return nil
	}
	return usererr.Hint(fmt.Errorf("the model %s is neither a folder nor a %s file", name, outfile.ModelSuffix),
		"if lockstep trained it, rename it to end in "+outfile.ModelSuffix+"; `lockstep import` converts an ONNX file")
}

// finetunes reports whether --model names the encoder of an automatic job.
func (f *File) finetunes() bool {
	return f.IsData() && f.Auto.Model != "" && f.hasLabels() && !f.Auto.continuesModel() && !f.sets("model")
}

// checkModelFlags refuses flags that do not go with --model on data with labels.
func (a *Auto) checkModelFlags() error {
	switch {
	case a.Prompt+a.Answer != "":
		return errors.New("--prompt-column and --answer-column are for a language model, which writes answers instead of predicting a target; remove them, or --target")
	case a.Model == "":
	case a.continuesModel() && a.TextEncoder+a.ImageEncoder != "":
		return fmt.Errorf("%s has its own encoders; remove --text-encoder and --image-encoder", a.Model)
	case !a.continuesModel() && !a.hasOnly(Auto{Target: a.Target, Test: a.Test, Group: a.Group, SplitTime: a.SplitTime, Quantiles: a.Quantiles,
		TextEncoder: a.TextEncoder, ImageEncoder: a.ImageEncoder}):
		return errors.New("--model fine-tunes a model of texts or images; remove the flags for forecasts, recommendations and anomalies")
	}
	return nil
}

// setsModelField reports whether an override is for the model of --model, as model.mode=lora is.
func setsModelField(set string) bool {
	return strings.HasPrefix(set, "model.") && !strings.HasPrefix(set, "model.auto") || strings.HasPrefix(set, "model[")
}

// completeWithModel fills in an automatic job that fine-tunes the model of --model.
func (f *File) completeWithModel(ctx context.Context, spec *job.Spec, root string) (*job.Spec, error) {
	// The automatic job has no entry yet that overrides could change, so they go to a job that has nothing else.
	overrides := slices.DeleteFunc(slices.Clone(f.Overrides), func(set string) bool { return !setsModelField(set) })
	bare, err := f.Reader.Decode(f.Path, appendField([]byte("name: model\ndata: {format: images, train: .}\n"), "model", map[string]string{"pretrained": f.Auto.Model}, true), overrides)
	if err != nil {
		return nil, err
	}
	downloads, end := f.downloads()
	kind, err := prepare.ModelKind(ctx, bare, root, downloads)
	if end(); err != nil {
		return nil, fmt.Errorf("--model: %w", err)
	}
	given := bare.Pretrained[0]
	if err := f.setEncoder(spec, given.Model, kind); err != nil {
		return nil, err
	}
	if spec, f.Table, err = prepare.Complete(ctx, spec, root); err != nil {
		return nil, err
	}
	if kind == pretrained.ImageModel && len(overrides) == 0 {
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

// setEncoder makes a model the encoder that an automatic job fine-tunes, if it is of a kind that suits the data.
func (f *File) setEncoder(spec *job.Spec, model string, kind pretrained.Kind) error {
	encoder, flag := &spec.Auto.TextEncoder, "--text-encoder"
	if kind == pretrained.ImageModel {
		encoder, flag = &spec.Auto.ImageEncoder, "--image-encoder"
	}
	switch {
	case spec.Data.Format == "images" && kind != pretrained.ImageModel:
		return usererr.Hint(fmt.Errorf("%s reads texts, but %s is a folder or an archive of images", model, f.Path),
			"name a model for images, such as "+exampleImageModel+"; for texts, name a table and its --target, or a file of chats")
	case kind == pretrained.LanguageModel:
		return usererr.Hint(fmt.Errorf("%s is a language model, which writes answers instead of predicting a target", model),
			"--answer-column instead of --target names the column of answers; to predict classes, numbers or tags, name an encoder, such as "+exampleEncoder)
	case *encoder != "":
		return fmt.Errorf("--model and %s name models for the same input; keep --model to fine-tune one, or %[1]s to use it frozen", flag)
	}
	*encoder, spec.Auto.Finetune = model, model
	return nil
}
