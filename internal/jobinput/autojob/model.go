package autojob

import (
	"errors"
	"fmt"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/models/pretrained"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// These models are suggested as examples in error messages.
const (
	exampleEncoder    = "hf://sentence-transformers/all-MiniLM-L6-v2"
	exampleImageModel = "hf://timm/resnet18.a1_in1k"
)

func isModelFile(name string) bool { return strings.HasSuffix(name, ".safetensors") }

// NamesModel reports whether the command has the --model flag, or a flag that requires it.
func (a *Flags) NamesModel() bool { return a.Model+a.Prompt+a.Answer != "" }

// ContinuesModel reports whether --model names a model file, which brings its own network.
func (a *Flags) ContinuesModel() bool { return isModelFile(a.Model) }

// ModelJob returns a dummy job file that contains only the model that --model names, so that the model can be opened
// before the real job is written.
func (a *Flags) ModelJob() []byte {
	text := []byte("name: model\ndata: {format: images, train: .}\n")
	if a.ContinuesModel() {
		return AppendField(text, "model", a.Model, true)
	}
	return AppendField(text, "model", map[string]string{"pretrained": a.Model}, true)
}

// Finetunes reports whether --model refers to a pretrained encoder that is to be fine-tuned inside an automatically
// configured model.
func (c *Command) Finetunes() bool {
	return c.Model != "" && c.HasLabels() && !c.ContinuesModel() && !Sets(c.Overrides, "model")
}

// checkModel rejects the flags that cannot be combined with --model when the data have labels.
func (a *Flags) checkModel() error {
	switch {
	case a.Prompt+a.Answer != "":
		return errors.New("--prompt-column and --answer-column cannot be used when there is a target to predict. " +
			"Remove them, or remove --target to fine-tune a language model")
	case a.Model == "":
	case a.ContinuesModel() && a.TextEncoder+a.ImageEncoder != "":
		return fmt.Errorf("%s has its own encoders; remove --text-encoder and --image-encoder", a.Model)
	case !a.ContinuesModel() && !a.HasOnly(Flags{Target: a.Target, Test: a.Test, Group: a.Group, SplitTime: a.SplitTime, Quantiles: a.Quantiles,
		TextEncoder: a.TextEncoder, ImageEncoder: a.ImageEncoder}):
		return errors.New("a pretrained --model cannot be combined with the flags for forecasts, recommendations or anomalies, " +
			"because it fine-tunes a text or image model. Remove --model or those flags")
	}
	return nil
}

// WithFinetuned returns the job's model.auto options, changed to fine-tune the given pretrained model as the text or
// image encoder. It returns an error if that kind of model does not suit the data.
func WithFinetuned(spec *job.Spec, model string, kind pretrained.Kind) (*job.Auto, error) {
	options := *spec.Auto
	encoder, flag := &options.TextEncoder, "--text-encoder"
	if kind == pretrained.ImageModel {
		encoder, flag = &options.ImageEncoder, "--image-encoder"
	}
	switch {
	case spec.Data.Format == "images" && kind != pretrained.ImageModel:
		return nil, Error{fmt.Sprintf("%s reads texts, but %s is a folder or an archive of images", model, spec.Data.Train.Path),
			"name a model for images, such as " + exampleImageModel + "; for texts, name a table and its --target, or a file of chats"}
	case kind == pretrained.LanguageModel:
		return nil, Error{model + " is a language model, which writes answers instead of predicting a target",
			"name the column of answers with --answer-column instead of --target; to predict classes, numbers or tags, name an encoder, such as " + exampleEncoder}
	case *encoder != "":
		return nil, fmt.Errorf("--model and %s both name a model for the same input; keep only --model to fine-tune the model, or only %[1]s to use it frozen", flag)
	}
	*encoder, options.Finetune = model, model
	return &options, nil
}
