package dataset

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/number"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/series"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/stats"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Baseline is the score of a trivial prediction that needs no model. A model that does not beat it has learned nothing.
//
// For classes, the prediction is the most frequent class in the training data, and for numbers it is their mean. For a
// time series, it is the last value or the value from one season earlier, whichever scores better. Rows count by their
// weights, as they do in the model's metrics.
type Baseline struct {
	// Metric is accuracy for classes, micro_f1 for multi-label targets, ndcg_at_10 for recommendations, or rmse for
	// numbers. The rmse is in the units of the data.
	Metric string  `json:"metric"`
	Value  float64 `json:"value"`
	// Answer is the trivial prediction. It is a constant, or a description such as LastValue. Data is the name of the
	// split on which Value was measured.
	Answer string `json:"answer"`
	Data   string `json:"data"`
	// Target is the name of the target column. It is set only for the entries of Summary.Baselines.
	Target string `json:"target,omitempty"`
}

// LastValue is the Baseline.Answer for a time series whose baseline repeats the last known value.
const LastValue = "the last value"

// String describes, in one line, the score that a model has to beat.
func (b *Baseline) String() string {
	answer := b.Answer
	if b.Metric != "rmse" && answer != LastValue && answer != PopularItems {
		answer = fmt.Sprintf("%q", answer)
	}
	if b.Target != "" {
		answer += " for " + b.Target
	}
	return fmt.Sprintf("to beat: always predicting %s has %s %s on the %s data", answer, b.Metric, sixDigits(b.Value), b.Data)
}

// sixDigits formats a number with six significant digits, but writes millions in full, as the model's results are.
func sixDigits(v float64) string {
	if math.Abs(v) >= 1e5 {
		return number.Text(v)
	}
	return fmt.Sprintf("%.6g", v)
}

// baselineOf computes the Baseline of a dataset. It is measured on the last split that exists, in the order training,
// validation, test. The result is nil if the target is neither a class nor a number.
func baselineOf(s *Summary) *Baseline {
	b := &Baseline{}
	var last *Part
	for b.Data, last = range s.Parts() {
	}
	if naive := core.NotesOf(last).Naive; s.Format == series.Format().Name {
		b.Metric, b.Answer, b.Value = "rmse", LastValue, naive["rmse"]
		if accuracy, classes := naive["accuracy"]; classes {
			b.Metric, b.Value = "accuracy", accuracy
		}
		if rmse, ok := naive[shard.SeasonalPrefix+"rmse"]; ok && rmse < b.Value {
			b.Answer, b.Value = fmt.Sprintf("the value %d rows earlier", s.Forecast.Season), rmse
		}
		return b
	}
	if ndcg, ok := core.NotesOf(last).Naive["ndcg_at_10"]; ok {
		b.Metric, b.Answer, b.Value = "ndcg_at_10", PopularItems, ndcg
		return b
	}
	if len(s.Train.Classes) > 0 {
		return b.ofConstant(TotalsOf(s.Train, ""), TotalsOf(last, ""), core.ColCategory)
	}
	if all := columnBaselines(s); len(all) == 1 {
		all[0].Target = ""
		return all[0]
	}
	return nil
}

// TotalsOf returns the weighted totals of a split's target column, or of its first target if the name is empty. They are
// empty for a target whose values are not summarized, such as a class for each token.
func TotalsOf(p *Part, target string) (t stats.Totals) {
	column := targetOf(p)
	if column != nil {
		target = cmp.Or(target, column.Name)
	}
	if totals, isTable := core.NotesOf(p).Targets[target]; isTable {
		return totals
	}

	// Only tables have weights, so every other record counts once.
	for _, c := range p.Classes {
		t.Weight, t.Classes, t.Names = float64(p.Records), append(t.Classes, float64(c.Count)), append(t.Names, c.Name)
	}
	if column != nil && column.Mean != nil {
		t.Weight, t.Mean = float64(p.Records), *column.Mean
		t.M2 = t.Weight * *column.Deviation * *column.Deviation
	}
	return t
}

// ofConstant completes the baseline with the best constant prediction for the training rows, and with its score on the
// test rows. kind is the type of the target column. The result is nil if either split lacks the target.
func (b *Baseline) ofConstant(train, test stats.Totals, kind string) *Baseline {
	switch {
	case train.Weight == 0 || test.Weight == 0:
		return nil
	case kind == core.ColList:
		b.Metric = "micro_f1"
		b.Answer, b.Value = labelBaseline(train, test)
	case kind == core.ColNumber:
		b.Metric, b.Answer = "rmse", sixDigits(train.Mean)
		// The mean squared error of a constant prediction is the variance plus the squared bias.
		b.Value = math.Hypot(math.Sqrt(test.M2/test.Weight), test.Mean-train.Mean)
	default:
		most := slices.Index(train.Classes, slices.Max(train.Classes))
		b.Metric, b.Answer, b.Value = "accuracy", train.Names[most], test.Classes[most]/test.Weight
	}
	return b
}

// columnBaselines returns a Baseline for each target column. It is measured on the last split, using the rows that have
// a value for that target.
func columnBaselines(s *Summary) (all []*Baseline) {
	var data string
	var last *Part
	for data, last = range s.Parts() {
	}
	for _, c := range s.Train.Columns {
		if c.Role != "target" {
			continue
		}
		b := &Baseline{Data: data, Target: c.Name}
		if b.ofConstant(TotalsOf(s.Train, c.Name), TotalsOf(last, c.Name), c.Type) != nil {
			all = append(all, b)
		}
	}
	return all
}

// labelColumnsBaseline returns the Baseline of a multi-label target that has a column of 0 and 1 for each label. It
// returns nil for other targets.
func labelColumnsBaseline(s *Summary, spec Spec) *Baseline {
	table, ok := spec.Options.(*CSV)
	if !ok || len(table.Targets) < 2 || len(table.Outputs) > 0 || table.NormaliseTarget != "none" {
		return nil
	}
	labels := func(p *Part) stats.Totals {
		all := stats.Totals{Names: table.Targets}
		for _, name := range table.Targets {
			i := slices.IndexFunc(p.Columns, func(c PartColumn) bool { return c.Name == name })
			if i < 0 || !isIndicator(p.Columns[i]) {
				return stats.Totals{}
			}
			t := TotalsOf(p, name)
			// Rounding to float32 removes the error of the running mean, so that equally frequent labels tie.
			all.Weight, all.Classes = t.Weight, append(all.Classes, float64(float32(t.Mean*t.Weight)))
		}
		return all
	}

	b := &Baseline{}
	var last *Part
	for b.Data, last = range s.Parts() {
	}
	return b.ofConstant(labels(s.Train), labels(last), core.ColList)
}

// isIndicator reports whether a column holds only 0 and 1. Among the numbers from 0 to 1, only those have the largest
// variance that their mean allows.
func isIndicator(c PartColumn) bool {
	if c.Mean == nil || *c.Low < 0 || *c.High > 1 {
		return false
	}
	mean, deviation := *c.Mean, *c.Deviation
	return float64(mean*(1-mean))-float64(deviation*deviation) < 1e-9
}

// labelBaseline finds the constant set of labels with the best micro F1 on the training records. It returns that set
// and its micro F1 on the test records. train and test must list the labels in the same order.
func labelBaseline(train, test stats.Totals) (answer string, f1 float64) {
	order := make([]int, len(train.Classes))
	for i := range order {
		order[i] = i
	}
	slices.SortStableFunc(order, func(a, b int) int { return cmp.Compare(train.Classes[b], train.Classes[a]) })
	// scores returns the micro F1 of each candidate baseline. Element n is the score of always predicting the n+1 most
	// frequent training labels.
	scores := func(t stats.Totals) (byLabels []float64) {
		var all, hits float64
		for _, weight := range t.Classes {
			all += weight
		}
		for n, i := range order {
			hits += t.Classes[i]
			byLabels = append(byLabels, 2*hits/(float64(float64(n+1)*t.Weight)+all))
		}
		return byLabels
	}
	onTrain := scores(train)
	best := slices.Index(onTrain, slices.Max(onTrain))
	var names []string
	for _, i := range order[:best+1] {
		names = append(names, train.Names[i])
	}
	return strings.Join(names, "|"), scores(test)[best]
}

// targetOf returns the first target column of a split, or nil if there is none.
func targetOf(p *Part) *PartColumn {
	i := slices.IndexFunc(p.Columns, func(c PartColumn) bool { return c.Role == "target" })
	if i < 0 {
		return nil
	}
	return &p.Columns[i]
}
