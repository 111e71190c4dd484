package lockstep_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/pkg/lockstep"
	"github.com/lockstep-ml/lockstep/pkg/model"
)

// labelTables writes the same rows with a column of lists, and with a column for each label. No label is ever more
// likely than one half. The columns of the second table are spelled in several ways, and no row has the label d.
func labelTables(t *testing.T) (lists, columns string) {
	t.Helper()
	random := rand.New(rand.NewPCG(1, 1))
	asLists, asColumns := "x,y,z,tags\n", "x,y,z,a,b,c,d\n"
	for range 600 {
		var inputs string
		var tags []string
		var has [3]int
		for i, label := range []string{"a", "b", "c"} {
			x := random.Float64()
			inputs += fmt.Sprintf("%.3f,", x)
			if x > 0.7 && random.Float64() < 0.4 {
				has[i], tags = 1, append(tags, "'"+label+"'")
			}
		}
		asLists += fmt.Sprintf("%s\"[%s]\"\n", inputs, strings.Join(tags, ", "))
		asColumns += fmt.Sprintf("%s%d,%d.0,%s,0\n", inputs, has[0], has[1], []string{"False", "True"}[has[2]])
	}
	dir := t.TempDir()
	lists, columns = filepath.Join(dir, "lists.csv"), filepath.Join(dir, "columns.csv")
	write(t, lists, asLists)
	write(t, columns, asColumns)
	return lists, columns
}

// checkLabelReport compares a model's evaluation with the labels that it predicts, and returns the micro F1.
func checkLabelReport(t *testing.T, m *model.Model, file string) float64 {
	t.Helper()
	e, err := m.EvaluateFiles(t.Context(), model.Files{Path: file})
	if err != nil {
		t.Fatal(err)
	}
	predictions := predictFile(t, m, file)
	for i, score := range e.Labels.Labels {
		predicted := 0.0
		for _, p := range predictions {
			has := slices.ContainsFunc(p.Labels, func(c model.Class) bool { return c.Name == score.Name })
			if has != (p.Values[i] > score.Threshold) {
				t.Fatalf("%+v: the probabilities %v give the labels %v", score.Label, p.Values, p.Labels)
			}
			if has {
				predicted++
			}
		}
		if math.Abs(score.Precision*predicted-score.Recall*score.Support) > 1e-9 {
			t.Errorf("%+v does not fit %v predictions", score, predicted)
		}
	}
	if e.Metrics["micro_f1"] != e.Labels.Micro.F1 {
		t.Errorf("the metric is %v, but the report has %v", e.Metrics["micro_f1"], e.Labels.Micro.F1)
	}
	return e.Labels.Micro.F1
}

func TestLabelsGetThresholds(t *testing.T) {
	t.Parallel()
	lists, columns := labelTables(t)
	for target, table := range map[string]string{"tags": lists, "a,b,c,d": columns} {
		j := lockstep.Job{File: table, Target: target, Set: []string{"epochs=6", "lanes=4"}}
		r, file := train(t, j, lockstep.Options{Workers: 1})
		if r.Metrics["micro_f1"] < 0.4 {
			t.Errorf("%s: training reports %v", target, r.Metrics)
		}

		m := open(t, file, model.Options{})
		if got := m.Outputs()[0].Labels; !slices.Equal(got[:min(len(got), 3)], []string{"a", "b", "c"}) {
			t.Fatalf("%s: the labels are %v", target, got)
		}
		chosen, atHalf := checkLabelReport(t, m, table), checkLabelReport(t, open(t, file, model.Options{Threshold: "0.5"}), table)
		if chosen < atHalf+0.1 {
			t.Errorf("%s: the F1 is %v with %v, and %v at 0.5", target, chosen, m.Labels(), atHalf)
		}

		overridden := open(t, file, model.Options{Threshold: "b=0.01"})
		checkLabelReport(t, overridden, table)
		if got := overridden.Labels(); got[0] != m.Labels()[0] || got[1].Threshold != 0.01 {
			t.Errorf("%s: b=0.01 turns %v into %v", target, m.Labels(), got)
		}

		var thresholds []float64
		for _, label := range m.Labels() {
			thresholds = append(thresholds, label.Threshold)
		}
		var graph bytes.Buffer
		listed, _ := json.Marshal(thresholds)
		if err := m.WriteRawONNX(&graph); err != nil || !bytes.Contains(graph.Bytes(), listed) {
			t.Errorf("%s: the graph lacks the thresholds %s, or has the error %v", target, listed, err)
		}

		j.Set = append(j.Set, "workers.min=3")
		if again, _ := train(t, j, lockstep.Options{Workers: 3}); again.SHA256 != r.SHA256 || again.Metrics["micro_f1"] != r.Metrics["micro_f1"] {
			t.Errorf("%s: %+v on three workers, but %+v on one", target, again, r)
		}
	}
}

func TestContinuedLabelsKeepTheirOrder(t *testing.T) {
	t.Parallel()
	_, columns := labelTables(t)
	_, first := train(t, lockstep.Job{File: columns, Target: "a,b,c", Set: []string{"epochs=1"}}, lockstep.Options{Workers: 1})
	for _, start := range []string{"model=", "start.weights="} {
		var hashes []string
		for _, target := range []string{"a,b,c", "c,a,b"} {
			r, _ := train(t, lockstep.Job{File: columns, Target: target, Set: []string{"epochs=1", start + first}}, lockstep.Options{Workers: 1})
			hashes = append(hashes, r.SHA256)
		}
		if hashes[0] != hashes[1] {
			t.Errorf("with %s, the model depends on the order in which the labels are named", start)
		}
	}
}

func TestLabelsWithoutTunedThresholdsKeepOneHalf(t *testing.T) {
	t.Parallel()
	lists, columns := labelTables(t)
	old := []string{"epochs=1", "tune_thresholds=false"}
	_, file := train(t, lockstep.Job{File: lists, Target: "tags", Set: old}, lockstep.Options{Workers: 1})
	if got := open(t, file, model.Options{}).Labels(); got[0].Threshold != 0.5 {
		t.Errorf("the labels are %v", got)
	}
	if _, err := model.Open(file, model.Options{Threshold: model.AutoThreshold}); err == nil {
		t.Error("a model without thresholds accepts auto")
	}

	_, file = train(t, lockstep.Job{File: columns, Target: "a,b,c", Set: append(old, "data.columns={a: category, b: category, c: category}")}, lockstep.Options{Workers: 1})
	if got := open(t, file, model.Options{}).Outputs(); len(got) != 3 {
		t.Errorf("three columns give the outputs %v", got)
	}
}

func TestThresholdsWithoutValidationUseTrainingRecords(t *testing.T) {
	t.Parallel()
	lists, _ := labelTables(t)
	const text = `name: tags
data: {format: csv, train: lists.csv, target: tags, columns: {tags: list}}
model: [dense, sigmoid]
loss: binary_cross_entropy
optimizer: {adam: {lr: 0.1}}
epochs: 4
global_batch: 48
lanes: 3
metrics: [micro_f1]
`
	_, file := train(t, lockstep.Job{Text: text, DataRoot: filepath.Dir(lists)}, lockstep.Options{Workers: 1})
	m := open(t, file, model.Options{})
	if f1 := checkLabelReport(t, m, lists); f1 < 0.45 || m.HeldOut().Labels.Split != "train" {
		t.Errorf("the F1 is %v with %+v", f1, m.HeldOut().Labels)
	}
}

func TestEvaluationAtTheThresholdOfTwoClasses(t *testing.T) {
	t.Parallel()
	dir := loans(t)
	table := filepath.Join(dir, "t.csv")
	_, file := train(t, lockstep.Job{Text: loansJob, DataRoot: dir}, lockstep.Options{Workers: 1})
	for _, threshold := range []string{"", model.AutoThreshold, "good=0.9", "bad=0", "good=0"} {
		m := open(t, file, model.Options{Threshold: threshold})
		e, err := m.EvaluateFiles(t.Context(), model.Files{Path: table})
		if err != nil {
			t.Fatal(err)
		}
		predicted, w := 0.0, e.Confusion.Weights
		for _, p := range predictFile(t, m, table) {
			if p.Class == m.Classes()[0] {
				predicted++
			}
		}
		if w[0]+w[2] != predicted {
			t.Errorf("threshold %q: the confusion matrix is %v, but %v rows get the first class", threshold, w, predicted)
		}
		if want := (w[0] + w[3]) / float64(e.Records); e.Metrics["accuracy"] != want {
			t.Errorf("threshold %q: the accuracy is %v, want %v", threshold, e.Metrics["accuracy"], want)
		}
	}
}
