// Package huggingface exports a fine-tuned model as a folder that the Hugging Face Python libraries can load.
//
// The model's output determines the library and the class:
//
//	next tokens                          transformers, AutoModelForCausalLM
//	the family's own head                transformers, AutoModelForSequenceClassification or …ImageClassification
//	a head on each token                 transformers, AutoModelForTokenClassification
//	pooled text, or a linear head on it  sentence-transformers
//	hidden states, image embeddings      transformers, AutoModel
//	any output of a timm model           timm
//
// The weights are written as float32, and are all held in memory during the export. The output is deterministic.
//
// The weights have the names and layouts of the base model, and tied weights stay tied. The labels are in config.json,
// in the order of the outputs, or in 2_Dense/labels.json if the head is a Dense module of sentence-transformers. If the
// job crops images differently from the base model, the Python image processor's crop can differ from ours by one
// pixel.
package huggingface

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/format/safetensors"
	"github.com/lockstep-ml/lockstep/internal/models/pretrained"
	"github.com/lockstep-ml/lockstep/internal/storage/atomicfile"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Model holds everything that is needed to export a model.
type Model struct {
	// Prompts, if not nil, replaces the base model's embedding prompts. The entry "default" is used when the user
	// selects no prompt.
	Prompts map[string]string

	Name    string
	Job     *job.Spec
	Fit     shard.Fit
	Tensors []nn.Tensor
	Head    Head
	// EndTokens lists the tokens at which a language model stops generating.
	EndTokens []int32
	// Quantized means that frozen weights were in int8 during training.
	Quantized bool
	// Difference is a sentence for the model card on how much the quantization changes the outputs. It may be empty.
	Difference string
	// Adapter writes LoRA as a PEFT adapter instead of merging it.
	Adapter bool
	// Base, if not empty, overrides the name of the base model in the job.
	Base string
	// Metrics holds the evaluation results for the model card, and Records is the number of records that were
	// evaluated.
	Metrics map[string]float64
	Records int64
}

// Problem is a value of the problem_type field in a transformers configuration.
type Problem string

// The problem types.
const (
	SingleLabel Problem = "single_label_classification"
	MultiLabel  Problem = "multi_label_classification"
	Regression  Problem = "regression"
)

// Head describes the meaning of the outputs of a classification or regression head.
type Head struct {
	Problem Problem
	// Labels holds the name of each output. A binary classifier may have two labels but a single output, which is the
	// logit of the second class.
	Labels []string
	// Thresholds holds the decision threshold of each label of a MultiLabel head. It is nil for a reranker.
	Thresholds []float64
	// Scale and Shift convert a Regression output to the units of the data: output i with the value y stands for
	// Scale[i]*y + Shift[i].
	Scale, Shift []float64
}

// object is a JSON object.
type object = map[string]any

// export collects the files of an exported folder before they are written.
type export struct {
	Model
	entry job.Pretrained
	net   *pretrained.Network
	// task is the suffix of the class name in transformers, such as "ForCausalLM". It is "" for the bare backbone.
	task string
	// pooling is the pooling mode, if the model is exported for sentence-transformers. Otherwise it is "".
	pooling    string
	ollamaNote string   // ollamaNote describes the limitations of the Ollama Modelfile.
	notes      []string // notes describes where AutoTokenizer tokenizes differently from training.
	config     object
	files      map[string]func(io.Writer) error
}

// Check returns the error that Write would return for the model's architecture or inputs. If the model can be exported,
// note holds any caveats for users of the folder. Check does not read m.Tensors.
func Check(m Model) (note string, err error) {
	e := &export{Model: m, files: map[string]func(io.Writer) error{}}
	for _, step := range []func() error{e.chooseClass, e.addConfig, e.addInputs, e.addModelfile} {
		if err := step(); err != nil {
			return "", err
		}
	}
	return e.note(), nil
}

// Write exports the model to the folder dir, which must be empty or not exist. If it fails, it removes the files that
// it has written.
func Write(dir string, m Model) error {
	e := &export{Model: m, files: map[string]func(io.Writer) error{}}
	for _, step := range []func() error{func() error { return checkFolder(dir) }, e.chooseClass, e.addConfig, e.addInputs, e.addModelfile, e.addWeights, e.addCard} {
		if err := step(); err != nil {
			return err
		}
	}
	e.addJSON(e.configFile(), e.config)
	if e.hasPooledHead() {
		e.nestBackbone()
	}
	// Write the configuration last, so that no library loads an incomplete folder.
	last := choose(e.Adapter, pretrained.AdapterConfig, e.configFile())
	names := append(slices.DeleteFunc(slices.Sorted(maps.Keys(e.files)), func(name string) bool { return name == last }), last)
	for i, name := range names {
		path := filepath.Join(dir, name)
		err := os.MkdirAll(filepath.Dir(path), 0o755)
		if err == nil {
			err = atomicfile.Write(path, e.files[name])
		}
		if err != nil {
			remove(dir, names[:i+1])
			return err
		}
	}
	return nil
}

// nestBackbone moves the backbone into the subfolder of its sentence-transformers module.
//
// transformers does not read the pooling and the head. If it found the backbone's weights at the top of the folder,
// pipeline("text-classification") would add a random head to them, and answer at random. Without them, it fails. The
// other files of the backbone also stay at the top, where the Hugging Face Hub and lockstep look for them.
func (e *export) nestBackbone() {
	for name, write := range maps.Clone(e.files) {
		if strings.Contains(name, "/") || slices.Contains([]string{"README.md", "modules.json", pretrained.SentenceConfig}, name) {
			continue
		}
		e.files[pretrained.BackboneDir+"/"+name] = write
		if strings.HasSuffix(name, ".safetensors") {
			delete(e.files, name)
		}
	}
}

// configFile returns the name of the model's configuration file. An adapter uses a different name, because transformers
// treats any folder with a config.json as a full model.
func (e *export) configFile() string { return choose(e.Adapter, "model_config.json", "config.json") }

// remove deletes the named files in dir, and their subfolders once those are empty. It ignores errors.
func remove(dir string, names []string) {
	for _, name := range names {
		_ = os.Remove(filepath.Join(dir, name))
		if sub := filepath.Dir(name); sub != "." {
			_ = os.Remove(filepath.Join(dir, sub))
		}
	}
}

// checkFolder returns an error unless dir is empty or absent.
func checkFolder(dir string) error {
	switch entries, err := os.ReadDir(dir); {
	case dir == "":
		return errors.New("the name of the output folder is empty")
	case len(entries) > 0:
		return fmt.Errorf("%s is not empty; remove it, or name another folder", dir)
	case err != nil && !errors.Is(err, os.ErrNotExist):
		return err
	}
	return nil
}

// chooseClass selects the Python class that reproduces the model's output, by setting e.task or e.pooling. It returns
// an error if no class does.
func (e *export) chooseClass() error {
	const remedy = "; export it as ONNX instead"
	switch all := e.Job.Pretrained; {
	case len(all) == 0 && e.Job.Data.Format == "arrays":
		return errors.New("the model does not correspond to an architecture of the transformers library; for a PyTorch module, " +
			"call lockstep.torch.load and then its save_pretrained, or export it as ONNX")
	case len(all) == 0:
		return errors.New("the model was not fine-tuned from a pretrained model, so the transformers library has no architecture for it" + remedy)
	case len(all) > 1 || len(e.Job.Net.Model) != len(all[0].Network.Layers):
		return errors.New("the Hugging Face format cannot hold the layers that the job adds to the pretrained model" + remedy)
	}
	e.entry, e.net = e.Job.Pretrained[0], e.Job.Pretrained[0].Network
	pooling, output := e.entry.Pooling, e.entry.Output
	switch {
	case output == pretrained.Hidden:
	case output == pretrained.Tokens:
		e.task = "ForCausalLM"
	case e.entry.PerToken && e.net.Family == "gemma3_text":
		return errors.New("transformers has no token classifier for EmbeddingGemma" + remedy)
	case e.entry.PerToken:
		e.task = "ForTokenClassification"
	case e.net.Kind == pretrained.ImageModel:
		if pooling != "" && pooling != e.net.Pooling || e.entry.Normalize && output == pretrained.Embedding {
			return fmt.Errorf("the Hugging Face format supports a %s model only with pooling: %s and normalize: false. This model was "+
				"trained with other settings%s", e.net.Family, e.net.Pooling, remedy)
		}
		if e.hasHead() && pooling != "" && e.net.Family == "dinov2" {
			return errors.New("the Hugging Face format does not support this dinov2 classifier's pooling setting, because transformers " +
				"always adds the mean of the patches to the classifier's input" + remedy)
		}
		if e.hasHead() {
			e.task = "ForImageClassification"
		}
	case pooling != "":
		e.pooling = pooling
	// Converting the regression output to the units of the data adds an offset. A decoder's classification head in
	// transformers cannot do that, because it has no bias.
	case output == pretrained.Embedding, e.net.Kind == pretrained.LanguageModel && e.shifted():
		e.pooling = e.net.Pooling
	case strings.HasPrefix(e.net.Family, "gemma4"): // transformers has no classifier for Gemma 4.
		e.pooling = e.net.Pooling
	default:
		e.task = "ForSequenceClassification"
	}
	return nil
}

func (e *export) hasHead() bool {
	return e.entry.Output == pretrained.Head || e.entry.Output == pretrained.Labels
}

// hasPooledHead reports whether the head is exported as a Dense module of sentence-transformers.
func (e *export) hasPooledHead() bool { return e.hasHead() && e.pooling != "" }

func (e *export) shifted() bool {
	return slices.ContainsFunc(e.Head.Shift, func(shift float64) bool { return shift != 0 })
}

func (e *export) isTimm() bool { return e.net.Class == "" }

func (e *export) addText(name, text string) { e.files[name] = atomicfile.Bytes([]byte(text)) }

func (e *export) addJSON(name string, value any) {
	e.files[name] = func(w io.Writer) error {
		encoder := json.NewEncoder(w)
		encoder.SetIndent("", "  ")
		encoder.SetEscapeHTML(false)
		return encoder.Encode(value)
	}
}

// editJSON parses the given text, which may be empty, as a JSON object, and adds the object to the folder under the
// given file name. Changes that the caller makes to the returned object are written too. Numbers keep their original
// spelling.
func (e *export) editJSON(name, text string) (object, error) {
	value, decoder := object{}, json.NewDecoder(strings.NewReader(text))
	decoder.UseNumber()
	if err := decoder.Decode(&value); err != nil && text != "" || value == nil {
		return nil, fmt.Errorf("%s is not a JSON object: %v", name, err)
	}
	e.addJSON(name, value)
	return value, nil
}

func (e *export) addTensors(name string, tensors []safetensors.Tensor) {
	e.files[name] = func(w io.Writer) error { return safetensors.Write(w, tensors, map[string]string{"format": "pt"}) }
}
