package job

import (
	"slices"

	"github.com/lockstep-ml/lockstep/pkg/nn"
)

const kindAuto = "auto"

// Auto holds the options of "model: auto". Package prepare replaces such a model by layers that
// suit the data, and fills in the other settings that the job leaves open.
type Auto struct {
	// TextEncoder and ImageEncoder name the pretrained models that read texts and images. If they
	// are empty, small networks are trained from scratch.
	TextEncoder, ImageEncoder string
	// OneLine means that the job comes from the one-line command or init, or sets one_line. It then also gets
	// the defaults that would change the meaning of other job files, such as data.refit and data.smoothing.
	OneLine bool
	// Finetune is "", or the model that is fine-tuned, as by the flag --model. Completing the job makes it one of the
	// two encoders, unless it is one already. The job then gets the defaults of that pretrained model.
	Finetune string
}

func autoFields() []nn.Field {
	return []nn.Field{{Name: kindAuto, Type: nn.TypeMapping, Summary: "chooses the layers and the training from the data", Fields: []nn.Field{
		{Name: "text_encoder", Type: nn.TypeText, Summary: "the pretrained model that reads text columns"},
		{Name: "image_encoder", Type: nn.TypeText, Summary: "the pretrained model that reads images"},
		{Name: "finetune", Type: nn.TypeText, Summary: "the text encoder or image model to fine-tune, as with --model"},
		{Name: "one_line", Type: nn.TypeBoolean, Summary: "also chooses what only the one-line command does, such as data.refit and data.hf_features"},
	}}}
}

// isAuto reports whether the model is "auto" or {auto: …}, or absent for data that has a default model.
func isAuto(root *node) bool {
	if model := root.field("model"); model != nil {
		return model.value == kindAuto || model.field(kindAuto) != nil
	}
	return hasDefaultModel(root.field("data"))
}

// hasDefaultModel reports whether a data section is, or may become, a table, a series or a folder of images.
func hasDefaultModel(data *node) bool {
	format := data.field("format")
	return data.field("train") != nil && (format == nil || slices.Contains([]any{"csv", "table", "series", "images", "interactions", formatTagged}, format.value))
}

// hasDefaults reports whether package prepare fills in the loss and the settings of training.
func hasDefaults(root *node) bool { return hasPretrained(root) || isAuto(root) }

// hasTrainingDefaults reports whether package prepare fills in the batch, the optimizer and the length.
func hasTrainingDefaults(root *node) bool { return hasDefaults(root) || root.field("scale") != nil }

// autoFormat chooses the format of an automatic job that names none.
func autoFormat(root *node) {
	data := root.field("data")
	if !isAuto(root) || data.field("train") == nil || data.field("format") != nil {
		return
	}
	format := "table"
	switch {
	case data.field("user") != nil || data.field("item") != nil:
		format = "interactions"
	case namesTags(data):
		format = formatTagged
	case slices.ContainsFunc([]string{"time", "by", "horizon", "window", "period", "combine", "gaps"}, func(key string) bool { return data.field(key) != nil }):
		format = "series"
	case data.field("target") == nil && !namesTable(data):
		format = "images"
	}
	data.entries = slices.Insert(data.entries, 0, entry{"format", data.at, &node{value: format, at: data.at}})
}

// splitAuto removes the model from the fields of an automatic job, and returns its options. Fields
// of the data that depend on the files get provisional values.
func splitAuto(root *node, fields map[string]any) (*Auto, nn.Errors) {
	model, _ := fields["model"].(map[string]any)
	delete(fields, "model")
	args, wrong := nn.Check("model", model, autoFields(), nil)
	data, _ := fields["data"].(map[string]any)
	if data != nil && data["train"] != nil && !hasDefaultModel(root.field("data")) {
		wrong = append(wrong, nn.Error{Path: "model", Msg: "auto needs data of format table, series, images or interactions; list the layers"})
	}
	switch data["format"] {
	case "images":
		provisional(data, "size")
	case "series":
		provisional(data, "window")
	}
	for _, split := range []string{"test", "validation"} {
		if files, ok := data[split].(map[string]any); ok && files["stratify"] == true { // the target has no type yet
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
