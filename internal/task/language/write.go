package language

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/machine"
	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/tokenizer"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// ContextLength returns the number of tokens that a pretrained language model can read.
func ContextLength(spec *job.Spec, data *shard.Manifest) int {
	if entries := spec.Pretrained; len(entries) == 1 && entries[0].Last {
		return entries[0].Network.MaxLength // Use the model's own limit, because training may have used shorter sequences.
	}
	return data.Input.Features[0].Shape[0]
}

// round is the number of prompts that are collected before their answers are generated together in one call of
// Writer.write.
const round = 256

// Writer generates answers to many prompts at once, with greedy decoding.
type Writer struct {
	name      string // the model's name, for error messages
	tokenizer *tokenizer.Tokenizer
	ends      []int32
	context   int
	chats     bool
	seed      uint64
}

// NewWriter returns a Writer that generates answers with the given model. The model's job must have the data format
// "language".
func NewWriter(name string, spec *job.Spec, data *shard.Manifest) (*Writer, error) {
	p, err := spec.Data.Options.(*dataset.Language).Prompter(data)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return &Writer{name, p.Tokenizer(), p.EndTokens(), ContextLength(spec, data), data.Fit.Chat, spec.Seed}, nil
}

// written is a language model's answer, decoded from tokens to text.
type written struct {
	text string
	// before is the text at the end of the prompt. It is kept because the prompt may have opened a reasoning block that
	// the answer continues.
	before string
	// tokens is the length of the answer in tokens, including the end token if there is one.
	tokens  int
	stopped bool
	// tools holds the tool definitions from the prompt, if ParseToolCallsOf needs them to parse the tool calls in the
	// answer.
	tools tokenizer.JSON
}

// write generates the answer to each prompt. It lowers each prompt's token limit so that the answer fits into the
// model's context.
func (w *Writer) write(ctx context.Context, eng *tensor.Engine, params *nn.Parameters, prompts []nn.Prompt) ([]written, error) {
	for i, p := range prompts {
		prompts[i].Limit = min(p.Limit, w.context-len(p.Tokens)+1)
	}
	all := cmp.Or(machine.Memory(), 8<<30)
	// Use only a quarter of the free memory, because other workers may share the machine.
	memory := max(all-machine.Used(), all/8) / 4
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

// decode converts the tokens of an answer to text. prompt holds the tokens before the answer.
func (w *Writer) decode(prompt, tokens []int32) written {
	out, stream := written{tokens: len(tokens), stopped: slices.Contains(w.ends, tokens[len(tokens)-1])}, w.tokenizer.NewStream(true)
	const tail = 24 // This many tokens are enough to include the tag that opens a thinking block.
	out.before = w.tokenizer.Decode(prompt[max(len(prompt)-tail, 0):], false)
	if out.stopped {
		tokens = tokens[:len(tokens)-1]
	}
	// When continuing plain text, feed the prompt to the stream first, because a decoder may drop the space before the
	// first token that it sees.
	for i := 0; i < len(prompt) && !w.chats; i++ {
		stream.Next(prompt[i])
	}
	var text strings.Builder
	for _, token := range tokens {
		text.WriteString(NextText(w.tokenizer, stream, token))
	}
	out.text = text.String() + stream.Flush()
	if strings.Contains(out.text, "<function=") {
		out.tools = listedTools(w.tokenizer.Decode(prompt, false))
	}
	return out
}

// NextText passes a token to a decoding stream that skips special tokens, and returns the new text. Special tokens that
// delimit tool calls or reasoning are kept.
func NextText(t *tokenizer.Tokenizer, stream *tokenizer.Stream, token int32) string {
	text := stream.Next(token)
	if tag, _ := t.Token(token); t.IsSpecial(token) && isMarkup(tag) {
		text += tag
	}
	return text
}
