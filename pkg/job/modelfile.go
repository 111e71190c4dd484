package job

import (
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// startModel is the name of the pretrained model in a job whose model is the file in start.weights.
const startModel = "start.weights"

// TakesStartModel reports whether the job has "model: FILE" with a model file of lockstep. Its
// data section then has only the files, until package prepare has read the rest from FILE.
func (s *Spec) TakesStartModel() bool { return takesStartModel(s.source.root) }

func takesStartModel(root *node) bool {
	model := root.field("model")
	return model != nil && len(model.items) == 1 && scalarOf(model.items[0].field(kindPretrained).field("model")) == startModel
}

// scalarOf returns the value of a scalar, or nil.
func scalarOf(n *node) any {
	if n == nil {
		return nil
	}
	return n.value
}

// openModelFile rewrites "model: FILE.safetensors", so that the file is named in start.weights, where
// uploads, downloads and checksums look for it. It returns the file, or "". openModel must have run.
func (r Reader) openModelFile(root *node, ps *problems) string {
	name := root.field("model").field(kindPretrained)
	if model := root.field("model"); model != nil && len(model.items) == 1 {
		name = model.items[0].field(kindPretrained)
	}
	if inner := name.field("model"); inner != nil {
		name = inner
	}
	file, _ := scalarOf(name).(string)
	if !strings.HasSuffix(file, ".safetensors") {
		return ""
	}
	if given := root.field("start").field("weights"); given != nil && given.value != file && name.at.set == "" {
		ps.add(given.at, "start.weights: the job already starts from %s, which model names; remove one of them", file)
	}
	r.assign(root, []seg{{"start", -1}, {"weights", -1}}, name.at, &node{value: file, at: name.at}, ps)
	name.value = startModel
	return file
}

// dropModelFile removes the start weights that openModelFile has named, for a job that gets another model.
func dropModelFile(root *node, file string) {
	if start := root.field("start"); file != "" && scalarOf(start.field("weights")) == file {
		if start.remove("weights"); len(start.entries) == 0 {
			root.remove("start")
		}
	}
}

// onlyFiles replaces the data section in the fields of a job by one that has only its files.
func onlyFiles(fields map[string]any) {
	given, ok := fields["data"].(map[string]any)
	if !ok {
		return
	}
	data := map[string]any{"format": "csv"}
	for _, key := range []string{"name", "train", "validation", "test"} {
		split, isMapping := given[key].(map[string]any)
		switch {
		case given[key] == nil:
		case split["images"] != nil:
			data["format"], data[key] = "idx", split
		case split["path"] != nil:
			data[key] = split["path"]
		case !isMapping || key == "train":
			data[key] = given[key]
		}
	}
	fields["data"] = data
}

// checkModelFile checks where an entry names a model file.
func (d *decoder) checkModelFile(n nn.Node, model string) {
	switch whole := takesStartModel(d.root); {
	case !whole && (model == startModel || strings.HasSuffix(model, ".safetensors")):
		d.fail(n.Path, "a model file cannot be one of several layers; use %s, or list the layers and name the file in start.weights",
			remedy.Set("model", remedy.Verbatim("FILE")))
	case whole && d.root.field("start").field("weights") == nil:
		d.fail(n.Path, "the job has no start.weights; name the model file there, or use %s", remedy.Set("model", remedy.Verbatim("FILE")))
	}
}
