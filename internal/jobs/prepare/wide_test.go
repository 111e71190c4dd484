package prepare_test

import (
	"fmt"
	"math"
	"math/rand/v2"
	"path/filepath"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/testing/hubtest"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/model"
)

func geneName(i int) string { return fmt.Sprintf("expression_of_gene_ENSG%011d", i) }

// wideTable returns a table with a column of ids, many genes, and the target y.
func wideTable(id string, rows, genes int, field func(row, gene int) any) string {
	var table strings.Builder
	table.WriteString(id)
	for i := range genes {
		table.WriteString("," + geneName(i))
	}
	table.WriteString(",y\n")

	for row := range rows {
		fmt.Fprint(&table, "S", row)
		for i := range genes {
			fmt.Fprint(&table, ",", field(row, i))
		}
		fmt.Fprintf(&table, ",%c\n", 'a'+row%2)
	}
	return table.String()
}

// counts returns the fields of genes of which every tenth is never expressed.
func counts(seed uint64) func(row, gene int) any {
	r := rand.New(rand.NewPCG(seed, 4))
	return func(_, gene int) any { return int(20*r.ExpFloat64()) * min(gene%10, 1) }
}

func TestWideTablesNameOnlyExceptionalColumns(t *testing.T) {
	t.Parallel()
	root, r := t.TempDir(), rand.New(rand.NewPCG(3, 4))
	spectrum := func(row, gene int) any {
		if row == gene {
			return ""
		}
		return math.Round(1000*math.Sin(float64(gene)/20)+50*r.Float64()) / 1000
	}

	for _, c := range []struct {
		rows, columns int
		field         func(row, gene int) any
		has, lacks    string
	}{
		{30, 9000, counts(1), "init: zeros", "batch_norm"},
		{320, 112, counts(2), "ensemble", "init: zeros"},
		{30, 2000, func(_, gene int) any { return []string{"AA", "AG", "GG"}[r.IntN(3)*min(gene%10, 1)] }, "other_type: category", "batch_norm"},
		{30, 100, spectrum, "batch_norm", "missing_indicator: true"},
	} {
		hubtest.Write(t, root, "t.csv", wideTable("sample", c.rows, c.columns, c.field))
		resolved, j := submit(t, root, "name: wide\ndata: {train: t.csv, target: y}\n")

		text, read := string(j.Spec.Canonical()), len(j.Train.Manifest.Fit.Columns)
		if strings.Contains(text, "ENSG") || !strings.Contains(text, c.has) || strings.Contains(text, c.lacks) || read != c.columns {
			t.Errorf("%d of %d columns are read by\n%.2000s", read, c.columns, text)
		}
		if warnings := resolved.Warnings(); len(warnings) > 10 {
			t.Errorf("%d columns have %d warnings, such as %v", c.columns, len(warnings), warnings[:10])
		}
	}
}

func TestWideModelsKeepTheirColumnsAndWarnOfRowsInAnotherUnit(t *testing.T) {
	t.Parallel()
	const genes = 200
	root := t.TempDir()
	hubtest.Write(t, root, "1.csv", wideTable("sample", 40, genes, counts(1)))
	hubtest.Write(t, root, "2.csv", wideTable("patient", 40, genes+1, counts(2)))
	_, j := submit(t, root, "name: first\ndata: {train: 1.csv, target: y}\n")
	trainTo(t, j, 2, "1.safetensors")

	resolved, j := submit(t, root, "name: next\ndata: {train: 2.csv}\nmodel: 1.safetensors\n")
	if len(j.Train.Manifest.Fit.Columns) != genes || warningsOf(resolved, geneName(genes)) == nil {
		t.Errorf("%d columns are read, with the warnings %v", len(j.Train.Manifest.Fit.Columns), resolved.Warnings())
	}
	trainTo(t, j, 2, "2.safetensors")

	m, err := model.Open(filepath.Join(root, "2.safetensors"), model.Options{Threads: 1})
	noError(t, err)
	defer m.Close()
	for _, c := range []struct{ outside, value, want int }{{5, 250, 0}, {genes, 250, 1}, {2, 100_000, 1}} { // the first gene is constant
		row := map[string]any{}
		for i := range genes {
			if row[geneName(i)] = 0; i < c.outside {
				row[geneName(i)] = c.value
			}
		}
		all, err := m.Predict(row)
		noError(t, err)
		if len(all[0].Warnings) != c.want {
			t.Errorf("%d times %d has the warnings %v", c.outside, c.value, all[0].Warnings)
		}
	}
}

// The inputs are noise, so all that a model can learn is how rare the labels are.
func TestLinearModelsLearnHowRareLabelsAre(t *testing.T) {
	t.Parallel()
	root := t.TempDir()
	lines := strings.Split(strings.TrimSpace(wideTable("sample", 200, 1000, counts(1))), "\n")
	for row := 1; row < len(lines); row++ {
		lines[row] += fmt.Sprintf("|t%d", row%19)
	}
	hubtest.Write(t, root, "t.csv", strings.Join(lines, "\n")+"\n")
	const text = "name: wide\ndata: {train: t.csv, target: y}\n"

	// Predicting each label's frequency has a loss of 0.25, and predicting one half has 0.69.
	_, j := submit(t, root, text)
	if loss := trainTo(t, j, 400, "1.safetensors"); loss > 0.35 {
		t.Errorf("got the test loss %g, want at most 0.35", loss)
	}
	_, j = submit(t, root, "name: next\ndata: {train: t.csv}\nmodel: 1.safetensors\n")
	if len(j.Spec.Net.Groups) != 1 {
		t.Errorf("the continued job has the groups %v, want that of the biases", j.Spec.Net.Groups)
	}

	for _, override := range []string{"optimizer={sgd: {lr: 0.001}}"} {
		if _, j = submit(t, root, text, override); len(j.Spec.Net.Groups) != 0 {
			t.Errorf("%s has the groups %v, want none", override, j.Spec.Net.Groups)
		}
	}
}

func TestTooManyColumnsAreRefused(t *testing.T) {
	t.Parallel()
	root := t.TempDir()
	mixed := func(row, gene int) any { return []any{row % 7, []string{"AA", "AG"}[row%3%2]}[gene%2] }
	for want, table := range map[string]string{"at most 100000": wideTable("sample", 2, 100_000, mixed), "the limit is 128 KiB": wideTable("sample", 12, 4000, mixed)} {
		hubtest.Write(t, root, "t.csv", table)
		spec, err := job.Decode("job.yaml", []byte("name: wide\ndata: {train: t.csv, target: y}\n"), nil)
		noError(t, err)
		if _, _, err = prepare.Complete(t.Context(), spec, root); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %.300v, want %q", err, want)
		}
	}
}
