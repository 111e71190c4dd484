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
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Baseline is the score of a trivial prediction that needs no model. A model that does not beat it has learned nothing.
//
// For classes, the prediction is the most frequent class in the training data, and for numbers it is their mean. For a
// time series, it is the last value or the value from one season earlier, whichever scores better.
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
		most := 0
		for i, c := range s.Train.Classes {
			if c.Count > s.Train.Classes[most].Count {
				most = i
			}
		}
		b.Metric, b.Answer = "accuracy", s.Train.Classes[most].Name
		b.Value = float64(last.Classes[most].Count) / float64(last.Records)
		return b
	}
	if all := columnBaselines(s); len(all) == 1 {
		all[0].Target = ""
		return all[0]
	}
	return nil
}

// columnBaselines returns a Baseline for each target column. It is measured on the last split, using the rows that have
// a value for that target. A column is omitted if its most frequent training class is too rare in that split to be
// listed in the summary.
func columnBaselines(s *Summary) (all []*Baseline) {
	var data string
	var last *Part
	for data, last = range s.Parts() {
	}
	for _, train := range s.Train.Columns {
		i := slices.IndexFunc(last.Columns, func(c PartColumn) bool { return c.Name == train.Name })
		if train.Role != "target" || i < 0 {
			continue
		}
		b, test := &Baseline{Data: data, Target: train.Name}, last.Columns[i]
		if train.Type == core.ColList {
			b.Metric = "micro_f1"
			b.Answer, b.Value = labelBaseline(core.NotesOf(s.Train).Labels[train.Name], core.NotesOf(last).Labels[train.Name], s.Train.Records-train.Missing, last.Records-test.Missing)
			all = append(all, b)
			continue
		}
		if train.Mean != nil && test.Mean != nil {
			b.Metric, b.Answer = "rmse", sixDigits(*train.Mean)
			// The mean squared error of a constant prediction is the variance plus the squared bias.
			b.Value = math.Hypot(*test.Deviation, *test.Mean-*train.Mean)
		}
		for _, class := range test.Words {
			if len(train.Words) > 0 && class.Name == train.Words[0].Name {
				b.Metric, b.Answer, b.Value = "accuracy", class.Name, float64(class.Count)/float64(last.Records-test.Missing)
			}
		}
		if b.Metric != "" {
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
	counts := func(p *Part) (all []Count) {
		for _, name := range table.Targets {
			i := slices.IndexFunc(p.Columns, func(c PartColumn) bool { return c.Name == name })
			if i < 0 || !isIndicator(p.Columns[i]) {
				return nil
			}
			all = append(all, Count{Name: name, Count: int64(math.Round(*p.Columns[i].Mean * float64(p.Records)))})
		}
		return all
	}

	b := &Baseline{Metric: "micro_f1"}
	var last *Part
	for b.Data, last = range s.Parts() {
	}
	train, test := counts(s.Train), counts(last)
	if train == nil || test == nil {
		return nil
	}
	b.Answer, b.Value = labelBaseline(train, test, s.Train.Records, last.Records)
	return b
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
func labelBaseline(train, test []Count, trainRecords, testRecords int64) (answer string, f1 float64) {
	order := make([]int, len(train))
	for i := range order {
		order[i] = i
	}
	slices.SortStableFunc(order, func(a, b int) int { return cmp.Compare(train[b].Count, train[a].Count) })
	// scores returns the micro F1 of each candidate baseline. Element n is the score of always predicting the n+1 most
	// frequent training labels.
	scores := func(counts []Count, records int64) (byLabels []float64) {
		var all, hits int64
		for _, c := range counts {
			all += c.Count
		}
		for n, i := range order {
			hits += counts[i].Count
			byLabels = append(byLabels, 2*float64(hits)/float64(max(int64(n+1)*records+all, 1)))
		}
		return byLabels
	}
	onTrain := scores(train, trainRecords)
	best := slices.Index(onTrain, slices.Max(onTrain))
	var names []string
	for _, i := range order[:best+1] {
		names = append(names, train[i].Name)
	}
	return strings.Join(names, "|"), scores(test, testRecords)[best]
}

// targetOf returns the first target column of a split, or nil if there is none.
func targetOf(p *Part) *PartColumn {
	i := slices.IndexFunc(p.Columns, func(c PartColumn) bool { return c.Role == "target" })
	if i < 0 {
		return nil
	}
	return &p.Columns[i]
}
