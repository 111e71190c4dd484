package huggingface

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/models/pretrained"
)

// addCard writes the model card.
func (e *export) addCard() error {
	var b strings.Builder
	base, revision, onHub := e.base()
	fmt.Fprintf(&b, "---\nlibrary_name: %s\npipeline_tag: %s\n", e.library(), e.pipeline())
	origin := "a local " + e.net.Family + " model"
	if onHub {
		fmt.Fprintf(&b, "base_model: %s\n", base)
		origin = fmt.Sprintf("[%s](https://huggingface.co/%[1]s)", base)
	}
	if revision != "" {
		origin += " at `" + revision + "`"
	}
	training := map[pretrained.Mode]string{pretrained.Full: "full fine-tuning", pretrained.Frozen: "a frozen backbone",
		pretrained.LoRA: fmt.Sprintf("LoRA of rank %d and alpha %v%s", e.entry.Rank, e.entry.Alpha, choose(e.Adapter, "", ", merged into the weights"))}
	fmt.Fprintf(&b, "tags: [lockstep]\n---\n\n# %s\n\nMade with lockstep from %s, with %s. The license of the base model applies.\n", e.Name, origin, training[e.entry.Mode])
	if e.Quantized {
		b.WriteString("\nThe frozen weights were quantized to int8 during training. This folder has the original ones, so its outputs differ slightly from those of lockstep.\n")
		if e.Difference != "" {
			b.WriteString(e.Difference + "\n")
		}
	}
	if len(e.Metrics) > 0 {
		fmt.Fprintf(&b, "\n## Results\n\nOn %d records:\n\n| metric | value |\n| --- | --- |\n", e.Records)
		for _, name := range slices.Sorted(maps.Keys(e.Metrics)) {
			fmt.Fprintf(&b, "| %s | %.4g |\n", name, e.Metrics[name])
		}
	}
	fmt.Fprintf(&b, "\n## Use\n\nWith `path` set to this folder:\n\n```python\n%s```\n", e.usage())
	if e.files["Modelfile"] != nil {
		b.WriteString("\nFor Ollama and llama.cpp, write a file with `lockstep export --gguf`.\n")
	}
	if e.hasHead() {
		meaning := map[Problem]string{SingleLabel: "logits of classes", MultiLabel: "logits of independent labels", Regression: "numbers in the units of the training data"}
		fmt.Fprintf(&b, "\nThe model's outputs are %s, in the order of `%s` in `%s`.\n", meaning[e.Head.Problem], choose(e.isTimm(), "label_names", "id2label"), choose(e.pooling != "", pretrained.DenseLabels, e.configFile()))
		if e.Head.Thresholds != nil {
			fmt.Fprintf(&b, "Predict a label if its probability, the sigmoid of its logit, is above its entry in `%s` in the same file.\n", ThresholdsKey)
		}
	}
	if note := e.note(); note != "" {
		fmt.Fprintf(&b, "\nNote: %s.\n", note)
	}
	if e.Fit.System != "" {
		fmt.Fprintf(&b, "\nThe chat template adds the system message of training to a conversation that has none:\n\n> %s\n", strings.ReplaceAll(e.Fit.System, "\n", "\n> "))
	}
	if e.needsPooler() && !e.Adapter {
		b.WriteString("\nThe layer behind `pooler_output` is a placeholder that was not trained.\n")
	}
	e.addText("README.md", b.String())
	return nil
}

// note returns a warning about the cases in which the standard transformers pipeline does not reproduce the model's
// outputs. It returns "" if there are none.
func (e *export) note() string {
	return strings.Join(slices.DeleteFunc(append([]string{e.loadingNote()}, e.notes...), func(note string) bool { return note == "" }), ". Also, ")
}

func (e *export) loadingNote() string {
	// The adapter cannot include a config.json with the labels, because transformers would then treat the folder as a
	// full model.
	if e.hasHead() && e.library() == "peft" {
		return fmt.Sprintf("pipeline(%q) cannot load this folder by its path, because it takes the head's size and labels from the base model; "+
			"load it with the code in README.md, or export without --adapter", e.pipeline())
	}
	if !e.hasPooledHead() {
		return e.ollamaNote
	}
	return `the head is a module of sentence-transformers, so load the folder with the code in README.md, not with pipeline("text-classification")`
}

func (e *export) library() string {
	switch {
	case e.isTimm():
		return "timm"
	case e.pooling != "":
		return "sentence-transformers"
	case e.Adapter:
		return "peft"
	}
	return "transformers"
}

// pipeline returns the model's pipeline tag, which is the name of its task on the Hugging Face Hub.
func (e *export) pipeline() string {
	image := e.net.Kind == pretrained.ImageModel
	switch {
	case e.entry.Output == pretrained.Tokens:
		return "text-generation"
	case e.entry.PerToken:
		return "token-classification"
	case e.hasPooledHead(): // No transformers pipeline supports this head.
		return "feature-extraction"
	case e.hasHead():
		return choose(image, "image-classification", "text-classification")
	case e.pooling != "":
		return "sentence-similarity"
	}
	return choose(image, "image-feature-extraction", "feature-extraction")
}

// pooledHeadUsage returns Python code that loads a folder whose head is a module of sentence-transformers, and names
// the outputs.
func (e *export) pooledHeadUsage() string {
	const code = `import json
from pathlib import Path

from sentence_transformers import SentenceTransformer

model = SentenceTransformer(path)
labels = json.loads(Path(path, %q).read_text(encoding="utf-8"))["id2label"]


def predict(texts):
    """Returns a dict for each text, with the %s of each label."""
    outputs = model.encode(texts, convert_to_tensor=True)%s
    return [{labels[str(i)]: y for i, y in enumerate(row)} for row in outputs.tolist()]
`
	activation := map[Problem]string{SingleLabel: ".softmax(-1)", MultiLabel: ".sigmoid()"}[e.Head.Problem]
	return fmt.Sprintf(code, pretrained.DenseLabels, choose(activation == "", "value", "probability"), activation)
}

// usage returns Python code that loads the folder. testdata/load_exports.py runs it.
func (e *export) usage() string {
	switch e.library() {
	case "timm":
		return "import timm\n\nmodel = timm.create_model(f\"local-dir:{path}\", pretrained=True).eval()\n" +
			"transform = timm.data.create_transform(**timm.data.resolve_model_data_config(model))\n"
	case "sentence-transformers":
		if e.hasHead() {
			return e.pooledHeadUsage()
		}
		return "from sentence_transformers import SentenceTransformer\n\nmodel = SentenceTransformer(path)  # model.encode(texts) gives the outputs\n"
	}
	inputs := "tokenizer = transformers.AutoTokenizer.from_pretrained(path)\n"
	if e.net.Kind == pretrained.ImageModel {
		inputs = "processor = transformers.AutoImageProcessor.from_pretrained(path, backend=\"pil\")  # resizes as in training\n"
	}
	load := "transformers.AutoModel" + e.task + ".from_pretrained"
	if !e.Adapter {
		return "import transformers\n\n" + inputs + "model = " + load + "(path)\n"
	}
	base, revision, _ := e.base()
	args := fmt.Sprintf("%q, config=config", base)
	pin := choose(revision == "", "", fmt.Sprintf(", revision=%q", revision))
	args += pin
	config := "config = transformers.AutoConfig.from_pretrained(f\"{path}/" + e.configFile() + "\")\n"
	if e.multimodalBase() {
		config += fmt.Sprintf("text, config = config, transformers.AutoConfig.from_pretrained(%q%s)\n", base, pin) +
			"config.update({\"text_config\": text, \"id2label\": text.id2label, \"label2id\": text.label2id, \"problem_type\": text.problem_type})\n"
	}
	end := ")"
	if e.hasHead() {
		args, end = args+", ignore_mismatched_sizes=True", ")  # replaces the head"
	} else if e.twoClasses() {
		end = `, strict_adapter_check="ignore")  # the other tensors are for AutoModelForImageTextToText`
	}
	return "import peft\nimport transformers\n\n" + inputs + config +
		"base = " + load + "(" + args + ")\nmodel = peft.PeftModel.from_pretrained(base, path" + end + "\n"
}
