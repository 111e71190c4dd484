package model

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"time"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/task"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

const (
	// maxExamined is the maximum number of records that Examine evaluates. They are spread evenly over the data.
	maxExamined = 10_000
	// maxCases is the number of worst predictions that Examine returns.
	maxCases = 24
	// maxPoints is the maximum number of (target, prediction) pairs that Examine returns.
	maxPoints = 1000
	// maxMatrix is the maximum number of classes for which Examine returns a confusion matrix.
	maxMatrix = 100
	// maxExamples is the number of examples that Examine spreads over the cells of a confusion matrix. Each cell gets
	// from 1 to maxCases of them.
	maxExamples = 240
	// maxField is the maximum length, in bytes, of a field value that Examine returns.
	maxField = 2000
	// maxContent is the number of bytes of field values and images that an Examination holds at most.
	maxContent = 8 << 20
)

// Examination helps a person to judge a trained model. It shows which classes the model confuses, its worst predictions
// with their records, and samples of what it generates.
type Examination struct {
	// Data is the split that was examined: "test", "validation" or "training".
	Data string `json:"data,omitempty"`
	// Output is the name of the examined output or, if that output predicts several columns, of the examined column. It
	// is empty if the model has one unnamed target. Others holds the examinations of all targets after the first.
	Output string        `json:"output,omitempty"`
	Others []Examination `json:"others,omitempty"`
	// Records is the number of records that were examined. The field Of is the total number of records in the dataset
	// split.
	Records int64 `json:"records"`
	Of      int64 `json:"of"`
	// Classes and Confusion are empty unless the model is a classifier with at most 100 classes. Confusion[i][j] is the
	// number of records of class i that were predicted as class j.
	Classes   []string  `json:"classes,omitempty"`
	Confusion [][]int64 `json:"confusion,omitempty"`
	// Examples holds records from every cell of the confusion matrix that is not empty, the worst first.
	Examples []Case `json:"examples,omitempty"`
	// Points holds up to 1000 (target, prediction) pairs, if the target is a single number. They are a deterministic
	// sample of all examined records, and include the worst predictions.
	Points [][2]float64 `json:"points,omitempty"`
	// Quantile is the level of the quantile that counts as the prediction, if the model predicts quantiles. It is the
	// level nearest to the median.
	Quantile float64 `json:"quantile,omitempty"`
	// Wrong is the number of examined records whose class, set of labels or number differs from the prediction.
	Wrong int64 `json:"wrong,omitempty"`
	// Worst holds the worst predictions, the worst first. These are the most confident mistakes of a classifier, and the
	// largest errors of a regression.
	Worst []Case `json:"worst,omitempty"`
	// Texts and Pictures are samples of what the model generates. Each entry of Pictures is an image in PNG format.
	Texts    []string `json:"texts,omitempty"`
	Pictures [][]byte `json:"pictures,omitempty"`
	// Remade holds images from the data together with their reconstructions, if the model is an autoencoder.
	Remade []Remade `json:"remade,omitempty"`
	// Answers holds the scores of generated answers, if the job sets score_answers.
	Answers *Answers `json:"answers,omitempty"`
}

// Remade holds the input image of an autoencoder and its reconstruction, both in PNG format.
type Remade struct {
	Seen []byte `json:"seen"`
	Made []byte `json:"made"`
}

// Case is a record with its prediction.
type Case struct {
	Record int64  `json:"record"`         // Record is the record's index in the data, starting at 0.
	Line   int    `json:"line,omitempty"` // Line is the record's line in a table, starting at 1.
	File   string `json:"file,omitempty"` // File is the image's file name, if each image has its own file.
	// Target is the true class, list of labels or number, and Predicted is the model's prediction.
	Target    string `json:"target"`
	Predicted string `json:"predicted"`
	// Probability is the probability that the model assigns to the true class. It is nil for numeric targets.
	Probability *float64 `json:"probability,omitempty"`
	// Confidence is the probability that the model assigns to the predicted class. For a multi-label target, it is the
	// model's confidence in its worst wrong decision on a label. It is nil for numeric targets.
	Confidence *float64 `json:"confidence,omitempty"`
	// Difference is the prediction minus the target, if the target is a single number.
	Difference *float64 `json:"difference,omitempty"`
	// Fields holds the record's values in the table columns that the model reads.
	Fields []Field `json:"fields,omitempty"`
	// Picture is the record's image in PNG format.
	Picture []byte `json:"picture,omitempty"`

	// badness orders the cases. It is positive for a mistake.
	badness float64
	ordinal int64 // ordinal is the number of examined records before this one.
}

// Field is the name of a column and a record's value in it.
type Field struct {
	Name  string `json:"name"`
	Value string `json:"value"`
}

// Examine applies the model to a stream of labeled records, and generates samples if the model can. The third argument
// is the total number of records in the stream, and the last is a deadline. When the deadline passes, Examine stops and
// returns what it has found so far.
func (m *Model) Examine(ctx context.Context, s *Stream, records int64, until time.Time) (*Examination, error) {
	x := &examiner{m: m, s: s, until: until, stride: max(1, (records+maxExamined-1)/maxExamined)}
	x.found.Of, x.found.Output = records, m.heads[0].Name
	if text, err := x.generate(ctx); text || err != nil {
		return &x.found, err
	}
	if m.parts.Plan.OwnTarget() && !m.parts.Plan.Drawn() && !m.Embeds() {
		return &x.found, x.remake(ctx)
	}
	if x.reviews = m.newReviews(maxCases); len(x.reviews) == 0 {
		return &x.found, nil
	}

	if size, err := m.Picture(); err == nil {
		x.size = &size
	}
	for _, r := range x.reviews {
		r.prepareCharts()
	}
	if err := x.run(ctx); err != nil {
		return nil, err
	}

	found := x.result()
	found.Of, found.Pictures = records, x.found.Pictures
	found.Shorten()
	return found, nil
}

// Mistakes applies the model to all labeled records of a stream, and finds the n worst mistakes for each target. The
// result's field Worst holds those of the first target, and Others holds the remaining targets.
//
// Unlike [Model.Examine], Mistakes lists no correct predictions and shortens no text. It returns no images or charts.
func (m *Model) Mistakes(ctx context.Context, s *Stream, n int) (*Examination, error) {
	x := &examiner{m: m, s: s, stride: 1, reviews: m.newReviews(max(n, 1)), listsMistakes: true}
	if len(x.reviews) == 0 {
		return nil, fmt.Errorf("%s %w", m.Name(), ErrNoMistakes)
	}
	if err := x.run(ctx); err != nil {
		return nil, err
	}
	return x.result(), nil
}

// ErrNoMistakes means that a model makes no predictions whose mistakes [Model.Mistakes] could list.
var ErrNoMistakes = errors.New("does not predict a class, labels or numbers for each record, so it has no mistakes to list")

// Cases yields the worst predictions of all targets, and then their examples. A record may occur more than once.
func (e *Examination) Cases() iter.Seq[*Case] {
	worst, examples := [][]Case{e.Worst}, [][]Case{e.Examples}
	for _, other := range e.Others {
		worst, examples = append(worst, other.Worst), append(examples, other.Examples)
	}
	return func(yield func(*Case) bool) {
		for _, cases := range slices.Concat(worst, examples) {
			for i := range cases {
				if !yield(&cases[i]) {
					return
				}
			}
		}
	}
}

// Shorten makes the examination small enough to store and to display. It truncates long field values. Once the cases
// hold 8 MiB of values and images, the remaining cases keep only their location, target and prediction.
func (e *Examination) Shorten() {
	size := 0
	for c := range e.Cases() {
		if size > maxContent {
			c.Fields, c.Picture = nil, nil
		}
		size += len(c.Picture)
		for i, f := range c.Fields {
			if len(f.Value) > maxField {
				c.Fields[i].Value = string(bytes.ToValidUTF8([]byte(f.Value[:maxField-len("…")]), nil)) + "…"
			}
			size += len(f.Name) + len(c.Fields[i].Value)
		}
	}
}

// examiner builds an [Examination]: it predicts labeled records in batches, and passes each prediction to the review of
// each target.
type examiner struct {
	m             *Model
	s             *Stream
	reviews       []*review
	listsMistakes bool // listsMistakes is true for [Model.Mistakes], which has no deadline.
	until         time.Time
	stride        int64 // only every stride-th record is examined
	seen          int64
	batchSize     int // batchSize is the number of records that are predicted at once.
	batch         *nn.Batch
	waiting       []task.Pending
	inputs        int      // inputs is the number of input columns. In Stream.Keep, the target columns follow them.
	size          *Picture // size is the size of the input images, or nil if no images are returned.
	found         Examination
}

// run reads and reviews the records.
func (x *examiner) run(ctx context.Context) error {
	m := x.m
	x.batchSize = max(min(m.parts.Job.GlobalBatch, m.rows, maxRows), 1)
	x.batch = x.s.NewBatch(x.batchSize)

	format := m.parts.Job.Data.Format
	if format == "csv" || format == "series" {
		for _, c := range m.parts.Data.Fit.Columns {
			x.s.Keep = append(x.s.Keep, c.Name)
		}
	}
	x.inputs = len(x.s.Keep)
	for _, r := range x.reviews {
		if format == "csv" && r.column != "" {
			x.s.Keep = append(x.s.Keep, r.column)
		}
	}

	if err := x.s.Each(ctx, func(r *dataset.Record) error { return x.add(ctx, r) }); err != nil && !errors.Is(err, errEnough) {
		return err
	}
	return x.flush(ctx)
}

// add adds every stride-th record to the current batch, and examines the batch once it is full. It returns errEnough
// after the deadline.
func (x *examiner) add(ctx context.Context, r *dataset.Record) error {
	x.seen++
	if !x.listsMistakes && x.seen > maxCases && time.Now().After(x.until) {
		return errEnough
	}
	if r.Err != nil || (x.seen-1)%x.stride != 0 {
		return nil
	}
	row := len(x.waiting)
	x.s.Put(x.batch, row, r)
	x.waiting = append(x.waiting, task.Pending{Prediction: Prediction{Record: r.Number, Line: r.Line, File: r.File, Kept: r.Kept}, Row: row})
	if len(x.waiting) < x.batchSize {
		return nil
	}
	return x.flush(ctx)
}

// flush predicts the records in the current batch, and adds the results to the reviews.
func (x *examiner) flush(ctx context.Context) error {
	if err := x.m.fill(ctx, &task.Batch{Data: x.batch, Rows: len(x.waiting), Limit: x.batchSize, Answers: x.waiting}); err != nil {
		return err
	}
	for i := range x.waiting {
		a := &x.waiting[i]
		for _, r := range x.reviews {
			c, lists := r.add(&a.Prediction)
			if len(lists) == 0 || x.listsMistakes && c.badness <= 0 {
				continue
			}
			x.show(&c, a, r.column)
			for _, list := range lists {
				list.add(c)
			}
		}
	}
	x.waiting = x.waiting[:0]
	return nil
}

// show copies a record's column values or its image into the Case that describes its prediction. If the target is the
// number in the given column, the case gets that number as the file has it, because encoding has rounded it.
func (x *examiner) show(c *Case, a *task.Pending, column string) {
	for i, value := range a.Kept {
		if i < x.inputs {
			c.Fields = append(c.Fields, Field{x.s.Keep[i], value})
		} else if x.s.Keep[i] == column && value != "" {
			c.Target = value
		}
	}
	if x.size != nil {
		n := x.size.Channels * x.size.Height * x.size.Width
		c.Picture = encoded(x.size.draw(x.batch.Inputs[0].F32[a.Row*n:][:n], x.m.channels()))
	}
}

// result returns the examination of the first target, which includes those of the others.
func (x *examiner) result() *Examination {
	first := x.reviews[0].result()
	for _, r := range x.reviews[1:] {
		first.Others = append(first.Others, r.result())
	}
	return &first
}
