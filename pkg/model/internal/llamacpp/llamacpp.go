// Package llamacpp converts a fine-tuned language model to a GGUF file, in terms of the architectures and tokenizers of
// llama.cpp.
//
// llama.cpp hard-codes each architecture and pre-tokenizer, and the file's metadata only select among them. The
// conversion fails if that code would compute the model differently from training. Differences that affect only some
// texts are reported as notes instead.
package llamacpp

import (
	"fmt"
	"io"

	"github.com/lockstep-ml/lockstep/internal/format/gguf"
	"github.com/lockstep-ml/lockstep/internal/tokenizer"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/model/internal/ollama"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// Model holds everything that is needed to write a GGUF file.
type Model struct {
	ollama.Model
	Entry job.Pretrained
	// Tensors holds the weights. A tensor with a Stream is loaded on demand, so that only one such tensor is in memory
	// at a time.
	Tensors []nn.Tensor
	// Type is the storage type of the weight matrices.
	Type gguf.Type
	// Template is the chat template, or nil if there is none. It is set even if the model was trained on plain
	// documents.
	Template *tokenizer.Chat
	// Prompt holds the token IDs of an arbitrary prompt, encoded as in training. AnswerEnd is the token that ends an
	// answer.
	Prompt    []int32
	AnswerEnd int32
}

// File is a converted model that is ready to be written. Its weights are only read when Write is called.
type File struct {
	// Notes describes where llama.cpp and Ollama will behave differently from training.
	Notes []string

	model    Model
	arch     architecture
	metadata gguf.Metadata
	tensors  []gguf.Tensor
}

// Convert converts a model to a GGUF file. It returns an error if llama.cpp cannot run the model correctly.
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
