package cli

import (
	"math"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/submission/jobfile"
	"github.com/lockstep-ml/lockstep/internal/userio/outfile"
	"github.com/lockstep-ml/lockstep/pkg/model"
)

const outputsJob = `name: shop
data:
  format: csv
  train: t.csv
  columns: {note: text, mood: category}
  inputs: {words: note, facts: size}
  target: [price, mood]
model:
  - embedding: {dim: 4, from: words}
  - sequence_pool: {kind: mean, name: text}
  - concat: {from: [text, facts], name: both}
  - dense: {name: cost, from: both}
  - dense: {name: feeling, from: both}
outputs:
  - {from: cost, target: price, loss: mse, metrics: [rmse]}
  - {from: feeling, target: mood, loss: cross_entropy}
optimizer: {adam: 0.05}
epochs: 1
global_batch: 4
lanes: 2
`

// trainedOn trains a job on the table t.csv, and returns the job file and the model file.
func trainedOn(t *testing.T, jobText, table string) (job, path string) {
	t.Helper()
	dir := t.TempDir()
	job, path = filepath.Join(dir, "job.yaml"), filepath.Join(dir, "m.safetensors")
	write(t, job, jobText)
	write(t, filepath.Join(dir, "t.csv"), table)
	c, err := jobfile.Check(t.Context(), &jobfile.File{Path: job})
	if err == nil {
		err = outfile.Replace(path, trained(t, c, 300).WriteSafetensors)
	}
	if err != nil {
		t.Fatal(err)
	}
	return job, path
}

// The price is 100 times the size, and the note tells the mood. Each target is missing once.
func TestSeveralOutputs(t *testing.T) {
	job, path := trainedOn(t, outputsJob, "note,size,price,mood\ngood,1,100,glad\nbad,2,200,sad\ngood,3,300,\nbad,4,,sad\ngood,5,500,glad\nbad,1,100,sad\n")
	records := filepath.Join(filepath.Dir(job), "new.jsonl")
	write(t, records, `{"size": 4, "note": "bad"}`+"\n")
	for _, c := range []struct {
		args []string
		want string
	}{
		{[]string{"validate", job}, `(?s)words +input +up to 64.*input facts: size.*output feeling: mood, by cross_entropy; classes: glad, sad`},
		{[]string{"data", job}, `(?s)text in words.*predicting 240 for price.*"sad" for mood has accuracy 0.6 `},
		{[]string{"eval", path, "--job", job, "--data", "train"}, `cost/rmse 0\.\d+\n`},
		{[]string{"explain", path, "--records", records}, `^record 0  cost: (399|400)\S*\n  note +bad +-\d+ .*\n  size +4 +\+1\d\d `},
		{[]string{"explain", path, "--records", records, "--output", "feeling", "--json"}, `"output":"feeling","class":"sad".*"name":"bad","effect":\d[^}]*"column":"note"}\],"change"`},
		{[]string{"predict", path, "--records", records}, `^record 0  cost:  (399|400)\S*  feeling:  sad  \(\S+ %\)\n$`},
		{[]string{"predict", path, "--records", records, "--json"}, `^{"record":0,"outputs":{"cost":{"values":\[(399|400)\S*\]},"feeling":{"class":"sad","probability":[\d.]+}}}\n$`},
		{[]string{"predict", path, "--job", job, "--data", "train", "--format", "csv"},
			`(?s)^line,cost_value,cost_target,feeling_class,feeling_probability,feeling_target,error\n.*\n4,[\d.]+,[\d.]+,glad,[\d.]+,,\n5,[\d.]+,,sad,[\d.]+,sad,\n`},
	} {
		if out, err := typed(t, c.args...); err != nil || !regexp.MustCompile(c.want).MatchString(out) {
			t.Errorf("%v: error %v, output:\n%s\nwant %s", c.args, err, out, c.want)
		}
	}
	for want, args := range map[string][]string{
		"its outputs are cost, feeling": {"explain", path, "--records", records, "--output", "mood"},
		"one output":                    {"predict", path, "--records", records, "--tally"},
		"does not support named":        {"validate", job, "--set", "augment=[{noise: 1}]"},
	} {
		if _, err := typed(t, args...); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v: error %v; want %q", args, err, want)
		}
	}

	m, err := model.Open(path, model.Options{Threads: 1})
	if err != nil {
		t.Fatal(err)
	}
	defer m.Close()
	p, err := m.Predict(map[string]any{"note": nil, "size": 1}, map[string]any{"note": "good", "size": 2})
	if err != nil {
		t.Fatal(err)
	}
	if feeling, _ := p[1].Output("feeling"); feeling.Class != "glad" || math.Abs(p[1].Outputs[0].Values[0]-200) > 1 || p[1].Values[0] != p[1].Outputs[0].Values[0] {
		t.Errorf("prediction %+v; want 200 and glad", p[1])
	}
	c, err := jobfile.Check(t.Context(), &jobfile.File{Path: job})
	if err != nil {
		t.Fatal(err)
	}
	s, err := dataset.StreamSplit(c.Spec.Data, c.Root, c.Train)
	if err != nil {
		t.Fatal(err)
	}
	if x, err := m.Examine(t.Context(), s, 6, time.Now().Add(time.Hour)); err != nil || x.Output != "cost" || len(x.Points) != 5 {
		t.Errorf("examination %+v, error %v; want the 5 prices", x, err)
	}
}

func TestDistributionTarget(t *testing.T) {
	job, path := trainedOn(t, `name: mix
data: {format: csv, train: t.csv, target: [a, b, c]}
model: [{dense: 3}]
loss: kl_divergence
optimizer: {adam: 0.05}
epochs: 1
global_batch: 2
lanes: 1
`, "x,a,b,c\n0,0.7,0.2,0.1\n1,0.1,0.3,0.6\n")
	out, err := typed(t, "predict", path, "--job", job, "--data", "train", "--format", "csv")
	lines := strings.Split(out, "\n")
	if err != nil || lines[0] != "line,value_a,value_b,value_c,target_a,target_b,target_c,error" {
		t.Fatalf("error %v, output:\n%s", err, out)
	}
	var got []float64
	for _, cell := range strings.Split(lines[2], ",")[1:7] {
		v, _ := strconv.ParseFloat(cell, 64) // 0 fails below
		got = append(got, v)
	}
	if diff := cmp.Diff([]float64{0.1, 0.3, 0.6, 0.1, 0.3, 0.6}, got, cmpopts.EquateApprox(0, 1e-3)); diff != "" {
		t.Errorf("probabilities (-want +got):\n%s", diff)
	}
}
