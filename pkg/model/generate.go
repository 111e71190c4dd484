package model

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// ErrNoText means that the model is not a language model, so it cannot generate text. Use [Model.Predict] instead.
var ErrNoText = errors.New("is not a language model, so it cannot generate text")

// ErrOtherData means that the job encodes its data differently from the model's training data. Supply the job that the
// model was trained with.
var ErrOtherData = errors.New("the job encodes its data differently than the model expects")

// Choice holds the sampling options for text generation. The zero value means greedy decoding.
type Choice struct {
	// Temperature scales the randomness of sampling. At 1, tokens are drawn from the model's distribution. Lower values
	// favor likely tokens, and 0 always takes the most likely one.
	Temperature float64
	// TopK restricts sampling to the TopK most likely tokens. The value 0 means no restriction.
	TopK int
	// Seed is the seed for random sampling.
	Seed uint64
	// TopP enables nucleus sampling. Of the tokens that TopK allows, it keeps the most likely ones whose total
	// probability is TopP. The values 0 and 1 mean no restriction.
	TopP float64
	// MaxTokens is the maximum number of tokens to generate. A pretrained model sizes its KV cache for this number. The
	// value 0 means DefaultMaxTokens for a pretrained model, and no limit for other models.
	MaxTokens int
	// RepetitionPenalty, if above 1, makes tokens less likely that already occur in the prompt or in the generated
	// text, as in transformers. The values 0 and 1 have no effect.
	RepetitionPenalty float64
}

// DefaultMaxTokens is the default of Choice.MaxTokens for pretrained models.
const DefaultMaxTokens = 500

func (c Choice) from(first int32) nn.Choice {
	return nn.Choice{Temperature: c.Temperature, TopK: c.TopK, TopP: c.TopP, Seed: c.Seed, First: first, RepetitionPenalty: c.RepetitionPenalty}
}

// Continuation is a text that a model generates one token at a time. It is not safe for concurrent use. A Model may
// have any number of Continuations at once, and they do not affect each other.
type Continuation struct {
	name    string
	source  *tokenSource // source is a pointer so that Continuation stays a comparable type.
	limit   int          // limit is the maximum number of tokens to generate, or 0 for no limit.
	prompt  int          // prompt is the number of tokens in the prompt.
	tokens  int
	stopped bool
}

// tokenSource generates tokens and converts them to text.
type tokenSource struct {
	next  func(context.Context) (text string, end bool, err error)
	flush func() string // flush returns any text that next has buffered. It may be nil.
	stops stopper
}

// Continue starts generating text for a prompt. A chat model answers the prompt, as with [Model.Chat]. Any other
// language model continues it, as with [Model.Complete].
func (m *Model) Continue(prompt string, c Choice) (*Continuation, error) {
	if m.Chats() {
		return m.Chat([]Message{{Role: "user", Content: prompt}}, c)
	}
	return m.Complete(prompt, c)
}

// Complete starts generating the continuation of a raw text, without a chat template.
//
// A pretrained model stops at its end token.
//
// A model that was trained from scratch on the data format "text" has no end token, and only sees as much of the end of
// the text as fits its training window. [nn.Decoder] describes the cost. Its prompt may only contain characters or
// words from the training text. With an empty prompt, it starts as if after a line break, or after a period if the
// vocabulary has no line break.
func (m *Model) Complete(prompt string, c Choice) (*Continuation, error) {
	if c.MaxTokens < 0 {
		return nil, fmt.Errorf("MaxTokens is %d; expected at least 0", c.MaxTokens)
	}
	switch data := m.parts.Job.Data; options := data.Options.(type) {
	case *dataset.Language:
		return m.completePretrained(prompt, c)
	case *dataset.Text:
		return m.completeWindow(options, prompt, c)
	default:
		return nil, fmt.Errorf("%s %w: it was trained on data of format %s, not text or language", m.parts.Name, ErrNoText, data.Format)
	}
}

func (m *Model) completeWindow(text *dataset.Text, prompt string, c Choice) (*Continuation, error) {
	coder, err := text.Coder(m.parts.Data)
	if err != nil {
		return nil, fmt.Errorf("%s: %w: %w", m.parts.Name, ErrOtherData, err)
	}
	tokens, err := coder.Encode(prompt)
	if err != nil {
		return nil, nn.Error{Path: "prompt", Msg: err.Error()}
	}
	if len(tokens) == 0 {
		tokens = []int32{coder.Beginning()}
	}
	decode, err := m.newDecoder(c.from(dataset.FirstText), tokens, 1)
	if err != nil {
		return nil, err
	}
	last := prompt
	next := func(ctx context.Context) (string, bool, error) {
		token, err := decode(ctx)
		if err != nil {
			return "", false, err
		}
		last = coder.Text(last, token)
		return last, false, nil
	}
	return &Continuation{name: m.parts.Name, limit: c.MaxTokens, prompt: len(tokens), source: &tokenSource{next: next}}, nil
}

// newDecoder returns a function that generates one more token after the prompt on each call. It reserves memory for at
// least the given number of generated tokens.
func (m *Model) newDecoder(c nn.Choice, prompt []int32, tokens int) (func(context.Context) (int32, error), error) {
	var decoder *nn.Decoder
	bytes, err := m.parts.Plan.DecoderMemory(len(prompt), tokens)
	if err == nil {
		decoder, err = m.pool.decoders.add(bytes, func() (*nn.Decoder, error) { return nn.NewDecoder(m.pool.params, c, prompt, tokens) })
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", m.parts.Name, err)
	}
	return func(ctx context.Context) (token int32, err error) {
		// Borrow the engine anew for each chunk of the prompt, so that a long prompt does not block other generations.
		for more := true; more && err == nil; {
			err = m.pool.lend(func(r *runner) (err error) {
				if err = ctx.Err(); err == nil {
					more, err = decoder.Prefill(r.engine)
				}
				if !more && err == nil {
					token, err = decoder.Next(r.engine)
				}
				return err
			})
		}
		return token, err
	}, nil
}

// Next generates a token and returns the text that it adds, which is empty while a character is
// incomplete. It returns io.EOF after the end token or a stop string, after Choice.MaxTokens tokens, or when the
// model's context is full.
func (c *Continuation) Next() (text string, err error) { return c.NextContext(context.Background()) }

// NextContext is like [Continuation.Next], but returns soon after ctx is canceled, even while it processes a long
// prompt. A later call resumes where this one stopped.
func (c *Continuation) NextContext(ctx context.Context) (text string, err error) {
	if c.done() {
		return "", io.EOF
	}
	if err := ctx.Err(); err != nil {
		return "", err
	}
	if text, c.stopped, err = c.source.next(ctx); err != nil {
		return "", fmt.Errorf("%s: %w", c.name, err)
	}
	c.tokens++
	if c.done() && c.source.flush != nil {
		text += c.source.flush()
	}
	text, stopped := c.source.stops.add(text, c.done())
	c.stopped = c.stopped || stopped
	return text, nil
}

func (c *Continuation) done() bool { return c.stopped || c.limit > 0 && c.tokens == c.limit }

// Tokens returns the number of tokens generated so far, the end token included.
func (c *Continuation) Tokens() int { return c.tokens }

// PromptTokens returns the number of tokens in the prompt, including those that the chat template adds.
func (c *Continuation) PromptTokens() int { return c.prompt }

// Stopped reports whether the model has ended the text with an end token or a stop string.
func (c *Continuation) Stopped() bool { return c.stopped }

// Generate is a convenience wrapper around [Model.Continue] that returns the whole generated text. It generates at most
// the given number of tokens.
func (m *Model) Generate(prompt string, tokens int, c Choice) (string, error) {
	c.MaxTokens = max(tokens, 1)
	continuation, err := m.Continue(prompt, c)
	if err != nil {
		return "", err
	}
	var text strings.Builder
	for range tokens {
		next, err := continuation.Next()
		if errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			return "", err
		}
		text.WriteString(next)
	}
	return text.String(), nil
}
