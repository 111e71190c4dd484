// Package huggingface writes a fine-tuned model as a folder that Python's libraries load.
//
// The output of the model decides which library that is:
//
//	next tokens                        transformers, AutoModelForCausalLM
//	the family's own head              transformers, AutoModelForSequenceClassification or …ImageClassification
//	a head on each token               transformers, AutoModelForTokenClassification
//	pooled text, or a linear head on it  sentence-transformers
//	hidden states, image embeddings    transformers, AutoModel
//	any output of a model of timm      timm
//
// Weights are float32, and memory holds all of them. Equal models give equal folders.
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
	"github.com/lockstep-ml/lockstep/internal/storage/atomicfile"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/pretrained"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Model is what a folder is made of.
type Model struct {
	// Prompts, unless it is nil, replaces the prompts of the base model. That of "default" is used if none is named.
	Prompts map[string]string

	Name    string
	Job     *job.Spec
	Fit     shard.Fit
	Tensors []nn.Tensor
	Head    Head
	// EndTokens are those at which a language model stops generating.
	EndTokens []int32
	// Quantized means that frozen weights were in int8 during training.
	Quantized bool
	// Difference says how much that changes the outputs; it may be empty.
	Difference string
	// Adapter writes LoRA as a PEFT adapter instead of merging it.
	Adapter bool
	// Base, unless it is "", replaces the job's name for the pretrained model.
	Base string
	// Metrics, for the model card, were measured on this number of Records.
	Metrics map[string]float64
	Records int64
}

// Problem is the problem_type of transformers.
type Problem string

// The problem types.
const (
	SingleLabel Problem = "single_label_classification"
	MultiLabel  Problem = "multi_label_classification"
	Regression  Problem = "regression"
)

// Head says what the outputs of a classification or regression head mean.
type Head struct {
	Problem Problem
	// Labels names the outputs. Two classes may have a single output, the logit of the second.
	Labels []string
	// For Regression, output i means Scale[i]*y + Shift[i].
	Scale, Shift []float64
}

// object is a JSON object.
type object = map[string]any

// export collects the files of a folder.
type export struct {
	Model
	entry job.Pretrained
	net   *pretrained.Network
	// task ends the name of the class in transformers, such as ForCausalLM; "" is the backbone alone.
	task string
	// pooling is set if sentence-transformers computes the output.
	pooling    string
	ollamaNote string   // what the Modelfile lacks
	notes      []string // where AutoTokenizer differs from training
	config     object
	files      map[string]func(io.Writer) error
}

// Check returns the error for which Write would refuse the architecture or the inputs of a model, and else
// what a user of its folder must know, if anything. It reads no Tensors.
func Check(m Model) (note string, err error) {
	e := &export{Model: m, files: map[string]func(io.Writer) error{}}
	for _, step := range []func() error{e.chooseClass, e.addConfig, e.addInputs, e.addModelfile} {
		if err := step(); err != nil {
			return "", err
		}
	}
	return e.note(), nil
}

// Write writes the model into a folder, which must be empty or absent. An error leaves no file in it.
func Write(dir string, m Model) error {
	e := &export{Model: m, files: map[string]func(io.Writer) error{}}
	for _, step := range []func() error{func() error { return checkFolder(dir) }, e.chooseClass, e.addConfig, e.addInputs, e.addModelfile, e.addWeights, e.addCard} {
		if err := step(); err != nil {
			return err
		}
	}
	e.addJSON(e.configFile(), e.config)
	last := choose(e.Adapter, pretrained.AdapterConfig, e.configFile()) // so that nothing loads an unfinished folder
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

// configFile names the configuration. transformers takes a folder with config.json for a whole model.
func (e *export) configFile() string { return choose(e.Adapter, "model_config.json", "config.json") }

// remove deletes what it can of the files in dir, and of their subfolders.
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
		return errors.New("the folder has no name")
	case len(entries) > 0:
		return fmt.Errorf("%s is not empty; remove it, or name another folder", dir)
	case err != nil && !errors.Is(err, os.ErrNotExist):
		return err
	}
	return nil
}

// chooseClass finds the class that computes the model's output, or says why there is none.
func (e *export) chooseClass() error {
	const remedy = "; export it as ONNX instead"
	switch all := e.Job.Pretrained; {
	case len(all) == 0 && e.Job.Data.Format == "arrays":
		return errors.New("the model's job names no architecture of transformers; for a PyTorch module, call lockstep.torch.load and then its save_pretrained, or export it as ONNX")
	case len(all) == 0:
		return errors.New("the model was not made from a pretrained one, so transformers has no architecture for it" + remedy)
	case len(all) > 1 || len(e.Job.Net.Model) != len(all[0].Network.Layers):
		return errors.New("the pretrained model is one among other layers, which a Hugging Face folder cannot express" + remedy)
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
			return fmt.Errorf("Python's %s computes only pooling: %s, without normalize%s", e.net.Family, e.net.Pooling, remedy)
		}
		if e.hasHead() && pooling != "" && e.net.Family == "dinov2" {
			return errors.New("the classifier of Python's dinov2 also reads the mean of the patches, so it cannot have pooling" + remedy)
		}
		if e.hasHead() {
			e.task = "ForImageClassification"
		}
	case pooling != "":
		e.pooling = pooling
	case output == pretrained.Embedding, e.net.Kind == pretrained.LanguageModel && e.shifted(): // a decoder's head has no bias
		e.pooling = e.net.Pooling
	case strings.HasPrefix(e.net.Family, "gemma4"): // transformers has no classifier for it
		e.pooling = e.net.Pooling
	default:
		e.task = "ForSequenceClassification"
	}
	return nil
}

func (e *export) hasHead() bool {
	return e.entry.Output == pretrained.Head || e.entry.Output == pretrained.Labels
}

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

// editJSON returns the object of a file, which may be empty, and adds it to the folder. Numbers keep their spelling.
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
