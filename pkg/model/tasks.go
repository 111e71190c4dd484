package model

import (
	"context"

	"github.com/lockstep-ml/lockstep/internal/task"
	"github.com/lockstep-ml/lockstep/internal/task/answer"
	"github.com/lockstep-ml/lockstep/internal/task/forecast"
	"github.com/lockstep-ml/lockstep/internal/task/recommend"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

//go:generate go run ../../internal/gen/aliasgen ../../internal/task/answer:Anomaly,Class,ForecastStep,ForecastValue,Output,OutputPrediction,Prediction,Span,UnusualColumn ../../internal/heldout/answers:ToolCall

// MaxItems is the largest number of items that a Prediction has.
const MaxItems = recommend.MaxItems

// Recommends reports whether the model is a recommender, whose predictions have Items.
func (m *Model) Recommends() bool { return m.heads[0].Recommends }

// TagsWords reports whether the model is a token classifier, whose predictions have Words.
func (m *Model) TagsWords() bool { return m.heads[0].Tags != nil }

// FindsAnomalies reports whether the model is an autoencoder of a table without a target. Its
// predictions then have an Anomaly instead of Values.
func (m *Model) FindsAnomalies() bool {
	return m.parts.Job != nil && m.parts.Data != nil && m.parts.Job.FindsAnomalies()
}

// ForecastsNumbers reports whether the model predicts numeric columns of series.
func (m *Model) ForecastsNumbers() bool { return forecast.OfNumbers(m) }

// network is the model as the decoder of its task sees it.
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

// fill computes the predictions of a batch.
func (m *Model) fill(ctx context.Context, b *task.Batch) error {
	switch {
	case b.Rows == 0:
		return nil
	case m.answers != nil:
		return m.answers(ctx, network{m}, b)
	}
	return network{m}.Fill(b)
}
