package cli

import (
	"fmt"
	"io"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/submission/jobfile"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/internal/workflow/crossval"
)

func TestCommandsWarnOnceOfAColumn(t *testing.T) {
	tier.From(t, tier.CI)
	t.Chdir(t.TempDir())
	r := rand.New(rand.NewPCG(1, 2))
	table := "spend,cancelled,seller,title,churn\n"
	for i := range 600 {
		left := r.IntN(2)
		date := []string{"", fmt.Sprintf("2024-%02d-%02d", 1+i%12, 1+i%28)}[left]
		table += fmt.Sprintf("%.4f,%s,s%d,the w%d of w%d,%d\n", r.Float64(), date, r.IntN(200), r.IntN(900), r.IntN(900), left)
	}
	write(t, "t.csv", table)

	for set, want := range map[string]string{"seed=1": "data.columns.cancelled=ignore", "data.columns.cancelled=ignore": "data.columns.seller=id"} {
		for _, command := range [][]string{{"data"}, {"validate"}, {"init", "--out", set + ".yaml"}} {
			out, err := typed(t, append(command, "t.csv", "--target", "churn", "--set", set)...)
			if err != nil || strings.Count(out, want) != 1 || strings.Contains(out, "data.vocabulary") {
				t.Errorf("%s with %s should recommend %s once, and accept the titles; %v:\n%s", command[0], set, want, err, out)
			}
		}
	}
}

func TestFoldsChooseColumnsWithoutTheirTestRows(t *testing.T) {
	t.Chdir(t.TempDir())
	r := rand.New(rand.NewPCG(1, 2))
	table := "day,x,street,y\n"
	for i := range 900 {
		street, y := r.IntN(30), r.NormFloat64()
		if i >= 300 { // the first fold trains on the rows before
			y += float64(street - 15)
		}
		table += fmt.Sprintf("%d,%.3f,s%d,%.3f\n", i/3, r.Float64(), street, y)
	}
	write(t, "t.csv", table)

	v := crossval.CrossValidation{Count: 2, File: jobfile.File{Path: "t.csv", Auto: &jobfile.Auto{Target: "y", SplitTime: "day"}}}
	v.On.Log = io.Discard
	spec, root, err := v.Read(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	folds, err := v.Plan(t.Context(), spec, root)
	if err != nil {
		t.Fatal(err)
	}
	for i, want := range []string{"ignore", "category"} {
		if got := folds[i].Spec.Value("data.columns.street"); got != want {
			t.Errorf("fold %d has the type %v, want %s", i+1, got, want)
		}
	}
}

func TestDataGivesTheWarningsOfValidate(t *testing.T) {
	t.Chdir(t.TempDir())
	table := "x,town,y\n"
	for i := range 200 {
		table += fmt.Sprintf("%d.5,%s,%d.5\n", i*7919%1009, []string{"Ulm", "Bern", "#REF!"}[i%3], i*i%37)
	}
	write(t, "t.csv", table)

	for _, command := range []string{"data", "validate"} {
		out, err := typed(t, command, "t.csv", "--target", "y")
		if err != nil || strings.Count(out, `"#REF!" is read as a category`) != 1 || strings.Contains(out, "--hf") {
			t.Errorf("%s: %v\n%s", command, err, out)
		}
	}
}
