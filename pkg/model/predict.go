package model

import (
	"context"
	"errors"
	"io"
	"iter"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/domain/drift"
	"github.com/lockstep-ml/lockstep/internal/task"
)

// RecordError is an error in a single record. The records after it can still be predicted.
type RecordError struct{ Err *dataset.Error }

// Error returns the location of the record and a description of its problem.
func (e *RecordError) Error() string { return e.Err.Error() }

// Unwrap returns the cause.
func (e *RecordError) Unwrap() error { return e.Err }

// maxRows is the maximum number of records that are predicted at once. It affects speed and memory use, but not the
// results.
const maxRows = 256

// errEnough is returned by a callback to stop iterating over records. It does not indicate a failure.
var errEnough = errors.New("enough records")

// Predict applies the model to records that are given as Go values. Their type depends on the training data:
//
//	table             map[string]any, with nil for a missing value
//	one text column   string
//	time series       []map[string]any, the rows of one window
//	tagged words      string or []string
//	recommendations   the user's id
//	images            image.Image or ImageFile
//	arrays            nested slices, or a map[string]any with those of each input
//
// Predict stops at the first invalid record, and returns a *RecordError for it.
func (m *Model) Predict(records ...any) ([]Prediction, error) {
	values, err := m.borrowValues()
	if err != nil {
		return nil, err
	}
	defer m.values.Put(values)
	out := make([]Prediction, 0, len(records))
	var bad error
	err = m.each(context.Background(), values.Stream(records...), len(records), func(p Prediction, err error) bool {
		bad = err
		if err == nil {
			out = append(out, p)
		}
		return err == nil
	})
	return out, errors.Join(bad, err)
}

// PredictRecords applies the model to records that are already encoded. They must be copies from Record.Clone,
// because a stream reuses its buffers. The records may come from different streams, so that a server can batch its
// requests.
//
// The prediction for a record with an error contains only the record's location. If a record's probabilities are NaN,
// PredictRecords sets that record's Err field.
func (m *Model) PredictRecords(records []*Record) ([]Prediction, error) {
	values, err := m.borrowValues()
	if err != nil {
		return nil, err
	}
	defer m.values.Put(values)
	out := make([]Prediction, 0, len(records))
	err = m.each(context.Background(), values.Encoded(records), len(records), func(p Prediction, err error) bool {
		if bad, ok := errors.AsType[*RecordError](err); ok && records[len(out)].Err == nil {
			records[len(out)].Err = bad.Err
		}
		out = append(out, p)
		return true
	})
	return out, err
}

// borrowValues returns a record encoder. The caller must put it back into m.values.
func (m *Model) borrowValues() (*dataset.Values, error) {
	if values, ok := m.values.Get().(*dataset.Values); ok {
		return values, nil
	}
	return dataset.NewValues(m.parts.Job.Data, m.parts.Data)
}

// PredictFile yields a prediction for each record of a file. The file has the same format as the training data, but may
// lack the targets. The remaining arguments are the names of table columns whose values are copied into each
// prediction. A pretrained language model answers the file's prompts, in batches and with greedy decoding.
//
// A *RecordError concerns only one record, and iteration may continue. Its prediction still has the record's location.
// Any other error ends the iteration.
func (m *Model) PredictFile(ctx context.Context, file string, keep ...string) iter.Seq2[Prediction, error] {
	return func(yield func(Prediction, error) bool) {
		s, err := m.StreamFile(file)
		if err != nil {
			yield(Prediction{}, err)
			return
		}
		s.Keep = keep
		m.PredictStream(ctx, s)(yield)
	}
}

// PredictInput is like [Model.PredictFile], but reads the records from r, such as the body of a request. name
// identifies the input in error messages.
func (m *Model) PredictInput(ctx context.Context, r io.Reader, name string, keep ...string) iter.Seq2[Prediction, error] {
	return func(yield func(Prediction, error) bool) {
		s, err := dataset.StreamInput(m.parts.Job.Data, r, name, m.parts.Data)
		if err != nil {
			yield(Prediction{}, err)
			return
		}
		s.Keep = keep
		m.PredictStream(ctx, s)(yield)
	}
}

// PredictStream is like [Model.PredictFile], for any stream of records that are encoded like the training data. If a
// pretrained language model gets tokenized training or evaluation records instead of prompts, each prediction's Values
// hold the logits.
func (m *Model) PredictStream(ctx context.Context, s *Stream) iter.Seq2[Prediction, error] {
	return func(yield func(Prediction, error) bool) {
		var err error
		if m.Writes() {
			err = m.answerEach(ctx, s, yield)
		} else {
			err = m.each(ctx, s, maxRows, yield)
		}
		if err != nil {
			yield(Prediction{}, err)
		}
	}
}

// each predicts the records of s in batches of at most batchSize, and calls f with each prediction in order. It stops
// when f returns false.
func (m *Model) each(ctx context.Context, s *Stream, batchSize int, f func(Prediction, error) bool) error {
	batchSize = max(min(batchSize, m.parts.Job.GlobalBatch, m.rows), 1)
	batch, rows := s.NewBatch(batchSize), 0
	var waiting []task.Pending
	flush := func() error {
		if err := m.fill(ctx, &task.Batch{Data: batch, Rows: rows, Limit: batchSize, Answers: waiting}); err != nil {
			return err
		}
		for _, a := range waiting {
			refuseUndefined(&a)
			if !f(a.Prediction, a.Err) {
				return errEnough
			}
		}
		waiting, rows = waiting[:0], 0
		return nil
	}
	err := s.Each(ctx, func(r *dataset.Record) error {
		a := task.Pending{Prediction: Prediction{Record: r.Number, Line: r.Line, File: r.File, ID: r.ID, Kept: r.Kept, Warnings: r.Warnings, Forecast: r.Forecast, User: r.User}, Row: rows, Sentence: r.Sentence}
		a.Drifted = drift.Of(r)
		if r.Err != nil {
			a.Err = &RecordError{r.Err}
		} else {
			s.Put(batch, rows, r)
			rows++
		}
		waiting = append(waiting, a)
		if len(waiting) < batchSize {
			return nil
		}
		return flush()
	})
	if err == nil {
		err = flush()
	}
	if errors.Is(err, errEnough) {
		return nil
	}
	return err
}
