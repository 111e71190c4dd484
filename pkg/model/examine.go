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

	"github.com/lockstep-ml/lockstep/internal/task"
	"github.com/lockstep-ml/lockstep/pkg/dataset"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

const (
	// maxExamined is the number of records that Examine looks at, spread evenly over the data.
	maxExamined = 10_000
	// maxCases is the number of worst predictions that it returns.
	maxCases = 24
	// maxPoints is the number of pairs of target and prediction that it returns.
	maxPoints = 1000
	// maxMatrix is the number of classes up to which it returns a confusion matrix.
	maxMatrix = 100
)

// Examination shows how a trained model behaves, for a person who has to judge it: which classes
// it confuses, its worst predictions with their records, and samples of what it generates.
type Examination struct {
	// Data names the records: test, validation or training.
	Data string `json:"data,omitempty"`
	// Output names the output that is examined, the first, if the job lists outputs.
	Output string `json:"output,omitempty"`
	// Records is the number of records that were examined, Of the number in the data.
	Records int64 `json:"records"`
	Of      int64 `json:"of"`
	// Classes and Confusion are absent unless the model predicts one of at most 100 classes.
	// Confusion[i][j] is the number of records of class i that were taken for class j.
	Classes   []string  `json:"classes,omitempty"`
	Confusion [][]int64 `json:"confusion,omitempty"`
	// Points holds targets and predictions of a model of one number, of up to 1000 records.
	Points [][2]float64 `json:"points,omitempty"`
	// Worst holds the worst predictions, the worst first.
	Worst []Case `json:"worst,omitempty"`
	// Texts and Pictures are samples of what the model generates. Pictures are PNG files.
	Texts    []string `json:"texts,omitempty"`
	Pictures [][]byte `json:"pictures,omitempty"`
	// Remade holds images of the data with what an autoencoder makes of them.
	Remade []Remade `json:"remade,omitempty"`
	// Answers holds the scores of a job with score_answers.
	Answers *Answers `json:"answers,omitempty"`
}

// Remade holds what an autoencoder read and what it made of that, as PNG files.
type Remade struct {
	Seen []byte `json:"seen"`
	Made []byte `json:"made"`
}

// Case is a record with its prediction.
type Case struct {
	Record int64  `json:"record"`         // its number in the data, from 0
	Line   int    `json:"line,omitempty"` // in a table, from 1
	File   string `json:"file,omitempty"` // of an image that has one of its own
	// Target is the class or number that the data give, Predicted what the model says.
	Target    string `json:"target"`
	Predicted string `json:"predicted"`
	// Probability is what the model gives the target, if that is a class.
	Probability *float64 `json:"probability,omitempty"`
	// Fields holds the columns of a table that the model reads.
	Fields []Field `json:"fields,omitempty"`
	// Picture is the record as a PNG file.
	Picture []byte `json:"picture,omitempty"`

	badness float64
}

// Field is a column of a record.
type Field struct {
	Name  string `json:"name"`
	Value string `json:"value"`
}

// Examine applies the model to labelled records, of which there are the given number, and lets
// it generate samples if it can. It stops when the time is over, with what it has found by then.
func (m *Model) Examine(ctx context.Context, s *dataset.Stream, records int64, until time.Time) (*Examination, error) {
	x := &examiner{m: m, s: s, until: until, stride: max(1, (records+maxExamined-1)/maxExamined)}
	x.found.Of, x.found.Output = records, m.heads[0].Name
	if text, err := x.generate(ctx); text || err != nil || m.parts.Plan.Drawn() || m.Embeds() || m.heads[0].Size == 0 || m.heads[0].Positions != nil { // as for tags and items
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

// examiner collects an Examination.
type examiner struct {
	m       *Model
	s       *dataset.Stream
	until   time.Time
	stride  int64 // only every stride-th record is examined
	seen    int64
	most    int // records that are examined at once
	batch   *nn.Batch
	waiting []task.Pending
	index   map[string]int // class -> its number, if there is a matrix
	size    *Picture       // of the records; nil if they are not images
	found   Examination
}

func (x *examiner) prepare() {
	m := x.m
	x.most = max(min(m.parts.Job.GlobalBatch, maxRows), 1)
	x.batch = x.s.NewBatch(x.most)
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

// add takes in the next record of the data.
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
	if len(x.waiting) < x.most {
		return nil
	}
	return x.flush(ctx)
}

// flush examines the predictions for the records that wait.
func (x *examiner) flush(ctx context.Context) error {
	if err := x.m.fill(ctx, &task.Batch{Data: x.batch, Rows: len(x.waiting), Limit: x.most, Answers: x.waiting}); err != nil {
		return err
	}
	for i := range x.waiting {
		x.judge(&x.waiting[i])
	}
	x.waiting = x.waiting[:0]
	return nil
}

// judge takes in one prediction.
func (x *examiner) judge(a *task.Pending) {
	if a.TargetClass == "" && (a.TargetValues == nil || x.m.heads[0].loss == "raw" && len(a.TargetValues) != len(a.Values)) {
		return // masked, or not comparable with the output
	}
	x.found.Records++
	c := Case{Record: a.Record, Line: a.Line, File: a.File}
	if a.TargetClass != "" {
		c.Target, c.Predicted = a.TargetClass, a.Class
		p := 0.0
		if i := slices.IndexFunc(a.Classes, func(c Class) bool { return c.Name == a.TargetClass }); i >= 0 && a.Classes[i].Probability > 0 {
			p = a.Classes[i].Probability // not NaN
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

// distance returns how far a prediction of numbers is from its target, in deviations of the
// training data. A prediction that is not finite is infinitely far.
func (x *examiner) distance(a *task.Pending) float64 {
	sum := 0.0
	fit := x.m.parts.Data.Fit.Target[x.m.heads[0].target:]
	for i, t := range a.TargetValues {
		if math.IsNaN(t) { // missing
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

// numbers formats a few numbers for a person.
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

// maxField bounds the bytes of a field that is shown.
const maxField = 2000

// show adds the record itself to a case.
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
