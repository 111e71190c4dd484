package job

import (
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// startModel is a placeholder for the name of a pretrained model. It means that the job's model is the file given in
// start.weights.
const startModel = "start.weights"

// TakesStartModel reports whether the job has "model: FILE", where FILE is a model that lockstep has trained. The data
// section of such a job only lists files at first. Package prepare reads the remaining data settings from FILE.
func (s *Spec) TakesStartModel() bool { return takesStartModel(s.source.root) }

func takesStartModel(root *node) bool {
	model := root.field("model")
	return model != nil && len(model.items) == 1 && scalarOf(model.items[0].field(kindPretrained).field("model")) == startModel
}

// scalarOf returns the value of a scalar node, or nil if n is nil or not a scalar.
func scalarOf(n *node) any {
	if n == nil {
		return nil
	}
	return n.value
}

// openModelFile handles "model: FILE.safetensors" by moving the file name to start.weights, where the code for uploads,
// downloads and checksums expects it. It returns the file name, or "" if the model is not such a file. The caller must
// have called openModel first.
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
		ps.add(given.at, "start.weights: the job has two files of initial weights, this one and %s in the field `model`. "+
			"Remove one of them from the job", file)
	}
	r.assign(root, []seg{{"start", -1}, {"weights", -1}}, name.at, &node{value: file, at: name.at}, ps)
	name.value = startModel
	return file
}

// dropModelFile removes the start.weights field that openModelFile added. It is called when an override replaces the
// job's model.
func dropModelFile(root *node, file string) {
	if start := root.field("start"); file != "" && scalarOf(start.field("weights")) == file {
		start.remove("weights")
		if len(start.entries) == 0 {
			root.remove("start")
		}
	}
}

// onlyFiles removes everything from the job's data section except its name and its file paths. The other data settings
// cannot be validated until the model file has been read.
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

// checkModelFile validates a "pretrained" entry in the list of layers that refers to a model file written by lockstep.
// The entry must be the job's whole model, and the job must have start.weights.
func (d *decoder) checkModelFile(n nn.Node, model string) {
	switch whole := takesStartModel(d.root); {
	case !whole && (model == startModel || strings.HasSuffix(model, ".safetensors")):
		d.fail(n.Path, "a .safetensors model file cannot be used as one layer among others. Use it as the whole model with %s, "+
			"or list all layers and load its weights with start.weights",
			remedy.Set("model", remedy.Verbatim("FILE")))
	case whole && d.root.field("start").field("weights") == nil:
		d.fail(n.Path, "the job takes its model from the file in start.weights, but start.weights is not set. "+
			"Set it to a model file, or use %s", remedy.Set("model", remedy.Verbatim("FILE")))
	}
}
