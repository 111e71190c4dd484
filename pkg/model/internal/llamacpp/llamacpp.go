// Package llamacpp converts a fine-tuned language model to the architectures and tokenizers of llama.cpp, for a GGUF file.
//
// llama.cpp has fixed code for each architecture and pre-tokenizer, which metadata only selects. A model that this code would
// compute differently is refused. Differences that only some texts show become notes.
package llamacpp

import (
	"fmt"
	"io"

	"github.com/lockstep-ml/lockstep/internal/format/gguf"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/model/internal/ollama"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/tokenizer"
)

// Model is what a file is made of.
type Model struct {
	ollama.Model
	Entry job.Pretrained
	// Tensors may have a Stream. Memory holds one of those at a time.
	Tensors []nn.Tensor
	// Type is that of the matrices.
	Type gguf.Type
	// Template is the chat template, even if the model was trained on documents. It is nil if there is none.
	Template *tokenizer.Chat
	// Prompt has the ids of any prompt, as in training. AnswerEnd is the token that ends an answer.
	Prompt    []int32
	AnswerEnd int32
}

// File is a converted model, whose weights have not been read yet.
type File struct {
	// Notes say where llama.cpp and Ollama will differ from training.
	Notes []string

	model    Model
	arch     architecture
	metadata gguf.Metadata
	tensors  []gguf.Tensor
}

// Convert returns the file for a model, or the reason why llama.cpp cannot run it.
func Convert(m Model) (*File, error) {
	const mostlyF16, mostlyQ8 = 1, 7
	f := &File{model: m, metadata: gguf.Metadata{"general.type": "model", "general.file_type": mostlyF16, "general.quantization_version": 2}}
	if m.Type == gguf.Q8 {
		f.metadata["general.file_type"] = mostlyQ8
	}
	for _, step := range []func() error{f.addArchitecture, f.addTensors, f.addTokenizer, f.addTemplate} {
		if err := step(); err != nil {
			return nil, fmt.Errorf("%w; write a folder with `export --hf` instead, for transformers or convert_hf_to_gguf.py of llama.cpp", err)
		}
	}
	return f, nil
}

// Write writes the file.
func (f *File) Write(w io.Writer) error { return gguf.Write(w, f.metadata, f.tensors) }

func (f *File) note(format string, args ...any) {
	f.Notes = append(f.Notes, fmt.Sprintf(format, args...))
}
