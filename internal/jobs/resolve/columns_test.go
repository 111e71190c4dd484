package resolve_test

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/testing/hubtest"
)

func TestEncoderReadsQueriesButNotCategories(t *testing.T) {
	t.Parallel()
	root, r := newRoot(t), rand.New(rand.NewPCG(1, 2))
	vocabulary := strings.Fields("red blue oak tall soft old bed rug lamp desk sofa door vase round cheap wool")
	words := func(n int) string {
		all := make([]string, n)
		for i := range all {
			all[i] = vocabulary[r.IntN(len(vocabulary))]
		}
		return strings.Join(all, " ")
	}
	short := func(int) string { return words(3) }
	person := func(i int) string { return fmt.Sprintf("Ann Le%c%c", 'a'+i%8, 'a'+i/8) }

	for name, c := range map[string]struct {
		column   string
		value    func(group int) string
		override string
		isPair   bool
	}{
		"short queries":             {"wish", short, "seed=0", true},
		"queries of one word":       {"query", func(int) string { return words(1) }, "seed=0", true},
		"a split by short queries":  {"wish", short, "data.test.group=wish", true},
		"a split by long queries":   {"wish", func(int) string { return words(7) }, "data.validation.group=wish", true},
		"queries that are ignored":  {"query", short, "data.columns.query=ignore", false},
		"a category of two words":   {"channel", func(i int) string { return []string{"by mail", "by phone"}[i%2] }, "seed=0", false},
		"names of people":           {"author", person, "seed=0", false},
		"a split by people":         {"author", person, "data.test.group=author", false},
		"a split by ids of queries": {"query", func(i int) string { return fmt.Sprint("q", i) }, "data.test.group=query", false},
	} {
		t.Run(name, func(t *testing.T) {
			rows := c.column + ",passage,label\n"
			for group := range 40 {
				value := c.value(group)
				for i := range 6 {
					rows += fmt.Sprintf("%s,%s,%t\n", value, words(9), i%2 == 0)
				}
			}
			hubtest.Write(t, root, "ranked.csv", rows)

			spec := decode(t, "data: {train: ranked.csv, target: label}\nmodel: {auto: {one_line: true, finetune: bert}}\n", c.override)
			spec, _, err := prepare.Complete(t.Context(), spec, root)
			noError(t, err)
			want := []string{"passage"}
			if c.isPair {
				want = []string{c.column, "passage"}
			}
			if inputs := spec.Data.Options.(*dataset.CSV).Inputs; fmt.Sprint(inputs["text"]) != fmt.Sprint(want) {
				t.Errorf("the inputs are %v, want the text %v", inputs, want)
			}
		})
	}
}

func TestContinuedModelRefusesTheTypeOfAnUnreadColumn(t *testing.T) {
	t.Parallel()
	root := newRoot(t)
	table, err := os.ReadFile(filepath.Join(root, "housing.csv"))
	noError(t, err)
	rows := strings.Split(strings.TrimSpace(string(table)), "\n")
	rows[0] += ",agent"
	for i := 1; i < len(rows); i++ {
		rows[i] += fmt.Sprint(",a", i%20)
	}
	hubtest.Write(t, root, "later.csv", strings.Join(rows, "\n")+"\n")

	for _, text := range []string{
		"data: {train: later.csv}\nmodel: table.safetensors\n",
		"data: {train: later.csv, target: ocean_proximity}\nstart: {weights: table.safetensors}\n",
	} {
		_, err := prepare.Resolve(t.Context(), decode(t, text, "data.columns.agent=category"), root)
		if err == nil || !strings.Contains(err.Error(), "data.columns.agent: cannot use this column as category, because table.safetensors") {
			t.Errorf("%sgives the error %v", text, err)
		}

		resolved(t, root, text, "data.columns.agent=ignore", "data.columns.rooms=number")
	}
}
