package job

import (
	"slices"

	"github.com/lockstep-ml/lockstep/internal/engine/schema"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

const kindAuto = "auto"

// Auto holds the options of an automatic job, which is a job with "model: auto". Package prepare chooses layers that
// suit the data, and fills in the other settings that the job leaves open.
type Auto struct {
	// TextEncoder and ImageEncoder are the names of the pretrained models that encode text and images. If a name is
	// empty, a small network is trained from scratch instead.
	TextEncoder, ImageEncoder string
	// OneLine asks for additional defaults, such as data.refit and data.smoothing. Resolving turns it on, unless the job
	// sets one_line to false.
	OneLine bool
	// Finetune is the name of the pretrained model to fine-tune, as given by the flag --model. It is "" if there is
	// none. Package prepare uses this model as TextEncoder or ImageEncoder, unless one of those fields already names
	// it. It also gives the job the default settings for that model.
	Finetune string
}

func autoFields() []nn.Field {
	return []nn.Field{{Name: kindAuto, Type: nn.TypeMapping, Summary: "chooses the layers and the training from the data", Fields: []nn.Field{
		{Name: "text_encoder", Type: nn.TypeText, Summary: "the pretrained model that reads text columns"},
		{Name: "image_encoder", Type: nn.TypeText, Summary: "the pretrained model that reads images"},
		{Name: "finetune", Type: nn.TypeText, Summary: "the text encoder or image model to fine-tune, as with --model"},
		{Name: "one_line", Type: nn.TypeBoolean, Summary: "also chooses data.refit, data.hf_features and the other settings of the one-line command, unless you set it to `false`"},
	}}}
}

// isAuto reports whether the job leaves the choice of layers to lockstep. That is the case if the job's "model" field
// is "auto" or {auto: …}. It is also the case if that field is absent and the data format has a default model.
func isAuto(root *node) bool {
	if model := root.field("model"); model != nil {
		return model.value == kindAuto || model.field(kindAuto) != nil
	}
	return hasDefaultModel(root.field("data"))
}

// hasDefaultModel reports whether lockstep can choose a model for the given data section, as it can for tables, time
// series and image folders. A section without a format also qualifies, because its format is inferred later.
func hasDefaultModel(data *node) bool {
	format := data.field("format")
	return data.field("train") != nil && (format == nil || slices.Contains([]any{"csv", "table", "series", "images", "interactions", formatTagged}, format.value))
}

// hasDefaults reports whether the job may omit the loss and the training settings. Package prepare fills them in for
// jobs with a pretrained or an automatic model.
func hasDefaults(root *node) bool { return hasPretrained(root) || isAuto(root) }

// hasTrainingDefaults reports whether the job may omit the batch size, the optimizer and the number of epochs or steps,
// because package prepare fills them in.
func hasTrainingDefaults(root *node) bool { return hasDefaults(root) || root.field("scale") != nil }

// autoFormat infers data.format from the other fields of the data section, if a job with an automatic model does not
// set it.
func autoFormat(root *node) {
	data := root.field("data")
	if !isAuto(root) || data.field("train") == nil || data.field("format") != nil {
		return
	}
	format := "table"
	switch {
	case data.field("user") != nil || data.field("item") != nil:
		format = "interactions"
	case hasTaggedWords(data):
		format = formatTagged
	case slices.ContainsFunc([]string{"time", "by", "horizon", "window", "period", "combine", "gaps"}, func(key string) bool { return data.field(key) != nil }):
		format = "series"
	case data.field("target") == nil && !trainsOnTable(data):
		format = "images"
	}
	data.entries = slices.Insert(data.entries, 0, entry{"format", data.at, &node{value: format, at: data.at}})
}

// splitAuto removes the "model" field from a job whose model is chosen automatically, and returns the options that this
// field held. Some required data fields can only be chosen after reading the data files. splitAuto gives them
// placeholder values, so that the job passes validation.
func splitAuto(root *node, fields map[string]any) (*Auto, nn.Errors) {
	model, _ := fields["model"].(map[string]any)
	delete(fields, "model")
	args, wrong := schema.Check("model", model, autoFields(), nil)
	data, _ := fields["data"].(map[string]any)
	if data != nil && data["train"] != nil && !hasDefaultModel(root.field("data")) {
		wrong = append(wrong, nn.Error{Path: "model", Msg: "auto can choose a model only for data of format table, series, images or interactions; " +
			"for other data, list the model's layers"})
	}
	switch data["format"] {
	case "images":
		provisional(data, "size")
	case "series":
		provisional(data, "window")
	}
	for _, split := range []string{"test", "validation"} {
		// Stratification cannot be validated yet, because the type of the target column is still unknown.
		if files, ok := data[split].(map[string]any); ok && files["stratify"] == true {
			delete(files, "stratify")
		}
	}
	options := args.Mapping(kindAuto)
	return &Auto{TextEncoder: options.Text("text_encoder"), ImageEncoder: options.Text("image_encoder"),
		OneLine: options.Bool("one_line"), Finetune: options.Text("finetune")}, wrong
}

func provisional(data map[string]any, field string) {
	if data[field] == nil {
		data[field] = int64(1)
	}
}
