package model

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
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
)

// Examination helps a person to judge a trained model. It shows which classes the model confuses, its worst predictions
// with their records, and samples of what it generates.
type Examination struct {
	// Data is the split that was examined: "test", "validation" or "training".
	Data string `json:"data,omitempty"`
	// Output is the name of the examined output, which is always the first. It is empty unless the job defines named
	// outputs.
	Output string `json:"output,omitempty"`
	// Records is the number of records that were examined. The field Of is the total number of records in the dataset
	// split.
	Records int64 `json:"records"`
	Of      int64 `json:"of"`
	// Classes and Confusion are empty unless the model is a classifier with at most 100 classes. Confusion[i][j] is the
	// number of records of class i that were predicted as class j.
	Classes   []string  `json:"classes,omitempty"`
	Confusion [][]int64 `json:"confusion,omitempty"`
	// Points holds up to 1000 (target, prediction) pairs, if the model predicts a single number.
	Points [][2]float64 `json:"points,omitempty"`
	// Worst holds the worst predictions, the worst first.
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
	// Target is the true class or number, and Predicted is the model's prediction.
	Target    string `json:"target"`
	Predicted string `json:"predicted"`
	// Probability is the probability that the model assigns to the true class. It is nil for numeric targets.
	Probability *float64 `json:"probability,omitempty"`
	// Fields holds the record's values in the table columns that the model reads.
	Fields []Field `json:"fields,omitempty"`
	// Picture is the record's image in PNG format.
	Picture []byte `json:"picture,omitempty"`

	badness float64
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
	// Skip the records if the model has no per-record prediction to examine. That applies to language models, GANs,
	// embedding models, token classifiers and recommenders.
	if text, err := x.generate(ctx); text || err != nil || m.parts.Plan.Drawn() || m.Embeds() || m.heads[0].Size == 0 || m.heads[0].Positions != nil {
		return &x.found, err
	}
	if m.parts.Plan.OwnTarget() {
		return &x.found, x.remake(ctx)
	}
	x.prepare()
	if err := s.Each(ctx, func(r *dataset.Record) error { return x.add(ctx, r) }); err != nil && !errors.Is(err, errEnough) {
		return nil, err
	}
	return &x.found, x.flush(ctx)
}

// examiner builds an [Examination]: it predicts labeled records in batches, and collects the confusion matrix and the
// worst predictions.
type examiner struct {
	m         *Model
	s         *Stream
	until     time.Time
	stride    int64 // only every stride-th record is examined
	seen      int64
	batchSize int // batchSize is the number of records that are predicted at once.
	batch     *nn.Batch
	waiting   []task.Pending
	index     map[string]int // index maps a class name to its row in the confusion matrix. It is nil if there is no matrix.
	size      *Picture       // size is the size of the input images, or nil if the records are not images.
	found     Examination
}

func (x *examiner) prepare() {
	m := x.m
	x.batchSize = max(min(m.parts.Job.GlobalBatch, maxRows), 1)
	x.batch = x.s.NewBatch(x.batchSize)
	if size, err := m.Picture(); err == nil {
		x.size = &size
	}
	if f := m.parts.Job.Data.Format; f == "csv" || f == "series" {
		for _, c := range m.parts.Data.Fit.Columns {
			x.s.Keep = append(x.s.Keep, c.Name)
		}
	}
	if names := m.Classes(); m.Classifies() && len(names) <= maxMatrix {
		x.index, x.found.Classes = map[string]int{}, names
		for i, name := range names {
			x.index[name] = i
			x.found.Confusion = append(x.found.Confusion, make([]int64, len(names)))
		}
	}
}

// add adds every stride-th record to the current batch, and examines the batch once it is full. It returns errEnough
// after the deadline.
func (x *examiner) add(ctx context.Context, r *dataset.Record) error {
	x.seen++
	if x.seen > maxCases && time.Now().After(x.until) {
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

// flush predicts the records in the current batch, and adds the results to the examination.
func (x *examiner) flush(ctx context.Context) error {
	if err := x.m.fill(ctx, &task.Batch{Data: x.batch, Rows: len(x.waiting), Limit: x.batchSize, Answers: x.waiting}); err != nil {
		return err
	}
	for i := range x.waiting {
		x.judge(&x.waiting[i])
	}
	x.waiting = x.waiting[:0]
	return nil
}

// judge adds one prediction to the confusion matrix or the plotted points, and keeps it if it is among the worst.
func (x *examiner) judge(a *task.Pending) {
	if a.TargetClass == "" && (a.TargetValues == nil || x.m.heads[0].loss == "raw" && len(a.TargetValues) != len(a.Values)) {
		return // The target is masked, or cannot be compared with the output.
	}
	x.found.Records++
	c := Case{Record: a.Record, Line: a.Line, File: a.File}
	if a.TargetClass != "" {
		c.Target, c.Predicted = a.TargetClass, a.Class
		p := 0.0
		if i := slices.IndexFunc(a.Classes, func(c Class) bool { return c.Name == a.TargetClass }); i >= 0 && a.Classes[i].Probability > 0 {
			// The probability cannot be NaN here, because the condition above requires it to be greater than 0.
			p = a.Classes[i].Probability
		}
		c.Probability, c.badness = &p, 1-p
		if x.index != nil {
			x.found.Confusion[x.index[a.TargetClass]][x.index[a.Class]]++
		}
	} else {
		c.badness = x.distance(a)
		c.Target, c.Predicted = numbers(a.TargetValues), numbers(a.Values)
		if labels := x.m.heads[0].Labels; labels != nil {
			c.Target, c.Predicted = likelyLabels(labels, a.TargetValues), likelyLabels(labels, a.Values)
		} else if len(a.Values) == 1 && len(x.found.Points) < maxPoints && c.badness <= math.MaxFloat64 {
			x.found.Points = append(x.found.Points, [2]float64{a.TargetValues[0], a.Values[0]})
		}
	}
	worst := x.found.Worst
	at, _ := slices.BinarySearchFunc(worst, c, func(a, b Case) int { return cmp.Compare(b.badness, a.badness) })
	if at == maxCases {
		return
	}
	x.show(&c, a)
	worst = slices.Insert(worst, at, c)
	x.found.Worst = worst[:min(len(worst), maxCases)]
}

// distance returns the squared distance between a numeric prediction and its target, in units of the training data's
// standard deviations. It returns +Inf if the prediction is not finite.
func (x *examiner) distance(a *task.Pending) float64 {
	sum := 0.0
	fit := x.m.parts.Data.Fit.Target[x.m.heads[0].target:]
	for i, t := range a.TargetValues {
		if math.IsNaN(t) { // Skip a missing target.
			continue
		}
		d := a.Values[i] - t
		if i < len(fit) && fit[0].Type != "list" && fit[i].Scale != 0 {
			d /= fit[i].Scale
		}
		sum += float64(d * d)
	}
	if sum-sum != 0 {
		return math.Inf(1)
	}
	return sum
}

// likelyLabels lists the labels with a probability above one half.
func likelyLabels(labels []string, probabilities []float64) string {
	var likely []string
	for i, p := range probabilities[:min(len(probabilities), len(labels))] {
		if p > 0.5 {
			likely = append(likely, labels[i])
		}
	}
	return strings.Join(likely, ", ")
}

// numbers formats up to eight numbers for display.
func numbers(v []float64) string {
	var b bytes.Buffer
	for i, n := range v[:min(len(v), 8)] {
		if i > 0 {
			b.WriteString(", ")
		}
		fmt.Fprintf(&b, "%.6g", n)
	}
	if len(v) > 8 {
		b.WriteString(", …")
	}
	return b.String()
}

// maxField is the maximum length, in bytes, of a field value that is shown.
const maxField = 2000

// show copies a record's column values or its image into the Case that describes its prediction, so that they can be
// displayed.
func (x *examiner) show(c *Case, a *task.Pending) {
	for i, value := range a.Kept {
		if len(value) > maxField {
			value = string(bytes.ToValidUTF8([]byte(value[:maxField]), nil)) + "…"
		}
		c.Fields = append(c.Fields, Field{x.s.Keep[i], value})
	}
	if x.size != nil {
		n := x.size.Channels * x.size.Height * x.size.Width
		c.Picture = encoded(x.size.draw(x.batch.Inputs[0].F32[a.Row*n:][:n], x.m.channels()))
	}
}
