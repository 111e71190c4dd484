package model

import (
	"context"
	"errors"
	"io"
	"iter"

	"github.com/lockstep-ml/lockstep/internal/domain/drift"
	"github.com/lockstep-ml/lockstep/internal/task"
	"github.com/lockstep-ml/lockstep/pkg/dataset"
)

// RecordError reports what is wrong with one record; those after it can still be predicted.
type RecordError struct{ Err *dataset.Error }

// Error says where the record is and what is wrong with it.
func (e *RecordError) Error() string { return e.Err.Error() }

// Unwrap returns the cause.
func (e *RecordError) Unwrap() error { return e.Err }

// maxRows is the most records that are predicted at once. It changes speed and memory
// only.
const maxRows = 256

// errEnough ends a pass over records early.
var errEnough = errors.New("enough records")

// Predict applies the model to records that are Go values; dataset.NewValues lists the
// types. It stops at the first bad record; the error is then a *RecordError.
func (m *Model) Predict(records ...any) ([]Prediction, error) {
	values, err := m.borrowValues()
	if err != nil {
		return nil, err
	}
	defer m.values.Put(values)
	out := make([]Prediction, 0, len(records))
	var bad error
	err = m.each(context.Background(), values.Stream(records...), len(records), func(p Prediction, err error) bool {
		if bad = err; err == nil {
			out = append(out, p)
		}
		return err == nil
	})
	return out, errors.Join(bad, err)
}

// PredictRecords applies the model to clones of new records, which may come from several streams,
// so that a server can batch its requests. A record with an error gets only its place. If the probabilities
// of a record are NaN, PredictRecords sets its Err.
func (m *Model) PredictRecords(records []*dataset.Record) ([]Prediction, error) {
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

// borrowValues returns an encoder, which the caller puts back into m.values.
func (m *Model) borrowValues() (*dataset.Values, error) {
	if values, ok := m.values.Get().(*dataset.Values); ok {
		return values, nil
	}
	return dataset.NewValues(m.parts.Job.Data, m.parts.Data)
}

// PredictFile applies the model to the new records of a file, which has the format of the
// training data; their targets need not be there. keep names columns of a table that come
// along with each prediction. A model that Writes answers prompts, greedily and in batches.
//
// An error is that of one record, a *RecordError, and the loop may go on; any other error
// is the last. A prediction tells in both cases where its record is.
func (m *Model) PredictFile(ctx context.Context, file string, keep ...string) iter.Seq2[Prediction, error] {
	return func(yield func(Prediction, error) bool) {
		s, err := dataset.StreamRecords(m.parts.Job.Data, file, m.parts.Data)
		if err != nil {
			yield(Prediction{}, err)
			return
		}
		s.Keep = keep
		m.PredictStream(ctx, s)(yield)
	}
}

// PredictInput is PredictFile for records that r gives, such as the body of a request. name is
// what errors call them.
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

// PredictStream is PredictFile for any records that are encoded as the training data were. For records of its job,
// a model that Writes gives the logits as Values.
func (m *Model) PredictStream(ctx context.Context, s *dataset.Stream) iter.Seq2[Prediction, error] {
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

// each calls f with the predictions in the order of the records, until it returns false.
// It computes at most the given number at once.
func (m *Model) each(ctx context.Context, s *dataset.Stream, most int, f func(Prediction, error) bool) error {
	most = max(min(most, m.parts.Job.GlobalBatch, m.rows), 1)
	batch, rows := s.NewBatch(most), 0
	var waiting []task.Pending
	flush := func() error {
		if err := m.fill(ctx, &task.Batch{Data: batch, Rows: rows, Limit: most, Answers: waiting}); err != nil {
			return err
		}
		for _, a := range waiting {
			if refuseUndefined(&a); !f(a.Prediction, a.Err) {
				return errEnough
			}
		}
		waiting, rows = waiting[:0], 0
		return nil
	}
	err := s.Each(ctx, func(r *dataset.Record) error {
		a := task.Pending{Prediction: Prediction{Record: r.Number, Line: r.Line, File: r.File, ID: r.ID, Kept: r.Kept, Warnings: r.Warnings, Forecast: r.Forecast, User: r.User}, Row: rows, Sentence: r.Sentence}
		a.Shared, a.Reported = drift.Of(r)
		if r.Err != nil {
			a.Err = &RecordError{r.Err}
		} else {
			s.Put(batch, rows, r)
			rows++
		}
		waiting = append(waiting, a)
		if len(waiting) < most {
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
