package prepare

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/lockstep-ml/lockstep/internal/data/dataset/profile"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// withStatement returns a data root with a table of 300 rows, each of one of four kinds.
func withStatement(t *testing.T, header string, sorted bool, row func(i, kind int) string) string {
	t.Helper()
	r, lines, root := rand.New(rand.NewPCG(3, 4)), []string{header}, t.TempDir()
	for i := range 300 {
		kind := r.IntN(4)
		if sorted {
			kind = i / 75
		}
		lines = append(lines, row(i, kind))
	}
	if err := os.WriteFile(filepath.Join(root, "t.csv"), []byte(strings.Join(lines, "\n")), 0o644); err != nil {
		t.Fatal(err)
	}
	return root
}

func shopOf(kind int) string { return []string{"FUELSTOP", "CITYCAB", "STREAMBOX", "GROCER"}[kind] }

// scattered returns a number of six digits that differs for each row.
func scattered(i int) int { return 100_000 + i*i*7919%899_981 }

func description(i, kind int) string { return fmt.Sprint(shopOf(kind), " ", scattered(i)) }

func completedTable(t *testing.T, root string, overrides ...string) *profile.Table {
	t.Helper()
	spec, err := job.Decode("job.yaml", []byte("name: auto\ndata: {train: t.csv, target: churn}\n"), overrides)
	if err != nil {
		t.Fatal(err)
	}
	_, table, err := Complete(t.Context(), spec, root)
	if err != nil {
		t.Fatal(err)
	}
	return table
}

func TestIdentifiersAreTestedAgainstTheTarget(t *testing.T) {
	tier.From(t, tier.CI)
	for _, c := range []struct {
		name          string
		sorted        bool
		field         func(i, kind int) string
		want, warning string
	}{
		{"description", false, description, "text", "columns.description=ignore"},
		{"sorted", true, description, "text", "is read as text"},
		{"repeating", false, func(i, kind int) string { return description(i%110, kind) }, "text", "is read as text"},
		{"unrelated", false, func(i, _ int) string { return description(i, i%4) }, "text", ""},
		{"unshared", false, func(i, _ int) string { return fmt.Sprintf("Dr %c%c", 'a'+i/26, 'a'+i%26) }, "ignore", ""},
		{"", false, description, "ignore", "name it in the header"},
		{"order_id", false, description, "ignore", "columns.order_id=text"},
		{"subject", true, func(i, kind int) string { return fmt.Sprint(shopOf(kind), " ", i) }, "ignore", "columns.subject=text"},
		{"article", false, func(i, kind int) string { return fmt.Sprint(shopOf(kind), "-", scattered(i)) }, "ignore", "columns.article=text"},
		{"glued", false, func(i, kind int) string { return fmt.Sprint(shopOf(kind), scattered(i)) }, "ignore", "into a separate column"},
		{"zip", false, func(i, kind int) string { return fmt.Sprintf("%d%d", kind, scattered(i)) }, "ignore", "columns.zip=number"},
		{"ticket", false, func(i, kind int) string { return []string{"", fmt.Sprint("q_", scattered(i))}[kind/2] }, "ignore", "missing values predict"},
		{"row", true, func(i, _ int) string { return fmt.Sprint(i) }, "ignore", ""},
		{"position", true, func(i, _ int) string { return fmt.Sprintf("%06d", i) }, "ignore", ""},
		{"batch", true, func(i, _ int) string { return fmt.Sprintf("lot%d-%d", i/25, scattered(i)) }, "ignore", ""},
		{"hash", true, func(i, _ int) string { return fmt.Sprintf("%016x", uint64(i+1)*0x9e3779b97f4a7c15) }, "ignore", ""},
		{"uuid7", false, func(i, kind int) string { return fmt.Sprintf("0190abc%x-face-7abc-8def-%012x", 10+kind, scattered(i)) }, "ignore", ""},
	} {
		for _, targets := range [][]string{{"a", "b", "c", "d"}, {"1.5", "2.5", "4", "90"}, {"a|b", "b", "c|d", "d"}} {
			table := completedTable(t, withStatement(t, "x,"+c.name+",churn", c.sorted, func(i, kind int) string {
				return fmt.Sprintf("%d,%s,%s", scattered(i)%89, c.field(i, kind), targets[kind])
			}))
			got := table.Columns[1].Type
			if got != c.want || !strings.Contains(fmt.Sprint(table.Warnings), c.warning) || len(table.Warnings) != min(len(c.warning), 1) {
				t.Errorf("%q for %v is %s with %v; want %s with %q", c.name, targets, got, table.Warnings, c.want, c.warning)
			}
		}
	}
}

// withEncoder returns the overrides of a job with a text encoder, which reads phrases only if they predict the target.
func withEncoder() []string {
	return []string{"data.columns.body=text", "model.auto.text_encoder=./bert"}
}

func TestShortTextsStayIgnoredIfTheJobSaysSo(t *testing.T) {
	root := withStatement(t, "x,note,body,churn", false, func(i, kind int) string {
		if i < 120 { // only the later rows tell
			return fmt.Sprintf("%d.5,%s,some words,c%d", i, description(i, i%4), kind)
		}
		return fmt.Sprintf("%d.5,%s,some words,c%d", i, description(i, kind), kind)
	})
	for set, want := range map[string]string{"seed=1": "text", "data.test={fraction: 0.6, time: x}": "ignore", "data.rules=4": "ignore", "data.columns.note=ignore": "ignore"} {
		if got := completedTable(t, root, append(withEncoder(), set, "data.columns.x=number")...).Columns[1].Type; got != want {
			t.Errorf("with %s the column is %s, want %s", set, got, want)
		}
	}
}

func TestShortTextsReplaceRowNumbersAsTheOnlyInput(t *testing.T) {
	table := completedTable(t, withStatement(t, "entry,note,churn", true, func(i, kind int) string {
		return fmt.Sprintf("%d,%s,c%d", 7001+i+i/3, description(i, kind), kind)
	}))
	if got := table.Columns[0].Type + " " + table.Columns[1].Type; got != "ignore text" {
		t.Errorf("the types are %s", got)
	}
}

func TestExtraHeaderRowsReachTheWarningsOfAJob(t *testing.T) {
	root := withStatement(t, "age,rating,churn\nHow old?,How content?,Will you leave?\nQID1,QID2,QID3", false, func(i, kind int) string {
		return fmt.Sprint(scattered(i)%60, ",", scattered(i)%5, ",", kind < 2)
	})
	for skip := range 3 {
		j, err := autoJob(t, root, fmt.Sprint("data.train.skip=", skip))
		if err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprint(j.Warnings()); strings.Contains(got, "use `--set data.train.skip=2`") != (skip < 2) || strings.Contains(got, "count as missing") {
			t.Errorf("after skipping %d rows: %s", skip, got)
		}
	}
}

func TestShortTextsAreTestedOnTheFewLabeledRows(t *testing.T) {
	table := completedTable(t, withStatement(t, "x,note,churn", false, func(i, kind int) string {
		var b strings.Builder
		for j := range 200 {
			fmt.Fprintf(&b, "%d,%s %d,\n", j%7, shopOf(j%4), 1_000_000+200*i+j)
		}
		return fmt.Sprintf("%s%d,%s,%s", &b, i%7, description(i, kind), []string{fmt.Sprint("c", kind), "", ""}[i%3])
	}))
	if got := table.Columns[1].Type; got != "text" {
		t.Errorf("the column is %s", got)
	}
}

func TestShortTextsOfASmallTableGetAWarning(t *testing.T) {
	root := withStatement(t, "x,note,name,body,churn", false, func(i, kind int) string {
		return fmt.Sprintf("%d,%s,Dr %c%c,some words,c%d", i%2, description(i, i%4), 'k'+i/26, 'a'+i%26, kind)
	})
	w := completedTable(t, root, append(withEncoder(), "data.train.take=40")...).Warnings
	if len(w) != 1 || w[0].Column != "note" || !strings.Contains(w[0].Message, "too few to test") {
		t.Errorf("the warnings are %v", w)
	}
}

func TestImageNamesWithoutAnExtensionGetAWarning(t *testing.T) {
	for _, c := range []struct{ id, file, want string }{
		{"scan_%d", "scans/scan_%[1]d.jpg", `"scans/scan_0.jpg"`},
		{"scan_%d", "all/c%[2]d/scan_%[1]d.png", `"all/c0/scan_0.png"`},
		{"scan_%d.png", "c%[2]d/scan_%[1]d.png", "is not read as images"},
		{"%d", "images/%[1]d.png", `"images/0.png"`},
		{"%d", "plots/%[1]d.png", ""},
	} {
		root := withStatement(t, "x,id,churn", false, func(i, kind int) string { return fmt.Sprintf("%d,"+c.id+",c%d", i%7, i, kind) })
		files := fstest.MapFS{}
		for i := range 10 {
			files[fmt.Sprintf(c.file, i, i%2)] = &fstest.MapFile{}
		}
		if err := os.CopyFS(root, files); err != nil {
			t.Fatal(err)
		}
		if w := completedTable(t, root).Warnings; !strings.Contains(fmt.Sprint(w), c.want) || len(w) != min(len(c.want), 1) {
			t.Errorf("%s: %v, want %s", c.file, w, c.want)
		}
	}
}

func TestWarningsOfAJobNeitherRepeatNorMislead(t *testing.T) {
	root := withStatement(t, "note,churn", false, func(i, kind int) string {
		return description(i, kind) + "," + []string{"Yes", "yes", "No", "no"}[kind]
	})
	for _, size := range []int{10, 1000} {
		j, err := autoJob(t, root, fmt.Sprint("data.vocabulary=", size))
		if err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprint(j.Warnings()); strings.Count(got, "differ only by case") != 1 || strings.Contains(got, "increase data.vocabulary") != (size == 10) {
			t.Errorf("with %d tokens: %s", size, got)
		}
	}
}

func TestAForecastWarnsOfTheColumnsThatItIgnores(t *testing.T) {
	table := "day,sales,note,event,receipt\n" + daily(240, func(i int) string {
		return fmt.Sprintf("%v,%s,event_%d,r_%d", noise(i), description(i, i%4), i%110, scattered(i))
	})
	if w := forecastOf(t, table).Table.Warnings; len(w) != 2 || w[0].Column != "note" || !strings.Contains(w[1].Message, "the type category") {
		t.Errorf("the warnings are %v", w)
	}
	if w := forecastOf(t, table, "data.columns={note: ignore, event: category}").Table.Warnings; len(w) > 0 {
		t.Errorf("after the remedies: %v", w)
	}
}
