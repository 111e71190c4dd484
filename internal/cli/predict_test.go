package cli

import (
	"bytes"
	"encoding/json"
	"fmt"
	"image"
	"image/png"
	"math"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/lockstep-ml/lockstep/internal/models/checkpoint"
	"github.com/lockstep-ml/lockstep/internal/testing/oserr"
	"github.com/lockstep-ml/lockstep/internal/userio/usererr"
)

const sidesJob = `name: sides
data: {format: csv, train: sides.csv, target: side, columns: {side: category}}
model: [MODEL]
loss: binary_cross_entropy
optimizer: adam
epochs: 1
global_batch: 4
lanes: 2
metrics: [accuracy]
`

// For two classes with a single output, predict and eval agree, whether sigmoid is in the
// network or only in the loss.
func TestPredictTwoClassesByOneNumber(t *testing.T) {
	for _, model := range []string{"{dense: {units: 1, bias: false}}", "{dense: {units: 1, bias: false}}, sigmoid"} {
		dir := t.TempDir()
		job := filepath.Join(dir, "job.yaml")
		write(t, job, strings.Replace(sidesJob, "MODEL", model, 1))
		text := "x,side\n"
		for i := range 9 {
			text += fmt.Sprintf("%d,%s\n", 2*i-8, []string{"left", "right"}[i%2])
		}
		write(t, filepath.Join(dir, "sides.csv"), text)
		path := begin(t, job)

		out, err := typed(t, "eval", path, "--job", job, "--data", "train", "--json")
		if err != nil {
			t.Fatal(err)
		}
		var e struct{ Confusion [][]float64 }
		if err := json.Unmarshal([]byte(out), &e); err != nil {
			t.Fatal(err)
		}
		if out, err = typed(t, "predict", path, "--job", job, "--data", "train", "--json"); err != nil {
			t.Fatal(err)
		}
		got := [][]float64{{0, 0}, {0, 0}}
		at := map[string]int{"left": 0, "right": 1}
		for line := range strings.Lines(out) {
			var p struct {
				Class, Target string
				Probability   float64
			}
			if err := json.Unmarshal([]byte(line), &p); err != nil {
				t.Fatal(err)
			}
			if p.Probability < 0.5 || p.Probability >= 1 {
				t.Errorf("%s: probability %v of the surer class", model, p.Probability)
			}
			got[at[p.Target]][at[p.Class]]++
		}
		if fmt.Sprint(got) != fmt.Sprint(e.Confusion) || got[0][0]+got[1][0] == 0 || got[0][1]+got[1][1] == 0 {
			t.Errorf("%s: predict gives %v, eval %v", model, got, e.Confusion)
		}
	}
}

// New rows get the same predictions as the same rows of the test data, without the training
// table and the job. Only a model file without metadata needs both.
func TestPredictNewRecords(t *testing.T) {
	dir := t.TempDir()
	job, table, rows := filepath.Join(dir, "job.yaml"), filepath.Join(dir, "prices.csv"), filepath.Join(dir, "new.csv")
	write(t, job, strings.Replace(pricesJob, "train: prices.csv", "train: prices.csv, test: {fraction: 0.4}, splitter: 1", 1)) // as for a file without a fit
	write(t, table, pricesCSV(1))
	path := begin(t, job)
	out, err := typed(t, "predict", path, "--job", job, "--json")
	if err != nil {
		t.Fatal(err)
	}
	text, want, at := "area\n", "", 0
	for line := range strings.Lines(out) {
		var p struct {
			Record, Line   int
			Values, Target []float64
		}
		if err := json.Unmarshal([]byte(line), &p); err != nil {
			t.Fatal(err)
		}
		if number := int(math.Round(p.Target[0]/1000)) - 1; p.Record != number || p.Line != number+2 {
			t.Errorf("%s is not the record of the file", line)
		}
		text += fmt.Sprintf("%.0f\n", 9+p.Target[0]/1000)
		_, value, _ := strings.Cut(line, `"values"`)
		value, _, _ = strings.Cut(value, `,"target"`)
		want += fmt.Sprintf("{\"record\":%d,\"line\":%d,\"values\"%s}\n", at, at+2, value)
		at++
	}
	write(t, rows, text)
	weights := silent(t, path)
	if out, err = typed(t, "predict", weights, "--job", job, "--records", rows, "--json"); err != nil || out != want || want == "" {
		t.Errorf("of another program: %v\n%swant\n%s", err, out, want)
	}
	if err := os.Remove(table); err != nil {
		t.Fatal(err)
	}
	if out, err = typed(t, "predict", path, "--job", job, "--records", rows, "--json"); err != nil || out != want {
		t.Errorf("without the table: %v\n%swant\n%s", err, out, want)
	}
	if out, err = typed(t, "predict", path, "--records", rows, "--json"); err != nil || out != want {
		t.Errorf("without the job: %v\n%swant\n%s", err, out, want)
	}
	t.Chdir(dir)
	if out, err = typed(t, "predict", path, "--job", job, "--records", "new.csv", "--json", "--limit", "1"); err != nil || strings.SplitAfter(want, "\n")[0] != out {
		t.Errorf("one of a file in the working directory: %v\n%s", err, out)
	}
	write(t, "bad.csv", "area\nbig\n")
	for args, want := range map[string]string{
		"--records new.csv --data train": "both select the input records",
		"--records=":                     "--records is empty",
		"--records none.csv":             "none.csv: " + oserr.MissingData,
		"--records bad.csv":              `no record could be predicted; the first error: bad.csv: line 2: column "area": "big" is not a number`,
		"--data train":                   "prices.csv: " + oserr.MissingData,
	} {
		_, err := typed(t, append([]string{"predict", path, "--job", job}, strings.Fields(args)...)...)
		if !usererr.IsUsage(err) || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: error %v, want a usage error with %q", args, err, want)
		}
	}
	tensors, _, _, err := checkpoint.LoadModel(path)
	if err != nil {
		t.Fatal(err)
	}
	damaged := filepath.Join(dir, "damaged.safetensors")
	for input, want := range map[string]string{"{": "is damaged", `{"shape":[2],"target":{"kind":"value"}}`: "trained with this job file"} {
		if _, err := checkpoint.SaveModel(damaged, tensors, map[string]string{"lockstep.input": input, "lockstep.fit": "{}"}); err != nil {
			t.Fatal(err)
		}
		if _, err := typed(t, "predict", damaged, "--job", job, "--records", rows); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("a model of %s: %v", input, err)
		}
	}
}

// failedRecords reports whether err is the error of predict for a number of failed records, such as "1 of 3".
func failedRecords(err error, count string) bool {
	return usererr.IsUsage(err) && strings.HasPrefix(err.Error(), count+" records could not be predicted; the first error: ")
}

// Each record gets a prediction or an error, in order, with its line and the kept columns.
func TestPredictFormats(t *testing.T) {
	dir := t.TempDir()
	job := filepath.Join(dir, "job.yaml")
	write(t, job, "name: fruit\ndata: {format: csv, train: t.csv, target: kind, columns: {kind: category, id: ignore}}\nmodel: [{dense: {units: 3, init: zeros}}]\n"+
		"loss: cross_entropy\noptimizer: sgd\nepochs: 1\nglobal_batch: 3\nlanes: 1\n")
	write(t, filepath.Join(dir, "t.csv"), "id,weight,kind\n1,150,apple\n2,60,plum\n3,110,lemon\n")
	path := begin(t, job)
	write(t, filepath.Join(dir, "new.csv"), "weight,id\n150,\"B1, red\"\n,B2\n60,B3\n")
	const third = 1.0 / 3
	p := fmt.Sprint(third)
	bad := fmt.Sprintf(`%s: line 3: column "weight" is missing (""); fill it in, because the model was not trained on records that lack it`, filepath.Join(dir, "new.csv"))
	quoted := strings.ReplaceAll(bad, `"`, `""`)
	escaped := strings.NewReplacer(`"`, `\"`, `\`, `\\`).Replace(bad)
	first := `{"record":0,"line":2,"kept":{"id":"B1, red"},"class":"apple","probability":` + p + "}"
	second := `{"record":1,"line":3,"kept":{"id":"B2"},"error":"` + escaped + `"}`
	last := `{"record":2,"line":4,"kept":{"id":"B3"},"class":"apple","probability":` + p + "}"
	for args, want := range map[string]string{
		"":                                 "line 2  B1, red  apple  (33.3 %)\nline 3  B2  error: " + bad + "\nline 4  B3  apple  (33.3 %)\n",
		"--top 2":                          "line 2  B1, red  apple  (33.3 %)  lemon  (33.3 %)\nline 3  B2  error: " + bad + "\nline 4  B3  apple  (33.3 %)  lemon  (33.3 %)\n",
		"--json":                           first + "\n" + second + "\n" + last + "\n",
		"--format json":                    "[\n" + first + ",\n" + second + ",\n" + last + "\n]\n",
		"--format csv":                     "line,id,class,probability,error\n2,\"B1, red\",apple," + p + ",\n3,B2,,,\"" + quoted + "\"\n4,B3,apple," + p + ",\n",
		"--format csv --top 2 --limit 1":   "line,id,class,probability,class_2,probability_2,error\n2,\"B1, red\",apple," + p + ",lemon," + p + ",\n",
		"--format csv --top all --limit 1": "line,id,class,probability,probability_apple,probability_lemon,probability_plum,error\n2,\"B1, red\",apple," + p + "," + p + "," + p + "," + p + ",\n",
	} {
		args := append([]string{"predict", path, "--records", filepath.Join(dir, "new.csv"), "--keep", "id"}, strings.Fields(args)...)
		got, err := typed(t, args...)
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("%v (-want +got)\n%s", args, diff)
		}
		// With --limit 1, the command stops before the bad record.
		if slices.Contains(args, "--limit") && err != nil || !slices.Contains(args, "--limit") && !failedRecords(err, "1 of 3") {
			t.Errorf("%v: error %v", args, err)
		}
	}
	file := filepath.Join(dir, "out", "p.jsonl")
	if _, err := typed(t, "predict", path, "--records", filepath.Join(dir, "new.csv"), "--keep", "id", "--out", file); !failedRecords(err, "1 of 3") || readText(t, file) != first+"\n"+second+"\n"+last+"\n" {
		t.Errorf("to a file: %v\n%s", err, readText(t, file))
	}
	t.Chdir(dir)
	if got, err := typed(t, "predict", path, "new.csv", "--out", "p.csv"); !failedRecords(err, "1 of 3") || got != "wrote 2 predictions to p.csv\n" {
		t.Errorf("to a CSV file: %v\n%s", err, got)
	}
	write(t, "one.csv", "weight,kind\n150,apple\n")
	for args, want := range map[string]string{
		"predict one.csv --out p.csv":                  "wrote 1 prediction to p.csv\n",
		"predict one.csv --tally --json --out t.jsonl": "wrote the tally of 1 prediction to t.jsonl\n",
		"eval one.csv": "1 new record\n",
	} {
		if got, err := typed(t, slices.Insert(strings.Fields(args), 1, path)...); err != nil || !strings.Contains(got, want) {
			t.Errorf("%s: %v\n%s\nwant %q", args, err, got, want)
		}
	}
	for args, want := range map[string]string{
		"--keep name":         `new.csv: the table has no column "name" to copy to the output; its columns are weight, id`,
		"--top 0":             "--top 0: expected a number of classes",
		"--format xml":        "--format xml: expected one of text, csv, json, jsonl",
		"--format csv --json": "--json implies --format jsonl",
		"--tally --out x.csv": "--tally can only print text",
	} {
		_, err := typed(t, append([]string{"predict", path, "--records", filepath.Join(dir, "new.csv")}, strings.Fields(args)...)...)
		if !usererr.IsUsage(err) || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: error %v, want a usage error with %q", args, err, want)
		}
	}
}

// Predictions for new images are printed with their file names.
func TestPredictNewPictures(t *testing.T) {
	dir := t.TempDir()
	job := filepath.Join(dir, "job.yaml")
	write(t, job, "name: pets\ndata: {format: images, train: pets, size: 2}\n"+
		"model: [flatten, {dense: 2}]\nloss: cross_entropy\noptimizer: adam\nepochs: 1\nglobal_batch: 4\nlanes: 2\n")
	for _, name := range []string{"pets/cat/a.png", "pets/dog/b.png", "new/c.png", "new/more/d.png"} {
		path := filepath.Join(dir, filepath.FromSlash(name))
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		var b bytes.Buffer
		if err := png.Encode(&b, image.NewGray(image.Rect(0, 0, 3, 3))); err != nil {
			t.Fatal(err)
		}
		write(t, path, b.String())
	}
	path, photos := begin(t, job), filepath.Join(dir, "new")
	lines, err := typed(t, "predict", path, "--job", job, "--records", photos)
	if err != nil || !regexp.MustCompile(`^c\.png  (cat|dog)  \(\d.*\nmore/d\.png  (cat|dog)  \(\d.*\n$`).MatchString(lines) {
		t.Errorf("%v\n%s", err, lines)
	}
	lines, err = typed(t, "predict", path, "--job", job, "--records", filepath.Join(photos, "c.png"), "--json")
	var p struct{ File, Class string }
	if err == nil {
		err = json.Unmarshal([]byte(lines), &p)
	}
	if err != nil || p.File != filepath.Join(photos, "c.png") || p.Class == "" {
		t.Errorf("one image: %v\n%s", err, lines)
	}
	if lines, err = typed(t, "predict", path, "--job", job, "--data", "train"); err != nil || !strings.HasPrefix(lines, "cat/a.png  ") {
		t.Errorf("of the job: %v\n%s", err, lines)
	}
}

func TestPredictAndEvalWarnOfValuesOutOfRange(t *testing.T) {
	dir := t.TempDir()
	job, rows := filepath.Join(dir, "job.yaml"), filepath.Join(dir, "new.csv")
	write(t, job, pricesJob)
	write(t, filepath.Join(dir, "prices.csv"), pricesCSV(1))
	header, _, _ := strings.Cut(pricesCSV(1), "\n")
	write(t, rows, header+"\n80000,5000\n")
	path := begin(t, job)
	for _, command := range []string{"predict", "eval"} {
		var stdout, stderr strings.Builder
		root := Program{}.root()
		root.SetOut(&stdout)
		root.SetErr(&stderr)
		if err := execute(t.Context(), root, []string{command, path, "--job", job, "--records", rows}); err != nil {
			t.Fatal(err)
		}
		if want := `line 2: column "area": 80000 is outside the training range`; !strings.Contains(stderr.String(), want) || strings.Contains(stdout.String(), "warning") {
			t.Errorf("%s: stdout %q, stderr %q; want %s on stderr", command, stdout.String(), stderr.String(), want)
		}
	}
}

// A file that is refused is not also called empty.
func TestPredictRefusesAFileWithOneMessage(t *testing.T) {
	dir := t.TempDir()
	job, rows := filepath.Join(dir, "job.yaml"), filepath.Join(dir, "new.csv")
	write(t, job, pricesJob)
	write(t, filepath.Join(dir, "prices.csv"), pricesCSV(1))
	write(t, rows, "other\n1\n")
	var output strings.Builder
	root := Program{}.root()
	root.SetOut(&output)
	root.SetErr(&output)
	err := execute(t.Context(), root, []string{"predict", begin(t, job), "--job", job, "--records", rows})
	if err == nil || !strings.Contains(err.Error(), `"area"`) || output.Len() > 0 {
		t.Errorf("error %v, output %q; want only an error that names the column", err, &output)
	}
}
