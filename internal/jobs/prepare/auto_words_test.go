package prepare

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
)

func TestTextsAreRegularized(t *testing.T) {
	root := withAddresses(t, func(_, _, _ float64) float64 { return 0 })
	for set, want := range map[string]struct{ noise, groups, slow bool }{
		"seed=1":                                {noise: true, groups: true},
		"groups[0].lr_factor=1":                 {noise: true, groups: true},
		"optimizer=sgd":                         {noise: true, slow: true},
		"groups=[{match: [1.weight]}]":          {slow: true},
		"groups=[{match: [text_words.weight]}]": {noise: true, groups: true, slow: true},
		"optimizer.adamw.weight_decay=0":        {noise: true, slow: true},
		"optimizer.adamw.l1=0.001":              {noise: true, slow: true},
	} {
		j, err := autoJob(t, root, set, "data.columns.address=text")
		if err != nil {
			t.Fatalf("%s: %v", set, err)
		}
		text := string(j.Spec.Canonical())
		if strings.Contains(text, "gaussian_noise") != want.noise || strings.Contains(text, "text_words.weight") != want.groups ||
			strings.Contains(text, "lr_factor: 0.1") != want.slow {
			t.Errorf("%s: want %+v, got\n%s", set, want, text)
		}
	}
}

// With the decay of the job itself, a search could make the embeddings diverge.
func TestWordsKeepTheirDecay(t *testing.T) {
	root := withAddresses(t, func(_, _, _ float64) float64 { return 0 })
	for decay, want := range map[string]float64{"0.1": 10, "0.004": 250, "2": 0.5} {
		j, err := autoJob(t, root, "optimizer.adamw.weight_decay="+decay)
		if err != nil {
			t.Fatal(err)
		}
		if got := j.Spec.Value("groups[0].decay_factor"); fmt.Sprint(got) != fmt.Sprint(want) {
			t.Errorf("a decay of %s has the factor %v, want %v", decay, got, want)
		}
	}
}

func TestNamesAreTexts(t *testing.T) {
	name := func(n int) string { return fmt.Sprintf("%c%cn", 'A'+n%26, 'a'+n/26) }
	root := withRandomRows(t, "name,x,churn", func(r *rand.Rand, _ int) string {
		return fmt.Sprintf("%s %s,%.3f,%.3f", name(r.IntN(200)), name(r.IntN(600)), r.Float64(), r.Float64())
	})
	for set, want := range map[string]string{"seed=1": "text", "data.columns.name=ignore": "ignore"} {
		if table := completedTable(t, root, set); table.Columns[0].Type != want || len(table.Warnings) > 0 {
			t.Errorf("with %s the type is %s, want %s; warnings %v", set, table.Columns[0].Type, want, table.Warnings)
		}
	}
}

func TestAnEncoderGetsNoNames(t *testing.T) {
	name := func(n int) string { return fmt.Sprintf("%c%cn", 'A'+n%26, 'a'+n/26) }
	root := withRandomRows(t, "name,review,churn", func(r *rand.Rand, _ int) string {
		return fmt.Sprintf("%s %s,it is as %s as %s,%.3f", name(r.IntN(200)), name(r.IntN(600)), name(r.IntN(99)), name(r.IntN(99)), r.Float64())
	})
	if c := completedTable(t, root, "model.auto.text_encoder=./bert").Columns; c[0].Type != "ignore" || c[1].Type != "text" {
		t.Errorf("the types are %s and %s", c[0].Type, c[1].Type)
	}
}
