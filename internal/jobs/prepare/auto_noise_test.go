package prepare

import (
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

// withStreets returns a data root whose table has 1,500 rows and some streets. target gets the street's
// number, its effect, and the column x.
func withStreets(t *testing.T, streets int, target func(r *rand.Rand, street int, effect, x float64) any) string {
	t.Helper()
	r, effects := rand.New(rand.NewPCG(1, uint64(streets))), make([]float64, streets)
	for i := range effects {
		effects[i] = r.NormFloat64()
	}
	var table strings.Builder
	table.WriteString("street,town,x,churn\n")
	for range 1500 {
		street, x := r.IntN(streets), r.NormFloat64()
		fmt.Fprintf(&table, "s%d,t%d,%.3f,%v\n", street, street%3, x, target(r, street, effects[street], x))
	}
	root := t.TempDir()
	if err := os.WriteFile(filepath.Join(root, "t.csv"), []byte(table.String()), 0o644); err != nil {
		t.Fatal(err)
	}
	return root
}

func TestRareValuesAreIgnoredUnlessTheyHelp(t *testing.T) {
	tier.From(t, tier.CI)
	for name, c := range map[string]struct {
		target func(r *rand.Rand, street int, effect, x float64) any
		used   bool
	}{
		"noise":      {func(r *rand.Rand, _ int, _, x float64) any { return x*x+r.NormFloat64() > 1 }, false},
		"rare class": {func(r *rand.Rand, _ int, _, x float64) any { return x+r.NormFloat64() > 2.7 }, false},
		// Groups that explain much of the target stay an input, even if another column explains the same.
		"tells the town":  {func(r *rand.Rand, street int, _, _ float64) any { return float64(street%3) + r.NormFloat64() }, true},
		"useful":          {func(r *rand.Rand, _ int, effect, x float64) any { return x+effect+r.NormFloat64() > 0 }, true},
		"small but exact": {func(r *rand.Rand, _ int, effect, x float64) any { return 10*x + effect + r.NormFloat64()/3 }, true},
		"heavy tails":     {func(r *rand.Rand, _ int, effect, _ float64) any { return math.Exp(effect + 2*r.NormFloat64()) }, true},
		"classes": {func(r *rand.Rand, street int, _, _ float64) any {
			return fmt.Sprint("c", (street/3+r.IntN(2))%5)
		}, true},
	} {
		for _, streets := range []int{500, 150, 50} {
			j, err := autoJob(t, withStreets(t, streets, c.target))
			if err != nil {
				t.Fatal(err)
			}
			used, warned := j.Spec.Value("data.columns.street") != "ignore", strings.Contains(fmt.Sprint(j.Warnings()), "use `--set data.columns.street=")
			if used != c.used || warned == used {
				t.Errorf("%s, %d streets: the column is used: %v, want %v; warned: %v", name, streets, used, c.used, warned)
			}
		}
	}
}

func TestIgnoredColumnOfMostlyNumbersHasOneWarning(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	var table strings.Builder
	table.WriteString("ticket,x,churn\n")
	for range 900 {
		ticket, x := r.IntN(400), r.NormFloat64()
		prefix := []string{"A/5 ", "", "", ""}[ticket%4]
		fmt.Fprintf(&table, "%s%d,%.3f,%v\n", prefix, 37*ticket, x, x+r.NormFloat64() > 0)
	}
	root := t.TempDir()
	if err := os.WriteFile(filepath.Join(root, "t.csv"), []byte(table.String()), 0o644); err != nil {
		t.Fatal(err)
	}

	j, err := autoJob(t, root)
	if err != nil {
		t.Fatal(err)
	}
	got := fmt.Sprint(j.Warnings())
	if len(j.Warnings()) != 1 || !strings.Contains(got, "ticket=number") || !strings.Contains(got, "is ignored") {
		t.Errorf("want one warning with both findings, got %s", got)
	}
}

func TestNoiseStaysIfTheJobWantsIt(t *testing.T) {
	root := withStreets(t, 500, func(r *rand.Rand, _ int, _, _ float64) any { return r.IntN(2) })
	for _, set := range []string{"data.columns.street=id", "data.inputs={ids: [street], numbers: [x]}", "data.columns={x: ignore, town: ignore}"} {
		if j, err := autoJob(t, root, set); err != nil || j.Spec.Value("data.columns.street") == "ignore" {
			t.Errorf("with %s the column is ignored; %v", set, err)
		}
	}
}

func TestHeldOutTargetsDoNotChooseColumns(t *testing.T) {
	root := withStreets(t, 50, func(r *rand.Rand, _ int, effect, x float64) any {
		if x > 0.5 { // the latest rows by x
			return 100 * effect
		}
		return r.NormFloat64()
	})
	if j, err := autoJob(t, root, "data.test={fraction: 0.4, time: x}"); err != nil || j.Spec.Value("data.columns.street") != "ignore" {
		t.Errorf("the column is used for its effect on the test rows; %v", err)
	}
}
