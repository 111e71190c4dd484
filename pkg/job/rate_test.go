package job

import (
	"strings"
	"testing"
)

func TestShortNamesMeanTheirLongSpelling(t *testing.T) {
	const text = "name: a\ndata: {format: csv, train: a.csv, target: y}\nmodel: [dense: 1]\nloss: mse\nepochs: 1\nglobal_batch: 8\n"
	for _, c := range []struct{ lines, short, long string }{
		{"optimizer: adam", "lr=0.5", "optimizer.adam.lr=0.5"},
		{"optimizer: {sgd: 0.1}", "optimizer.lr=0.5", "optimizer.sgd.lr=0.5"},
		{"optimizer: {adamw: {lr: 0.1, ema: 0.9}}", "lr=0.2;lr=0.5", "optimizer.adamw.lr=0.5"},
		{"optimizer: {adamw: {lr: 0.1, ema: 0.9}}", "lr=null", "optimizer.adamw.lr=null"},
		{"optimizer: adam", "lr=0.5;optimizer=sgd", "optimizer=sgd;optimizer.sgd.lr=0.5"},
		{"optimizer: adam", "lr=0.5;optimizer={sgd: 0.1}", "optimizer={sgd: 0.1}"},
		{"optimizer: adam", "lr=0.5;optimizer.adam.lr=0.1", "optimizer.adam.lr=0.1"},
		{"optimizer: adam\nlr: 0.5\nbatch_size: 16", "seed=1", "seed=1;optimizer.adam.lr=0.5;global_batch=16"},
		{"optimizer: adam", "batch_size=16", "global_batch=16"},
	} {
		short, err := Decode("job.yaml", []byte(text+c.lines), strings.Split(c.short, ";"))
		if err != nil {
			t.Fatal(c, err)
		}
		optimizer, _, _ := strings.Cut(c.lines, "\n")
		long, err := Decode("job.yaml", []byte(text+optimizer), strings.Split(c.long, ";"))
		if err != nil {
			t.Fatal(c, err)
		}
		if got, want := string(short.Canonical()), string(long.Canonical()); got != want {
			t.Errorf("%v gives\n%s\nwant\n%s", c, got, want)
		}
	}
}

func TestBadRateIsRefusedBeforeTheOptimizerIsChosen(t *testing.T) {
	for _, set := range []string{"lr=fast", "lr=-1", "lr=[1]"} {
		_, err := Decode("job.yaml", []byte("name: a\ndata: {train: a.csv, target: y}\n"), []string{set})
		if err == nil || !strings.Contains(err.Error(), "--set "+set+": lr: expected a number of at least 0") {
			t.Errorf("%s: got %v", set, err)
		}
	}
}
