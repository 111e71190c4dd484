package cli

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/profile"
)

func TestDataListsSkippedFilesOnce(t *testing.T) {
	t.Chdir(t.TempDir())
	for i := range 20 {
		class := filepath.Join("pics", strconv.Itoa(i%2))
		if err := os.MkdirAll(class, 0o755); err != nil {
			t.Fatal(err)
		}
		write(t, filepath.Join(class, strconv.Itoa(i)+".pgm"), "P5 1 1 255\n"+string(rune('a'+i)))
	}
	write(t, "pics/0/notes.txt", "notes")

	out, err := typed(t, "data", "pics")
	if err != nil {
		t.Fatal(err)
	}
	if want := "left out: 1 not in an image format: 0/notes.txt"; strings.Count(out, want) != 1 {
		t.Errorf("lockstep data prints\n%s\nwant %q once", out, want)
	}
}

// `lockstep data` shows the data as training sees it.
func TestData(t *testing.T) {
	dir := t.TempDir()
	file := filepath.Join(dir, "job.yaml")
	write(t, file, strings.Replace(pricesJob, "price}\n", "price, test: {fraction: 0.5}, columns: {town: category}}\n", 1))
	table := "Prices;;\ntown;area;price\n"
	for i := range 60 {
		table += []string{"Ulm", "Bonn"}[i%2] + ";7,5;" + []string{"10", "20", "30"}[i%3] + "\n"
	}
	write(t, filepath.Join(dir, "prices.csv"), table)
	out, err := typed(t, "data", file)
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{
		`training data: prices.csv in utf-8, fields separated by ";"`,
		"left out: 1 above the names of the columns, in line 1",
		"area    number    0        7.5 to 7.5, mean 7.5",
		"test data: prices.csv",
		"to beat: always predicting ",
	} {
		if !strings.Contains(out, want) {
			t.Errorf("lockstep data prints\n%s\nwithout %q", out, want)
		}
	}
	if want := "warning: data.columns.area: prices.csv: .*same value.*`data.columns.area: ignore`"; !regexp.MustCompile(want).MatchString(out) {
		t.Errorf("lockstep data prints\n%s\nwithout a match of %q", out, want)
	}
	if out, err = typed(t, "validate", file); err != nil || !strings.Contains(out, "warning: data.columns.area: ") {
		t.Errorf("lockstep validate prints %s, error %v", out, err)
	}
	var seen dataset.Summary
	if out, err = typed(t, "data", file, "--json"); err != nil {
		t.Fatal(err)
	}
	if err := json.Unmarshal([]byte(out), &seen); err != nil || seen.Train.Records+seen.Test.Records != 60 || len(seen.Warnings) != 1 {
		t.Errorf("lockstep data --json prints %s, error %v", out, err)
	}
	out, err = typed(t, "data", file, "--json", "--set", "data.target=cost")
	if err == nil || !strings.Contains(out, `{"problems":[{`) {
		t.Errorf("lockstep data --json prints %s of a bad job, error %v", out, err)
	}
}

// `lockstep data` describes a table without a job, within 80 columns.
func TestDataOfATable(t *testing.T) {
	t.Chdir(t.TempDir())
	table := "no;the long name of the column of notes;town;a;b;total\n"
	for i := range 40 {
		table += fmt.Sprintf("%d;note %d says %s;%s;%d;%d;%d\n", i, i, strings.Repeat("much ", 20), []string{"Ulm", "Bonn", ""}[i%3], i%7, i%5, i%7+i%5)
	}
	write(t, "shops.txt", table)
	out, err := typed(t, "data", "shops.txt", "--target", "total", "--set", "data.columns.no=number")
	want := `shops.txt
40 rows, 6 columns, utf-8, separated by ";"

COLUMN                  TYPE      MISSING  DISTINCT  VALUES
no                      number          0        40  0 to 39, mean 19.5
the long name of the …  text            0        40  23 words: note 0 says much…
town                    category       13         2  Ulm, Bonn
a                       number          0         7  0 to 6, mean 2.88
b                       number          0         5  0 to 4, mean 2
total                   number          0        11  0 to 10, mean 4.88

target:  total, regression
warning: a: a + b equals the target "total", which suggests target leakage; use
         ` + "`--set data.columns.a=ignore`" + ` and ` + "`--set data.columns.b=ignore`" + ` unless
         they are known at prediction time
warning: no: the column only numbers the rows, so it does not help to predict
         new ones; use ` + "`--set data.columns.no=ignore`" + `
warning: data.test: shops.txt: this split has only 8 records, so its metrics are
         unreliable; add more records, or hold out a larger fraction
`
	if out != want {
		t.Errorf("prints\n%s\nerror %v; want\n%s", out, err, want)
	}
	if got := typedJSON[profile.Table](t, "data", "shops.txt"); got.Rows != 40 || got.Columns[0].Reason != "identifier: row numbers" {
		t.Errorf("--json prints %+v", got)
	}
	if _, err := typed(t, "data", "shops.txt", "--target", "totl"); err == nil || !strings.Contains(err.Error(), `did you mean "total"`) {
		t.Errorf("a misspelt target: %v", err)
	}
}

func TestPredictLabels(t *testing.T) {
	t.Chdir(t.TempDir())
	write(t, "t.csv", "x,y\n"+strings.Repeat("0,\n1,a|b\n", 8))
	write(t, "job.yaml", "name: m\ndata: {format: csv, train: t.csv, target: y, columns: {y: list}}\nmodel: [dense: 2]\nloss: binary_cross_entropy\noptimizer: {adam: {lr: 0.2}}\nepochs: 20\nglobal_batch: 16\n")
	if out, err := typed(t, "train", "job.yaml", "--out", "m.safetensors"); err != nil {
		t.Fatal(out, err)
	}
	for format, want := range map[string]string{
		"text":  `^line 2 +no label\nline 3 +[ab] +\(\S+ %\) +[ab] `,
		"csv":   `^line,labels,probability_a,probability_b,error\n2,,0\S+\n3,[ab]\|[ab],0.9`,
		"jsonl": `"labels":\[\]}\n.*"labels":\[{"class":"[ab]","probability":0.9`,
	} {
		if out, err := typed(t, "predict", "m.safetensors", "--records", "t.csv", "--format", format); !regexp.MustCompile(want).MatchString(out) {
			t.Errorf("%s:\n%s\nerror %v; want %s", format, out, err, want)
		}
	}
}
