package model

import (
	"cmp"
	"errors"
	"fmt"
	"io"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/format/gguf"
	"github.com/lockstep-ml/lockstep/internal/models/pretrained"
	"github.com/lockstep-ml/lockstep/internal/tokenizer"
	"github.com/lockstep-ml/lockstep/pkg/model/internal/llamacpp"
	"github.com/lockstep-ml/lockstep/pkg/model/internal/ollama"
)

// GGUFOptions holds the options for converting a model to GGUF.
type GGUFOptions struct {
	// Type is the storage type of the weight matrices: "f16" (the default) or "q8_0".
	Type string
}

// GGUF is a language model in the file format that llama.cpp, Ollama and LM Studio read. The file contains the weights,
// with any LoRA adapters merged in, the tokenizer and the chat template. docs/reference/serving-and-export.md lists the
// supported model families.
type GGUF struct {
	// Notes describes where those programs will behave differently from training, for example by tokenizing some texts
	// differently.
	Notes []string

	file *llamacpp.File
	chat ollama.Model
}

// GGUF converts the model to GGUF. It returns an error if llama.cpp could not run the model correctly.
func (m *Model) GGUF(o GGUFOptions) (*GGUF, error) {
	parts := m.parts
	parts.Weights = m.pool.params.Tensors()
	return NewGGUF(parts, o)
}

// NewGGUF is like [Model.GGUF], but does not need a loaded Model. It reads only p.Name, p.Job, p.Data and p.Weights. If
// the weights come from ReadFileFor(path, Int8), they are streamed from their file, and only one matrix is in memory at
// a time.
func NewGGUF(p Parts, o GGUFOptions) (*GGUF, error) {
	matrices, known := map[string]gguf.Type{"f16": gguf.F16, "q8_0": gguf.Q8}[cmp.Or(o.Type, "f16")]
	if !known {
		return nil, fmt.Errorf("the GGUF type is %q; expected f16 or q8_0. For other types, convert the exported file with llama-quantize", o.Type)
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

// Write writes the GGUF file to w. The output is deterministic.
func (g *GGUF) Write(w io.Writer) error { return g.file.Write(w) }

// Modelfile returns the contents of an Ollama Modelfile, for use with `ollama create`. path is the location of the GGUF
// file, relative to the Modelfile.
func (g *GGUF) Modelfile(path string) string {
	text, _ := ollama.Modelfile(g.chat, path)
	return text
}
