package answer

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/number"
	"github.com/lockstep-ml/lockstep/internal/format/parquetfile"
)

// Output describes one output of a model.
type Output struct {
	// Name is the name of the layer that produces the output. It is empty if the job file has no "outputs" section.
	Name string
	// Columns holds the names of the table columns that the output predicts, if the model file records them. If a list
	// of labels was trained as a regression, it holds the names of the labels.
	Columns []string
	// Classes holds the class names if the output predicts one class per record. Otherwise the output predicts Size
	// numbers.
	Classes []string
	Size    int
	// Labels holds the label names if the predicted numbers are the probabilities of a multi-label target.
	Labels []string
	// Quantiles holds the quantile levels that are predicted for each target value, or nil. Size includes all
	// quantiles.
	Quantiles []float64
	// Means is true if the output also predicts the mean of each target value. Size does not include the means.
	Means bool
	// Tags holds the class names if the output predicts a class for each word. Size is then 0.
	Tags []string
	// Recommends is true if the output ranks items for a user. Size is then 0.
	Recommends bool
	// Positions is the shape of the target if the output predicts a class for each position or pixel, and otherwise
	// nil. Size is then the number of positions.
	Positions []int
}

// Outputs returns the layout for ordinary classification and regression outputs, without the common fields that
// [Request.Frame] adds. In JSON, named outputs are nested under the key "outputs". In the other formats, their fields
// are prefixed with the output's name.
func (q Request) Outputs(outputs []Output) Layout {
	l, byName := Layout{Text: q.words}, map[string][]Field{}
	for _, o := range outputs {
		var fields []Field
		if o.Classes != nil {
			fields, l.MaxTop = q.classFields(o), math.MaxInt
		} else {
			fields = q.numberFields(o)
		}
		if o.Name == "" {
			l.Fields = fields
			return l
		}
		byName[o.Name] = Only(JSON, fields)
		l.Fields = append(l.Fields, OfOutput(o.Name, Only(Table, fields))...)
		for _, f := range Only(Tensor, fields) {
			f.Name = o.Name + "_" + f.Name
			l.Fields = append(l.Fields, f)
		}
	}
	l.Fields = append(l.Fields, Field{Name: "outputs", In: JSON, Value: func(r Row) any {
		objects := map[string]Object{}
		for name, fields := range byName {
			objects[name] = Object{fields, r}
		}
		return objects
	}})
	return l
}

// of turns a function that reads this model output's prediction into a function that reads a whole output row, as
// Field.Value requires.
func (o *Output) of(value func(OutputPrediction) any) func(Row) any {
	return func(r Row) any {
		p, _ := r.Output(o.Name)
		return value(p)
	}
}

// classFields returns the fields of a classification output, starting with the most likely class. In a table, the next
// most likely classes follow. If the user asks for all classes, the table has one probability column per class instead,
// in class order.
func (q Request) classFields(o Output) []Field {
	kind := parquetfile.TypeOf(o.Classes)
	fields := []Field{
		{Name: "class", Type: kind, Value: o.of(func(p OutputPrediction) any { return p.Class })},
		{Name: "probability", Type: parquetfile.Float, Value: o.of(func(p OutputPrediction) any { return p.Probability })},
		{Name: "classes", In: JSON, Value: o.of(q.topClasses)},
		{Name: "probabilities", In: Tensor, Type: parquetfile.Float, Width: len(o.Classes), Value: o.of(o.probabilities)},
	}
	if q.Top >= len(o.Classes) {
		fields[3].In, fields[3].Columns = Tensor|Table, prefixed("probability_", o.Classes)
	} else if q.Top > 1 {
		next := Field{In: Table, Types: []parquetfile.Type{kind, parquetfile.Float}, Value: o.of(q.nextClasses)}
		for i := 2; i <= q.Top; i++ {
			next.Columns = append(next.Columns, fmt.Sprint("class_", i), fmt.Sprint("probability_", i))
		}
		fields = append(fields, next)
	}
	target := Field{Name: "target", In: JSON, Type: kind, Value: o.of(func(p OutputPrediction) any { return p.TargetClass })}
	if q.Targets {
		target.In |= Table
	}
	return append(fields, target)
}

func (q Request) topClasses(p OutputPrediction) any {
	if q.Top == 0 {
		return nil
	}
	return classViews(p.Top(q.Top))
}

// nextClasses returns the second to q.Top-th most likely classes, each followed by its probability.
func (q Request) nextClasses(p OutputPrediction) any {
	var cells []any
	for _, c := range p.Top(q.Top)[1:] {
		cells = append(cells, c.Name, c.Probability)
	}
	return cells
}

// probabilities returns a prediction's probabilities in the order of o.Classes. It matches classes by name, because the
// folds of a cross-validation may each have different classes.
func (o *Output) probabilities(p OutputPrediction) any {
	all := make([]float64, len(o.Classes))
	for i, name := range o.Classes {
		at := i
		if i >= len(p.Classes) || p.Classes[i].Name != name {
			at = slices.IndexFunc(p.Classes, func(c Class) bool { return c.Name == name })
		}
		if at >= 0 {
			all[i] = p.Classes[at].Probability
		}
	}
	return all
}

// classViews converts classes and their probabilities to their JSON representation.
func classViews(classes []Class) any {
	type view struct {
		Class       string      `json:"class"`
		Probability number.JSON `json:"probability"`
	}
	all := make([]view, len(classes))
	for i, c := range classes {
		all[i] = view{c.Name, number.JSON(c.Probability)}
	}
	return all
}

func (q Request) numberFields(o Output) (fields []Field) {
	if o.Labels != nil {
		// The column's type changes to text if the labels are not numbers.
		fields = []Field{{Name: "labels", In: Table, Type: parquetfile.Float, Value: o.of(joinedLabels)}}
	}
	values, targets := o.valueColumns()
	fields = append(fields,
		Field{Name: "values", Type: parquetfile.Float, Columns: values, Width: o.Size, Value: o.of(func(p OutputPrediction) any { return p.Values })},
		Field{Name: "labels", In: JSON, Value: o.of(func(p OutputPrediction) any { return If(p.Labels != nil, classViews(p.Labels)) })},
		Field{Name: "quantiles", In: JSON, Value: o.of(func(p OutputPrediction) any { return p.Quantiles })})
	if q.Targets {
		fields = append(fields, Field{In: Table, Type: parquetfile.Float, Columns: targets,
			Value: o.of(func(p OutputPrediction) any { return If(len(p.TargetValues) == len(targets), p.TargetValues) })})
	}
	if o.Means {
		n := o.Size / len(o.Quantiles)
		fields = append(fields, Field{Name: "means", Type: parquetfile.Float, Columns: o.columns("mean", n), Width: n,
			Value: o.of(func(p OutputPrediction) any { return p.Means })})
	}
	return append(fields, Field{Name: "target", In: JSON, Value: o.of(func(p OutputPrediction) any { return p.TargetValues })})
}

func joinedLabels(p OutputPrediction) any {
	var names []string
	for _, c := range p.Labels {
		names = append(names, c.Name)
	}
	return strings.Join(names, "|")
}

// valueColumns returns the table column names for a regression output's predicted values and for its targets.
func (o *Output) valueColumns() (values, targets []string) {
	quantiles := func(columns ...string) (names []string) {
		for _, column := range columns {
			for _, level := range o.Quantiles {
				names = append(names, strings.TrimSuffix(fmt.Sprintf("quantile_%v_%s", level, column), "_"))
			}
		}
		return names
	}
	switch {
	case o.Labels != nil:
		return prefixed("probability_", o.Labels), prefixed("target_", o.Labels)
	case o.Quantiles != nil && o.Size == len(o.Quantiles):
		return quantiles(""), []string{"target"}
	case o.Quantiles != nil && o.Size == len(o.Quantiles)*len(o.Columns):
		return quantiles(o.Columns...), prefixed("target_", o.Columns)
	case o.Size > 1 && o.Size == len(o.Columns):
		return o.columns("value", o.Size), prefixed("target_", o.Columns)
	}
	return o.columns("value", o.Size), []string{"target"}
}

// columns returns the table column names for n predicted values. If the output has exactly n target columns, each name
// ends with the name of its target column. Otherwise each name ends with a number.
func (o *Output) columns(name string, n int) (names []string) {
	switch n {
	case 1:
		return []string{name}
	case len(o.Columns):
		return prefixed(name+"_", o.Columns)
	}
	for i := range n {
		names = append(names, name+"_"+strconv.Itoa(i+1))
	}
	return names
}

// words formats the predictions of all outputs as the words of one line of text.
func (q Request) words(r Row) (words []string) {
	if r.Outputs == nil {
		only, _ := r.Output("")
		return only.words(q.Top)
	}
	for _, o := range r.Outputs {
		words = append(append(words, o.Name+":"), o.words(q.Top)...)
	}
	return words
}

func (p OutputPrediction) words(top int) (words []string) {
	classes := p.Labels
	if p.Classes != nil && top > 0 {
		classes = p.Top(top)
	} else if p.Classes != nil {
		classes = []Class{{p.Class, p.Probability}}
	}
	for _, c := range classes {
		words = append(words, c.Name, fmt.Sprintf("(%.1f %%)", 100*c.Probability))
	}
	switch {
	case p.Labels != nil && words == nil:
		return []string{"no label"}
	case p.TargetClass != "" && p.TargetClass != p.Class:
		return append(words, "is "+p.TargetClass)
	case classes != nil:
		return words
	}
	for i, v := range p.Values {
		words = append(words, number.Text(v))
		if p.Quantiles != nil {
			words[i] = fmt.Sprintf("q%v %s", p.Quantiles[i%len(p.Quantiles)], words[i])
		}
	}
	for _, v := range p.Means {
		words = append(words, "mean "+number.Text(v))
	}
	if len(p.TargetValues) == 1 {
		words = append(words, "is "+number.Text(p.TargetValues[0]))
	}
	return words
}
