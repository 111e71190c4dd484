package huggingface

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"strconv"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/models/pretrained"
	"github.com/lockstep-ml/lockstep/internal/tokenizer"
	"github.com/lockstep-ml/lockstep/pkg/model/internal/preamble"
)

// These are the tokenizer files that an export modifies.
const (
	tokenizerConfig  = "tokenizer_config.json"
	generationConfig = "generation_config.json"
	chatTemplate     = "chat_template.jinja"
)

// addInputs adds the files that describe the preprocessing: the tokenizer for texts, or the image processor for images.
func (e *export) addInputs() error {
	if e.net.Kind == pretrained.ImageModel {
		return e.addPreprocessing()
	}
	if len(e.Fit.Tokenizers) == 0 || e.Fit.Tokenizers[0].Loaded == nil {
		return errors.New("the model has no pretrained tokenizer")
	}
	t, length, prompt := e.Fit.Tokenizers[0].Loaded, e.Fit.Tokenizers[0].Length, e.Fit.Tokenizers[0].Prompt
	settings, err := e.addTokenizer(t)
	if err != nil {
		return err
	}
	if e.entry.Output == pretrained.Tokens {
		return e.addGeneration(t, settings)
	}
	// Remove the chat template. The model was trained on plain texts, but sentence-transformers would apply the
	// template.
	e.removeTemplate(settings)
	delete(e.files, generationConfig)
	// Pad on the right, because left padding would shift the learned position embeddings.
	maps.Copy(settings, object{"model_max_length": length, "padding_side": "right", "truncation_side": choose(e.Fit.Tokenizers[0].TruncateLeft, "left", "right")})
	if e.net.Kind == pretrained.LanguageModel {
		e.addPadding(t, settings)
	}
	base, _ := e.entry.Config[pretrained.SentenceConfig].(object)
	lower := base["do_lower_case"] == true
	if e.pooling != "" {
		e.addModules()
		backbone := object{"max_seq_length": length, "do_lower_case": lower}
		// Name the adapter's subfolder here instead of in modules.json, whose path would also apply to the base model.
		if e.hasHead() && e.Adapter {
			backbone["model_args"] = object{"adapter_kwargs": object{"subfolder": pretrained.BackboneDir}}
		}
		e.addJSON("sentence_bert_config.json", backbone)
		e.addSentenceConfig(prompt)
	} else if prompt != "" {
		return fmt.Errorf("the model puts the prompt %q before each text, which transformers would not do; export it as ONNX instead", prompt)
	}
	return nil
}

// addGeneration adds the generation settings of a language model: its end tokens, and the chat template that it was
// trained with.
func (e *export) addGeneration(t *tokenizer.Tokenizer, settings object) error {
	generation, err := e.editJSON(generationConfig, t.Files()[generationConfig])
	if err != nil {
		return err
	}
	if len(e.EndTokens) > 0 {
		generation["eos_token_id"] = e.EndTokens
		delete(generation, "_from_model_config") // With this key present, transformers may prefer the values in config.json.
	}
	data, ok := e.Job.Data.Options.(*dataset.Language)
	if !ok {
		return nil
	}
	return e.addTemplate(t, data, settings)
}

// addTemplate adds the chat template that the model was trained with. Unless the caller gives others, the template
// supplies the system message and the template arguments of training.
func (e *export) addTemplate(t *tokenizer.Tokenizer, data *dataset.Language, settings object) error {
	_, ownFile := t.Files()[chatTemplate]
	changed := data.Template+e.Fit.Omitted+e.Fit.System+e.Fit.TemplateArguments != "" || len(data.TemplateArguments) > 0
	if !changed && !ownFile {
		return nil
	}

	chat, err := data.FittedChat(t, e.Fit)
	e.removeTemplate(settings)
	if chat == nil {
		return err
	}

	var p preamble.Preamble
	if _, err := p.SetArguments(tokenizer.JSON(e.Fit.TemplateArguments)); err != nil {
		return err
	}
	p.AddSystem(e.Fit.System)
	e.notes = append(e.notes, p.Notes...)

	source := p.Before(chat.Source())
	e.addText(chatTemplate, source)
	settings["chat_template"] = source // Ollama's converter reads the template only from this setting.
	return nil
}

func (e *export) removeTemplate(settings object) {
	delete(settings, "chat_template")
	delete(e.files, chatTemplate)
}

// addPadding sets a padding token for a decoder model. transformers needs that token to find the end of each text in a
// batch.
func (e *export) addPadding(t *tokenizer.Tokenizer, settings object) {
	special := t.Special()
	for _, id := range []int32{special.Pad, special.EOS, special.Unknown} {
		if token, ok := t.Token(id); ok {
			settings["pad_token"], e.config["pad_token_id"] = token, id
			return
		}
	}
}

// addPreprocessing adds the image processor's configuration. It reflects the job's preprocessing, which may differ from
// the base model's.
func (e *export) addPreprocessing() error {
	images, ok := e.Job.Data.Options.(*dataset.Images)
	channels := e.Fit.Columns
	if table, is := e.Job.Data.Options.(*dataset.CSV); is && table.Image != nil && len(channels) == 1 {
		images, ok, channels = table.Image, true, channels[0].Channels
	}
	if !ok {
		return fmt.Errorf("cannot write the image preprocessing settings for Hugging Face, because the model was trained on data in "+
			"the format %s, not on image files", e.Job.Data.Format)
	}
	var mean, std []float64
	for _, c := range channels {
		mean, std = append(mean, perUnit(c.Shift)), append(std, perUnit(c.Scale))
	}
	side, crop, square := images.Height, cmp.Or(images.CropPct, 1), images.Height == images.Width
	processor := object{"do_resize": true, "resample": choose(images.Bicubic, 3, 2), "do_rescale": true, "rescale_factor": 1.0 / 255,
		"do_normalize": true, "image_mean": mean, "image_std": std}
	switch {
	case e.isTimm() && square:
		settings, _ := e.config["pretrained_cfg"].(object)
		e.config["pretrained_cfg"] = object{"input_size": []int{len(mean), side, side}, "mean": mean, "std": std, "crop_pct": crop,
			"crop_mode": choose(images.Stretch, "squash", "center"), "interpolation": choose(images.Bicubic, "bicubic", "bilinear"),
			"num_classes": e.config["num_classes"], "first_conv": settings["first_conv"], "classifier": settings["classifier"]}
		return nil
	case !e.isTimm() && images.Stretch && crop == 1:
		maps.Copy(processor, object{"image_processor_type": "ViTImageProcessor", "size": object{"height": images.Height, "width": images.Width}})
	case e.net.Family == "dinov2" && !images.Stretch && square:
		maps.Copy(processor, object{"image_processor_type": "BitImageProcessor", "size": object{"shortest_edge": int(float64(side) / crop)},
			"do_center_crop": true, "crop_size": object{"height": side, "width": side}})
	// ConvNextImageProcessor does not crop at sizes of 384 and above.
	case !e.isTimm() && !images.Stretch && square && side < 384:
		maps.Copy(processor, object{"image_processor_type": "ConvNextImageProcessor", "size": object{"shortest_edge": side}, "crop_pct": crop})
	default:
		return fmt.Errorf("no Hugging Face image processor can reproduce how the job resizes and crops images (to %d x %d, with its "+
			"stretch and crop_pct settings); export the model as ONNX instead", images.Height, images.Width)
	}
	e.addJSON("preprocessor_config.json", processor)
	return nil
}

// perUnit converts x from the pixel range [0, 255] to the range [0, 1]. It rounds the result to 14 digits, to remove
// the rounding noise of the division.
func perUnit(x float64) float64 {
	rounded, _ := strconv.ParseFloat(strconv.FormatFloat(x/255, 'g', 14, 64), 64)
	return rounded
}

func choose[T any](condition bool, yes, no T) T {
	if condition {
		return yes
	}
	return no
}
