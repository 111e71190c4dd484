package language

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/machine"
	"github.com/lockstep-ml/lockstep/pkg/dataset"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
	"github.com/lockstep-ml/lockstep/pkg/tokenizer"
)

// ContextLength returns the number of tokens that a pretrained language model can read.
func ContextLength(spec *job.Spec, data *shard.Manifest) int {
	if entries := spec.Pretrained; len(entries) == 1 && entries[0].Last {
		return entries[0].Network.MaxLength // training may have used less
	}
	return data.Input.Features[0].Shape[0]
}

// round is the number of prompts that are worth collecting for one call of Writer.write.
const round = 256

// Writer answers many prompts at once, greedily.
type Writer struct {
	name      string // of the model
	tokenizer *tokenizer.Tokenizer
	ends      []int32
	context   int
	chats     bool
	seed      uint64
}

// NewWriter returns the writer of a model whose job has the format language.
func NewWriter(name string, spec *job.Spec, data *shard.Manifest) (*Writer, error) {
	p, err := spec.Data.Options.(*dataset.Language).Prompter(data)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return &Writer{name, p.Tokenizer(), p.EndTokens(), ContextLength(spec, data), data.Fit.Chat, spec.Seed}, nil
}

// written is a generated text.
type written struct {
	text string
	// before is the end of the prompt, which may have opened a thinking block.
	before string
	// tokens includes the end token, if the model has stopped with one.
	tokens  int
	stopped bool
	// tools holds the prompt's tools, if ParseToolCallsOf needs them to parse the text.
	tools tokenizer.JSON
}

// write returns the answer to each prompt. It lowers their limits to what the context has room for.
func (w *Writer) write(ctx context.Context, eng *tensor.Engine, params *nn.Parameters, prompts []nn.Prompt) ([]written, error) {
	for i, p := range prompts {
		prompts[i].Limit = min(p.Limit, w.context-len(p.Tokens)+1)
	}
	all := cmp.Or(machine.Memory(), 8<<30)
	memory := max(all-machine.Used(), all/8) / 4 // other workers may share the machine
	tokens, err := nn.DecodeAll(ctx, eng, params, prompts, w.ends, float64(memory))
	if err != nil {
		return nil, err
	}
	texts := make([]written, len(prompts))
	for i, p := range prompts {
		texts[i] = w.decode(p.Tokens, tokens[i])
	}
	return texts, nil
}

// decode returns the text of the tokens that follow a prompt.
func (w *Writer) decode(prompt, tokens []int32) written {
	out, stream := written{tokens: len(tokens), stopped: slices.Contains(w.ends, tokens[len(tokens)-1])}, w.tokenizer.NewStream(true)
	const tail = 24 // tokens, enough for the mark of a thinking block
	out.before = w.tokenizer.Decode(prompt[max(len(prompt)-tail, 0):], false)
	if out.stopped {
		tokens = tokens[:len(tokens)-1]
	}
	for i := 0; i < len(prompt) && !w.chats; i++ { // a decoder may drop the space before its first token
		stream.Next(prompt[i])
	}
	var text strings.Builder
	for _, token := range tokens {
		text.WriteString(NextText(w.tokenizer, stream, token))
	}
	if out.text = text.String() + stream.Flush(); strings.Contains(out.text, "<function=") {
		out.tools = listedTools(w.tokenizer.Decode(prompt, false))
	}
	return out
}

// NextText returns what a token adds to a stream that skips special tokens. It keeps the tags of tool calls and reasoning.
func NextText(t *tokenizer.Tokenizer, stream *tokenizer.Stream, token int32) string {
	text := stream.Next(token)
	if tag, _ := t.Token(token); t.IsSpecial(token) && isMarkup(tag) {
		text += tag
	}
	return text
}
