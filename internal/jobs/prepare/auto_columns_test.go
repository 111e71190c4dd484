package prepare

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// withRandomRows returns a data root with a table of 1,000 rows.
func withRandomRows(t *testing.T, header string, row func(r *rand.Rand, i int) string) string {
	t.Helper()
	r, root := rand.New(rand.NewPCG(5, 6)), t.TempDir()
	lines := []string{header}
	for i := range 1000 {
		lines = append(lines, row(r, i))
	}
	if err := os.WriteFile(filepath.Join(root, "t.csv"), []byte(strings.Join(lines, "\n")), 0o644); err != nil {
		t.Fatal(err)
	}
	return root
}

// withAddresses returns a data root with a table of addresses. effect gets -1 or 1 for the kind of street and for the plan.
func withAddresses(t *testing.T, effect func(street, plan, x float64) float64) string {
	return withRandomRows(t, "address,plan,x,churn", func(r *rand.Rand, _ int) string {
		street, plan := r.IntN(2), r.IntN(2)
		x := r.NormFloat64()
		y := x + effect(float64(2*street-1), float64(2*plan-1), x) + r.NormFloat64()
		return fmt.Sprintf("%d %c%cton %s,p%d,%.3f,%.3f", r.IntN(9999), 'A'+r.IntN(26), 'a'+r.IntN(12), []string{"Road", "Lane"}[street], plan, x, y)
	})
}

func TestRareCategoriesThatMatterTogetherStay(t *testing.T) {
	table := completedTable(t, withRandomRows(t, "shop,item,clerk,x,churn", func(r *rand.Rand, _ int) string {
		shop, item := r.IntN(24), r.IntN(24)
		return fmt.Sprintf("s%d,i%d,c%d,%.3f,%v", shop, item, r.IntN(24), r.Float64(), shop%2 == item%2)
	}))
	if c := table.Columns; c[0].Type != "category" || c[1].Type != "category" || c[2].Type != "ignore" {
		t.Errorf("the types are %s, %s and %s", c[0].Type, c[1].Type, c[2].Type)
	}
}

func TestPathsOfFilesStayOut(t *testing.T) {
	for format, want := range map[string]string{
		"scans/%s/Scan %d.wav":             "ignore",
		"My scans/%s/Scan of part %d.wav":  "ignore",
		`C:\My scans\%s\Scan %d of a part`: "ignore",
		"%s cannot open /data/%d.txt":      "text",
		"%s at https://example.com/%d.htm": "text",
	} {
		table := completedTable(t, withStatement(t, "file,x,churn", false, func(i, kind int) string {
			return fmt.Sprintf(format+",%d,c%d", shopOf(kind), i, i%7, kind)
		}))
		if got := table.Columns[0].Type; got != want {
			t.Errorf("%s has the type %s, want %s", format, got, want)
		}
	}
}

func TestValidationRowsHaveTheRareClass(t *testing.T) {
	root := withRandomRows(t, "x,shop,churn", func(r *rand.Rand, i int) string { return fmt.Sprintf("%.3f,s%d,%v", r.Float64(), i%19, i%50 == 0) })
	for seed := range 12 {
		j, err := autoJob(t, root, fmt.Sprint("data.validation.seed=", seed))
		if err != nil {
			t.Fatal(err)
		}
		if got := j.Data.Validation.Classes; got[1].Count != 2 {
			t.Errorf("seed %d: the classes are %v", seed, got)
		}
	}

	for _, set := range []string{"data.validation.fraction=0.1", "data.validation.stratify=false", "data.test.group=shop", "data.test.time=x", "data.splitter=1"} {
		if j, err := autoJob(t, root, set); err != nil || j.Spec.Data.Validation.Stratify {
			t.Errorf("with %s the split is stratified, or fails: %v", set, err)
		}
	}
}

// Most hosts have one row. Five agencies have thirty, and prices of their own.
func TestSingleValuesNeedALargerEffect(t *testing.T) {
	for effect, ignored := range map[float64]bool{0.35: true, 2: false} {
		table := completedTable(t, withRandomRows(t, "host,x,churn", func(r *rand.Rand, i int) string {
			host, x := 5+r.IntN(900), r.NormFloat64()
			y := x + r.NormFloat64()
			if i%20 < 3 {
				host = r.IntN(5)
				y += effect * float64(host-2)
			}
			return fmt.Sprintf("h%d,%.3f,%.3f", host, x, y)
		}))
		if c := table.Columns[0]; strings.HasPrefix(c.Reason, "rare values") != ignored {
			t.Errorf("with the effect %v the type is %s: %s", effect, c.Type, c.Reason)
		}
	}
}

func TestManyIgnoredColumnsShareAWarning(t *testing.T) {
	table := completedTable(t, withRandomRows(t, "a,b,c,d,x,churn", func(r *rand.Rand, _ int) string {
		return fmt.Sprintf("a%d,b%d,c%d,d%d,%.3f,%.3f", r.IntN(50), r.IntN(50), r.IntN(50), r.IntN(50), r.Float64(), r.Float64())
	}))
	if w := table.Warnings; len(w) != 1 || !strings.HasSuffix(w[0].Message, "The same holds for b, c, d") {
		t.Error(w)
	}
}

func TestAUsefulCategoryKeepsNoUselessOne(t *testing.T) {
	table := completedTable(t, withRandomRows(t, "shop,clerk,x,churn", func(r *rand.Rand, _ int) string {
		shop := r.IntN(24)
		return fmt.Sprintf("s%d,c%d,%.3f,%.3f", shop, r.IntN(24), r.Float64(), float64(shop%5)+r.NormFloat64())
	}))
	if got := table.Columns[0].Type + " " + table.Columns[1].Type; got != "category ignore" {
		t.Errorf("the types are %s", got)
	}
}
