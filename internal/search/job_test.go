package search

import (
	"fmt"
	"strings"
	"testing"
)

func TestSearchRefusesAnOptimizerThatThePlanMayReplace(t *testing.T) {
	const text = "name: job\ndata: {format: csv, train: a.csv, target: y}\nmodel: [dense]\nloss: mse\noptimizer: adamw\nepochs: 1\nglobal_batch: 8\n"
	for _, c := range []struct {
		adjust, field string
		refused       bool
	}{{"optimizer", "optimizer.adamw.lr", true}, {"lr", "optimizer.adamw.lr", false}, {"optimizer", "epochs", false}} {
		j := Job{File: "job.yaml", Text: []byte(text), Overrides: []string{"scale={machines: 2, adjust: [" + c.adjust + "]}"}}
		s, err := Parse([]byte("search: {fields: {"+c.field+": [1, 2]}}"), 0, "")
		if err == nil {
			j.Resolved, err = j.Trial(nil)
		}
		if err != nil {
			t.Fatal(err)
		}
		if _, err := j.Check(s); (err != nil) != c.refused || c.refused && !strings.Contains(err.Error(), "remove optimizer from scale.adjust") {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

func TestIncomparableTrialsOfAJob(t *testing.T) {
	const text = "name: job\ndata: {format: csv, train: a.csv, target: y}\nmodel: [dense]\nloss: mse\noptimizer: muon\nepochs: 1\nglobal_batch: 8\n"
	const tuned, rate, silent = "optimizer={muon: {lr: 0.01, beta1: 0.8}}", "optimizer.muon.lr", "[] <nil>"
	for _, c := range []struct{ given, resolved, field, want string }{
		{"seed=1", tuned, rate, "tuned values for optimizer.muon.beta1,"},
		{"seed=1", tuned, "global_batch", silent},
		{"seed=1", rate + "=0.01", rate, silent},
		{tuned, tuned, rate, silent},
		{"loss={composed: {name: total, like: raw, layers: [{subtract: {from: [output, target]}}], batch: [{records: 0, layers: [flatten, reduce]}]}}", tuned, "global_batch", "over the whole batch"},
	} {
		j := Job{File: "job.yaml", Text: []byte(text), Overrides: []string{c.given}}
		s, err := Parse([]byte("search: {fields: {"+c.field+": [8, 16]}}"), 0, "")
		if err == nil {
			j.Resolved, err = j.Trial([]string{c.resolved})
		}
		if err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprint(j.Check(s)); !strings.Contains(got, c.want) {
			t.Errorf("%+v: %s", c, got)
		}
	}
}

func TestASearchOverDropoutWarnsThatTrialsLoseTheSharedPrompt(t *testing.T) {
	const text = "name: job\ndata: {format: csv, train: a.csv, target: y}\nmodel: [{dense: {lora_rank: 2}}]\nloss: mse\noptimizer: sgd\nepochs: 1\nglobal_batch: 8\n"
	for set, want := range map[string]bool{"shared_prefix.tokens=[1, 2]": true, "seed=1": false} {
		j := Job{File: "job.yaml", Text: []byte(text)}
		s, err := Parse([]byte(`search: {fields: {"model[0].dense.lora_dropout": [0, 0.1]}}`), 0, "")
		if err == nil {
			j.Resolved, err = j.Trial([]string{set})
		}
		if err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprint(j.Check(s)); strings.Contains(got, "cannot share the computation of the prompt") != want {
			t.Errorf("%s: %s", set, got)
		}
	}
}
