package model

import (
	"cmp"
	"context"
	"errors"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/task"
	"github.com/lockstep-ml/lockstep/internal/task/answer"
	"github.com/lockstep-ml/lockstep/internal/task/forecast"
	"github.com/lockstep-ml/lockstep/internal/task/language"
	"github.com/lockstep-ml/lockstep/internal/task/recommend"
	"github.com/lockstep-ml/lockstep/internal/tokenizer"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// MaxItems is the maximum number of recommended items in a Prediction.
const MaxItems = recommend.MaxItems

// Recommends reports whether the model is a recommender, whose predictions have Items.
func (m *Model) Recommends() bool { return m.heads[0].Recommends }

// TagsWords reports whether the model is a token classifier, whose predictions have Words.
func (m *Model) TagsWords() bool { return m.heads[0].Tags != nil }

// FindsAnomalies reports whether the model is an anomaly detector, that is, an autoencoder trained on a table without a
// target. Its predictions have an Anomaly instead of Values.
func (m *Model) FindsAnomalies() bool {
	return m.parts.Job != nil && m.parts.Data != nil && m.parts.Job.FindsAnomalies()
}

// ForecastsNumbers reports whether the model forecasts numeric columns of time series.
func (m *Model) ForecastsNumbers() bool { return forecast.OfNumbers(m) }

// ToolCallStart is the tag that opens a tool call in the Hermes format, which Qwen, SmolLM3 and the built-in "chatml"
// template use.
const ToolCallStart = language.ToolCallStart

// ParseToolCalls separates the tool calls in an answer from the remaining text. It supports the Hermes format,
// <tool_call>{"name": …, "arguments": {…}}</tool_call>, and the formats of Qwen3.5, Gemma 4 and Phi-4-mini. A truncated
// or malformed call stays in the text. Names and arguments are not checked against the tools.
func ParseToolCalls(answer string) (text string, calls []ToolCall) {
	return ParseToolCallsOf(answer, "")
}

// ParseToolCallsOf is like [ParseToolCalls], but also takes the tool schemas that were passed in ChatOptions.Tools.
// Qwen3.5 writes string arguments without quotes, so only the schemas can distinguish the string "12" from the number
// 12.
func ParseToolCallsOf(answer string, tools JSON) (text string, calls []ToolCall) {
	return language.ParseToolCallsOf(answer, tools)
}

// BeforeToolCall returns the length of the part of text that precedes the first tool call. An incomplete opening tag at
// the end of text also counts as the start of a call.
func BeforeToolCall(text string) int {
	return language.BeforeToolCall(text)
}

// contextLength returns the number of tokens that a pretrained language model can read.
func (m *Model) contextLength() int { return language.ContextLength(m.parts.Job, m.parts.Data) }

func (m *Model) writer() (*language.Writer, error) {
	return language.NewWriter(m.Name(), m.parts.Job, m.parts.Data)
}

func nextText(t *tokenizer.Tokenizer, s *tokenizer.Stream, token int32) string {
	return language.NextText(t, s, token)
}

// answerEach generates an answer to each prompt in s with a pretrained language model, and calls f with each result
// until f returns false.
func (m *Model) answerEach(ctx context.Context, s *Stream, f func(Prediction, error) bool) error {
	w, err := m.writer()
	if err != nil {
		return err
	}
	err = w.Predict(ctx, s, m.lender(nil), cmp.Or(m.options.MaxTokens, DefaultMaxTokens), func(p Prediction, bad *dataset.Error) error {
		var err error
		if bad != nil {
			err = &RecordError{bad}
		}
		if !f(p, err) {
			return errEnough
		}
		return nil
	})
	switch {
	case errors.Is(err, language.ErrNoPrompts):
		// The stream holds token records and not prompts. Predict them one at a time, because their outputs differ in
		// length.
		return m.each(ctx, s, 1, f)
	case errors.Is(err, errEnough):
		return nil
	}
	return err
}

// network adapts a Model to the interface that the decoders of specialized tasks use to run the network.
type network struct{ m *Model }

func (n network) Run(rows int, f func(*nn.Executor) error) error { return n.m.pool.run(rows, 1, f) }

func (n network) Probabilities(y []float32) (int, []float64) { return n.m.heads[0].probabilities(y) }

func (n network) Fill(b *task.Batch) error {
	return n.Run(b.Rows, func(e *nn.Executor) error {
		if _, err := e.Predict(n.m.anchors(b.Data), b.Rows); err != nil {
			return err
		}
		for k := range n.m.heads {
			y := e.Output(k).F32
			width := len(y) / b.Rows
			for i := range b.Answers {
				if a := &b.Answers[i]; a.Err == nil {
					answer.Add(&a.Prediction, n.m.decode(&n.m.heads[k], y[a.Row*width:][:width], b.Data, a.Row))
				}
			}
		}
		return nil
	})
}

// fill computes the predictions for a batch, and stores them in b.Answers.
func (m *Model) fill(ctx context.Context, b *task.Batch) error {
	switch {
	case b.Rows == 0:
		return nil
	case m.answers != nil:
		return m.answers(ctx, network{m}, b)
	}
	return network{m}.Fill(b)
}
