package model

import (
	"cmp"
	"errors"
	"fmt"
	"io"

	"github.com/lockstep-ml/lockstep/internal/format/gguf"
	"github.com/lockstep-ml/lockstep/pkg/dataset"
	"github.com/lockstep-ml/lockstep/pkg/model/internal/llamacpp"
	"github.com/lockstep-ml/lockstep/pkg/model/internal/ollama"
	"github.com/lockstep-ml/lockstep/pkg/pretrained"
	"github.com/lockstep-ml/lockstep/pkg/tokenizer"
)

// GGUFOptions say how a model is converted to GGUF.
type GGUFOptions struct {
	// Type is that of the matrices: "f16", the default, or "q8_0".
	Type string
}

// GGUF is a language model as llama.cpp, Ollama and LM Studio read it: one file with the weights, into which
// LoRA is merged, the tokenizer and the chat template. docs/guides/export.md lists the families.
type GGUF struct {
	// Notes say where those programs will differ from training, such as texts that get other tokens.
	Notes []string

	file *llamacpp.File
	chat ollama.Model
}

// GGUF converts the model, or returns the reason why llama.cpp would not compute it.
func (m *Model) GGUF(o GGUFOptions) (*GGUF, error) {
	parts := m.parts
	parts.Weights = m.pool.params.Tensors()
	return NewGGUF(parts, o)
}

// NewGGUF is Model.GGUF for the Name, Job, Data and Weights of a model that is not loaded. With the weights of
// ReadFileFor(path, Int8), which stay in their file, memory holds one matrix at a time.
func NewGGUF(p Parts, o GGUFOptions) (*GGUF, error) {
	matrices, known := map[string]gguf.Type{"f16": gguf.F16, "q8_0": gguf.Q8}[cmp.Or(o.Type, "f16")]
	if !known {
		return nil, fmt.Errorf("the GGUF type is %q; expected f16 or q8_0, from which llama-quantize makes others", o.Type)
	}
	g, err := newGGUF(p, matrices)
	if err != nil {
		return nil, fmt.Errorf("%s cannot be exported as GGUF: %w", p.Name, err)
	}
	return g, nil
}

func newGGUF(parts Parts, matrices gguf.Type) (*GGUF, error) {
	language, ok := parts.Job.Data.Options.(*dataset.Language)
	entries := parts.Job.Pretrained
	if !ok || len(entries) != 1 || entries[0].Output != pretrained.Tokens || len(parts.Job.Net.Model) != len(entries[0].Network.Layers) {
		return nil, errors.New("it is not a pretrained language model that generates text; use `export --hf` or `export --onnx`")
	}
	p, err := language.Prompter(parts.Data)
	if err != nil {
		return nil, err
	}
	fit := parts.Data.Fit
	m := llamacpp.Model{Entry: entries[0], Tensors: withoutOutliers(parts.Weights), Type: matrices, Prompt: p.Text("a"), AnswerEnd: p.AnswerEnd(),
		Model: ollama.Model{Tokenizer: p.Tokenizer(), System: fit.System, Arguments: tokenizer.JSON(fit.TemplateArguments), EndTokens: p.EndTokens()}}
	if m.Template, err = language.FittedChat(m.Tokenizer, fit); err != nil {
		return nil, err
	}
	if fit.Chat {
		m.Chat = m.Template
		if m.Prompt, err = p.Conversation([]Message{{Role: "user", Content: "a"}}); err != nil {
			return nil, err
		}
	}
	file, err := llamacpp.Convert(m)
	if err != nil {
		return nil, err
	}
	g := &GGUF{Notes: file.Notes, file: file, chat: m.Model}
	if _, note := ollama.Modelfile(g.chat, ""); note != "" {
		g.Notes = append(g.Notes, note)
	}
	return g, nil
}

// Write writes the file. Equal models give equal files.
func (g *GGUF) Write(w io.Writer) error { return g.file.Write(w) }

// Modelfile returns the text from which `ollama create` makes a model of the file. path is that of the file, relative to the Modelfile.
func (g *GGUF) Modelfile(path string) string {
	text, _ := ollama.Modelfile(g.chat, path)
	return text
}
