package serve

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/format/imagefile"
	"github.com/lockstep-ml/lockstep/internal/task"
	"github.com/lockstep-ml/lockstep/internal/tracking/metrics"
	"github.com/lockstep-ml/lockstep/pkg/model"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// minLarge sets how many large requests may run concurrently. The limit is minLarge or the number of threads, whichever
// is larger. A request is large if it has more than maxBatch records. There is a limit because even a small body can
// produce predictions that need much memory.
const minLarge = 4

// instance is one loaded model, with the state for serving it. A reload creates a new instance.
type instance struct {
	*model.Model
	signature
	conf    *Config
	loaded  time.Time
	users   sync.WaitGroup // users counts the requests that are using this model.
	batcher batcher
	// encoders limits the requests that are parsing and encoding their records to one per thread, because that work
	// needs much memory.
	encoders semaphore
	large    semaphore // large limits the number of requests that hold more than maxBatch predictions.
	images   *imagefile.Budget
	values   sync.Pool // values is a pool of record encoders, of type *dataset.Values.
}

func newInstance(m *model.Model, conf *Config, batches metrics.Histogram, images *imagefile.Budget) (*instance, error) {
	if m.Plan().Drawn() {
		return nil, fmt.Errorf("cannot serve %s, because it %w. Use `lockstep sample` to generate samples", m.Name(), model.ErrReadsNothing)
	}
	in := &instance{Model: m, signature: signatureOf(m), conf: conf, loaded: time.Now(),
		encoders: make(semaphore, conf.Threads), large: make(semaphore, max(conf.Threads, minLarge)), images: images}
	in.batcher.threads = make(semaphore, conf.Threads)
	in.batcher.compute = func(records []*dataset.Record) ([]model.Prediction, error) {
		batches.Observe(float64(len(records)))
		return m.PredictRecords(records)
	}
	if in.kind == task.Language {
		return in, nil
	}
	values, err := dataset.NewValues(m.Job().Data, m.Data())
	in.values.Put(values)
	return in, err
}

// input holds the records of a request, either as Go values in the form that dataset.Values accepts, or as the text of
// a table.
type input struct {
	values []any
	table  []byte // table is the text of a table, in CSV or JSON. It is nil if the records are given as Go values instead.
	single bool   // single is true if the body is one JSON record instead of a list. Errors then give no record number.
	keep   []string
	data   *shard.Manifest // data, if not nil, overrides the model's own description of how to encode the values.
}

// result holds the predictions for a request.
type result struct {
	predictions []model.Prediction
	errors      []*dataset.Error // errors has one entry per record, which is nil if the record is valid.
	tokens      int
	// large is true if the request holds one of the limited slots for requests with more than maxBatch records (see
	// instance.large).
	large bool
}

// invalid returns an HTTP 422 error for the first invalid record, or nil if all records are valid.
func (r *result) invalid(field string) error {
	if i := slices.IndexFunc(r.errors, func(e *dataset.Error) bool { return e != nil }); i >= 0 {
		return refuse(http.StatusUnprocessableEntity, field, "%v", r.errors[i])
	}
	return nil
}

// warnings returns the first few warnings from the predictions. If a field name is given, each message is prefixed with
// that name and the record's index, as in "input[3]".
func (r *result) warnings(field string) (messages []string) {
	var log dataset.WarningLog
	for i, p := range r.predictions {
		warnings := slices.Clone(p.Warnings)
		if field != "" {
			for n, w := range warnings {
				warnings[n].Message = fmt.Sprintf("%s[%d]: %s", field, i, w.Message)
			}
		}
		log.Add(warnings...)
	}
	for _, w := range log.Warnings() {
		_, message := w.FieldPath()
		messages = append(messages, message)
	}
	return messages
}

// apply runs the model on a request's records, which it gets from the given function, and returns their predictions. It
// encodes and predicts one batch at a time.
func (in *instance) apply(ctx context.Context, parse func() (input, error)) (*result, error) {
	if in.kind == task.Language {
		return nil, badField("", "%s is a language model; use /v1/chat/completions or /v1/completions", in.conf.Name)
	}
	if err := in.encoders.acquire(ctx); err != nil {
		return nil, err
	}
	r := &result{}
	defer func() {
		if r.large {
			in.large.release()
		}
	}()
	last, err := in.encode(imagefile.WithBudget(ctx, in.images), parse, r)
	if err != nil {
		return nil, err
	}
	return r, in.flush(ctx, last, r)
}

// encode parses and encodes a request's records. It predicts each full batch as it goes, and returns the last batch for
// the caller to predict. The caller must hold a slot of the encoders semaphore, which encode releases.
func (in *instance) encode(ctx context.Context, parse func() (input, error), r *result) (batch []*dataset.Record, err error) {
	defer in.encoders.release()
	input, err := parse()
	if err != nil {
		return nil, err
	}
	stream, done, err := in.stream(input)
	if err != nil {
		return nil, err
	}
	defer done()
	stream.Keep = input.keep
	var failed error // failed is an error that was not caused by the request's data.
	err = stream.Each(ctx, func(record *dataset.Record) error {
		if len(r.errors) == in.conf.Records {
			return in.tooMany()
		}
		// Predict the batch if it is full. A request that grows beyond maxBatch records must also wait for a slot for
		// large requests.
		if grows := len(r.errors) == maxBatch; grows || len(batch) >= in.batcher.limit() {
			// Give up the encoder slot while waiting for the predictions, so that other requests can use it.
			in.encoders.release()
			failed, batch = in.flush(ctx, batch, r), nil
			if grows && failed == nil {
				failed = in.large.acquire(ctx)
				r.large = failed == nil
			}
			in.encoders <- struct{}{}
		}
		r.errors = append(r.errors, record.Err)
		if record.Err == nil {
			r.tokens += stream.Tokens(record)
		}
		batch = append(batch, record.Clone())
		return failed
	})
	if err := ctx.Err(); err != nil { // Check for cancellation first, because a reader may have reported it as invalid data.
		return nil, err
	}
	if bad, ok := errors.AsType[*dataset.Error](err); ok && failed == nil {
		_, message := bad.FieldPath()
		return nil, refuse(http.StatusUnprocessableEntity, "", "%s", message)
	}
	return batch, err
}

func (in *instance) flush(ctx context.Context, batch []*dataset.Record, r *result) error {
	if len(batch) == 0 {
		return nil
	}
	predictions, err := in.batcher.predict(ctx, batch)
	for i := range predictions { // Copy the records' errors again, because prediction may have found new ones.
		r.errors[len(r.predictions)+i] = batch[i].Err
	}
	r.predictions = append(r.predictions, predictions...)
	return err
}

func (in *instance) tooMany() error {
	return refuse(http.StatusRequestEntityTooLarge, "body", "the request has more than %d records; send fewer at once, or raise --max-records", in.conf.Records)
}

// stream returns a stream of the encoded records in a request. The stream never opens a file whose path appears in a
// record. The caller must call done after the last record.
func (in *instance) stream(input input) (s *dataset.Stream, done func(), err error) {
	if len(input.values) > in.conf.Records {
		return nil, nil, in.tooMany()
	}
	if in.kind == task.Series && len(input.values) > 0 {
		// Convert the rows of a time series to a table, because only the table reader cuts them into windows.
		if input.table, err = json.Marshal(input.values); err != nil {
			return nil, nil, badField("body", "%v", err)
		}
	}
	if input.table != nil {
		s, err = dataset.StreamInput(in.Job().Data, bytes.NewReader(input.table), "body", in.Data())
		return s, func() {}, err
	}
	// Settings that apply only to this request need their own encoder. Otherwise reuse one from the pool.
	if input.data != nil && input.data != in.Data() {
		values, err := dataset.NewValues(in.Job().Data, input.data)
		if err != nil {
			return nil, nil, err
		}
		return values.Stream(input.values...), func() {}, nil
	}
	values, ok := in.values.Get().(*dataset.Values)
	if !ok {
		if values, err = dataset.NewValues(in.Job().Data, in.Data()); err != nil {
			return nil, nil, err
		}
	}
	return values.Stream(input.values...), func() { in.values.Put(values) }, nil
}
