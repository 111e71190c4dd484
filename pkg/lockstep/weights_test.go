package lockstep_test

import (
	"fmt"
	"math"
	"path/filepath"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/pkg/lockstep"
	"github.com/lockstep-ml/lockstep/pkg/model"
)

// jobOn writes a table as t.csv and as v.csv, and a job file beside them. It returns the paths of the job and the table.
func jobOn(t *testing.T, rows, text string) (job, table string) {
	dir := t.TempDir()
	job, table = filepath.Join(dir, "job.yaml"), filepath.Join(dir, "t.csv")
	write(t, table, rows)
	write(t, filepath.Join(dir, "v.csv"), rows)
	write(t, job, "name: j\ncheckpoint: {every: 100000}\n"+text)
	return job, table
}

// Ten of 1,000 payments are frauds. 70% of the frauds and 30% of the others come by phone. If both classes have the same
// total weight, the probability of fraud is 0.7 by phone and 0.3 otherwise, as scikit-learn's logistic regression finds.
func TestRareRecordsGetTheirWeightAtAnyBatchSize(t *testing.T) {
	t.Parallel()
	rows := "phone,fraud,w\n" + strings.Repeat("1,yes,99\n", 7) + strings.Repeat("0,yes,99\n", 3) + strings.Repeat("1,no,1\n", 297) + strings.Repeat("0,no,1\n", 693)
	for name, set := range map[string][]string{
		"balanced":       {"loss={cross_entropy: {class_weights: balanced}}"},
		"row weights":    {"data.columns.w=number", "data.weight=w"},
		"both":           {"data.columns.w=number", "data.weight=w", "loss={cross_entropy: {class_weights: balanced}}"},
		"listed outputs": {"loss=null", "outputs=[{from: out, loss: {cross_entropy: {class_weights: {'yes': 99}}}}]"},
	} {
		job, table := jobOn(t, rows, "data: {format: csv, train: t.csv, target: fraud, columns: {fraud: category, w: ignore}}\n"+
			"model: [{dense: {name: out}}]\nloss: cross_entropy\nschedule: cosine\nlanes: 1\n")
		for batch, training := range map[int][]string{20: {"epochs=12", "optimizer={sgd: 0.06}"}, 1000: {"epochs=20", "optimizer={sgd: 1.5}"}} {
			_, file := train(t, lockstep.Job{File: job, Set: append(append(training, fmt.Sprint("global_batch=", batch)), set...)}, lockstep.Options{Workers: 1})
			p := predictFile(t, open(t, file, model.Options{}), table)
			if phone, shop := p[0].Classes[1].Probability, p[7].Classes[1].Probability; math.Abs(phone-0.7) > 0.04 || math.Abs(shop-0.3) > 0.04 {
				t.Errorf("%s, batch %d: the probabilities are %.3f and %.3f, want 0.7 and 0.3", name, batch, phone, shop)
			}
		}
	}
}

// By the numbers of the rows, the best F1 flags only x = 2. By their weights, it also flags x = 1.
func TestThresholdsUseRowWeights(t *testing.T) {
	t.Parallel()
	group := func(x, positive, negative int) string {
		return strings.Repeat(fmt.Sprintf("%d,yes,a,2.5\n", x), positive) + strings.Repeat(fmt.Sprintf("%d,no,,0.5\n", x), negative)
	}
	rows := "x,y,tags,w\n" + group(0, 1, 200) + group(1, 10, 40) + group(2, 20, 2)
	const precision, recall = 75.0 / 96, 30.0 / 31
	job, table := jobOn(t, rows, "data: {format: csv, train: t.csv, validation: v.csv, weight: w, target: y, columns: {y: category, tags: ignore}}\n"+
		"model: [dense]\nloss: binary_cross_entropy\noptimizer: {adam: 0.1}\nepochs: 10\nglobal_batch: 273\nlanes: 3\n")

	r, file := train(t, lockstep.Job{File: job}, lockstep.Options{Workers: 1})
	got := open(t, file, model.Options{}).HeldOut().Threshold.Validation
	if math.Abs(got.Precision()-precision) > 1e-9 || math.Abs(got.Recall()-recall) > 1e-9 {
		t.Errorf("the threshold gives %+v, want the precision %v and the recall %v", got, precision, recall)
	}
	if again, _ := train(t, lockstep.Job{File: job, Set: []string{"workers.min=3"}}, lockstep.Options{Workers: 3}); again.SHA256 != r.SHA256 {
		t.Error("the model depends on the number of workers")
	}

	_, file = train(t, lockstep.Job{File: job, Set: []string{"data.target=tags", "data.columns={y: ignore, tags: list}"}}, lockstep.Options{Workers: 1})
	e, err := open(t, file, model.Options{}).EvaluateFiles(t.Context(), model.Files{Path: table})
	if err != nil {
		t.Fatal(err)
	}
	if got := e.Labels.Micro; math.Abs(got.Precision-precision) > 1e-6 || math.Abs(got.Recall-recall) > 1e-6 {
		t.Errorf("the label's threshold gives %+v, want the precision %v and the recall %v", got, precision, recall)
	}
}

// The inputs have a mean and a variance far from the start values of the running statistics, 0 and 1.
func TestShortTrainingSavesTheModelThatItTrained(t *testing.T) {
	t.Parallel()
	rows := "x,y\n"
	for i := range 97 {
		rows += fmt.Sprintf("%.4f,c%d\n", 5+0.02*float64(i%2)+0.0001*float64(i%50), i%2)
	}
	job, _ := jobOn(t, rows, "data: {format: csv, train: t.csv, test: v.csv, target: y, columns: {y: category}, normalise: none}\n"+
		"model: [batch_norm, dense]\nloss: cross_entropy\nmetrics: [accuracy]\noptimizer: {adam: 0.5}\nepochs: 3\nglobal_batch: 32\nlanes: 2\n")

	if r, _ := train(t, lockstep.Job{File: job, Set: []string{"batch_norm_window=0"}}, lockstep.Options{Workers: 1}); r.Metrics["accuracy"] > 0.6 {
		t.Errorf("PyTorch's rule has the accuracy %v, so these data show nothing", r.Metrics["accuracy"])
	}
	for _, set := range []string{"seed=0", "optimizer.adam.ema=0.6", "local_steps={steps: 2}", "workers.records=16"} {
		r, _ := train(t, lockstep.Job{File: job, Set: []string{set}}, lockstep.Options{Workers: 1})
		if r.Metrics["accuracy"] != 1 {
			t.Errorf("%s: the accuracy is %v", set, r.Metrics["accuracy"])
		}
		if again, _ := train(t, lockstep.Job{File: job, Set: []string{set, "workers.min=2"}}, lockstep.Options{Workers: 2}); again.SHA256 != r.SHA256 {
			t.Errorf("%s: the model depends on the number of workers", set)
		}
	}
}

func TestInheritedWarmupIsShortened(t *testing.T) {
	t.Parallel()
	job, _ := jobOn(t, "x,y\n"+strings.Repeat("1,2\n2,3\n", 10), "data: {format: csv, train: t.csv, target: y}\n"+
		"model: [dense]\nloss: mse\noptimizer: adam\nschedule: {cosine: {warmup: 10}}\nepochs: 10\nglobal_batch: 10\nlanes: 1\n")
	_, start := train(t, lockstep.Job{File: job}, lockstep.Options{Workers: 1})

	write(t, job, fmt.Sprintf("name: more\ndata: {train: t.csv}\nmodel: %q\nepochs: 3\n", start))
	_, next := train(t, lockstep.Job{File: job}, lockstep.Options{Workers: 1})
	file, err := model.ReadFile(next)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	p, err := file.Provenance()
	if err != nil || !strings.Contains(p.Job, "max_warmup: 0.2") {
		t.Errorf("got %+v and the error %v", p, err)
	}
}
