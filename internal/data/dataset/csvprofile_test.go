package dataset

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/data/dataset/profile"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

// profileOf profiles a table, and checks that a job can read it with the inferred options.
func profileOf(t *testing.T, text string, target any) *profile.Table {
	t.Helper()
	_, photo := greyImage(0)
	root := writeFiles(t, map[string][]byte{"t.csv": []byte(text), "0.png": photo, "1.png": photo})
	section := with(tableSection(nil), object{"target": target})
	table, err := Profile(t.Context(), decodeSpec(t, section), root)
	if err != nil {
		t.Fatal(err)
	}
	inputs := object{}
	for _, c := range table.Columns {
		if c.Name != target && c.Type != profile.Ignore {
			inputs[c.Name] = c.Name
		}
	}
	if c := table.Column(fmt.Sprint(target)); c != nil && c.Task != "" {
		build(t, with(with(section, table.Options()), object{"missing": "median", "inputs": inputs, "image": object{"size": 1}}), root)
	}
	return table
}

// noise returns a number below 1000 that is unrelated to i and to those of other streams.
func noise(stream, i int) int {
	h := uint64(i+1)*0x9e3779b97f4a7c15 + uint64(stream)*0xd1b54a32d192ed03
	return int((h ^ h>>29) * 0xbf58476d1ce4e5b9 >> 40 % 1000)
}

func oneOf(values ...string) func(int) string {
	return func(i int) string { return values[noise(9, i)%len(values)] }
}

func formatted(format string, f func(int) int) func(int) string {
	return func(i int) string { return fmt.Sprintf(format, f(i)) }
}

func TestInferredTypes(t *testing.T) {
	tier.Compute(t)
	row, random, few := func(i int) int { return i }, func(i int) int { return noise(1, i) }, func(i int) int { return noise(1, i) % 5 }
	except := func(every int, stray string, f func(int) string) func(int) string {
		return func(i int) string { return []string{stray, f(i)}[min(i%every, 1)] }
	}
	for _, c := range []struct {
		name  string
		field func(int) string
		want  string // type, missing and invalid values
	}{
		{"price", formatted("%d.5", random), "number 0 0"},
		{"euros", formatted("%d,50 €", random), "number 0 0"},
		{"blanks", except(50, " ", formatted("%d", random)), "number 4 0"},
		{"markers", except(4, "?", formatted("%d", random)), "number 50 0"},
		{"strays", except(10, "refused", formatted("%d", random)), "number 20 20"},
		{"children", oneOf("0", "1", "2", "3+"), "category 0 0"},
		{"term", oneOf("30 days", "60 days", "90 days"), "category 0 0"},
		{"wait", except(50, "1 day", formatted("%d days", random)), "number 0 0"},
		{"start", func(i int) string { return fmt.Sprintf("%02d:%02d", noise(1, i)%24, noise(4, i)%60) }, "number 0 0"},
		{"length", func(i int) string { return fmt.Sprintf("%dh %dm", noise(1, i)%9, noise(4, i)%60) }, "number 0 0"},
		{"weight", formatted("%d kg", random), "number 0 0"},
		{"pounds", except(50, "900 lb", formatted("%d kg", random)), "number 4 4"},
		{"both", func(i int) string { return fmt.Sprint(noise(1, i)%20, oneOf(" kg", " lb")(i)) }, "category 0 0"},
		{"thousands", except(3, "800", formatted("%d.5k", func(i int) int { return noise(1, i) % 20 })), "category 0 0"},
		{"loan", oneOf("36 months", "60 months"), "category 0 0"},
		{"seat", formatted("%dB", func(i int) int { return noise(1, i) % 30 }), "category 0 0"},
		{"rank", formatted("%dth", func(i int) int { return 4 + noise(1, i)%16 }), "category 0 0"},
		{"gaps", formatted("%d", func(i int) int { return 70001 + i + i/3 }), "ignore 0 0"},
		{"newest", formatted("%d", func(i int) int { return 900 - i - i/3 }), "ignore 0 0"},
		{"age", formatted("%d", row), "number 0 0"},
		{"dose", formatted("%d", func(i int) int { return 10 * i }), "number 0 0"},
		{"area_sorted", formatted("%d", func(i int) int { return 50 + i*i }), "number 0 0"},
		{"garage", oneOf("None", "Attached"), "category 0 0"},
		{"flag", except(2, "", oneOf("x")), "category 100 0"},
		{"area", formatted("%03d", few), "category 0 0"},
		{"shop_id", formatted("%d", few), "category 0 0"},
		{"paid", formatted("%d", few), "number 0 0"},
		{"city", oneOf("Paris, France", "Lyon, France", "Ulm, Germany"), "category 0 0"},
		{"answer", oneOf("I do not agree at all", "I agree for the most part"), "category 0 0"},
		{"n", formatted("%d", row), "ignore 0 0"},
		{"shuffled", formatted("%d", func(i int) int { return i * 77 % 200 }), "ignore 0 0"},
		{"year", formatted("%d", func(i int) int { return 1820 + i }), "number 0 0"},
		{"customerID", formatted("%d", func(i int) int { return 5000 + 7*i }), "ignore 0 0"},
		{"serial", formatted("%d-QX", row), "ignore 0 0"},
		{"constant", oneOf("7"), "ignore 0 0"},
		{"empty", oneOf(""), "ignore 200 0"},
		{"day", except(100, "never", oneOf("2024-01-31", "2024-02-01")), "date 2 2"},
		{"since", except(4, "N/A", oneOf("2024-01-31", "2024-02-01")), "date 50 0"},
		{"ambiguous", oneOf("01/02/2024", "03/04/2024"), "date 0 0"},
		{"compact", oneOf("20240131", "20240201"), "date 0 0"},
		{"amount", oneOf("200001", "201012"), "number 0 0"},
		{"review", formatted("it has %d good parts", random), "text 0 0"},
		{"genres", oneOf("a|b", "b", "c|a", ""), "list 0 0"},
		{"tags", oneOf("red, big", "big, old", "old", "red"), "list 0 0"},
		{"json", oneOf(`["a"]`, `["a", "b"]`, "[]"), "list 0 0"},
		{"photo", oneOf("0.png", "1.png"), "image 0 0"},
		{"absent", formatted("x%d.png", row), "ignore 0 0"},
	} {
		text := rowsOf(c.name+",z,y", 200, func(i int) string {
			return fmt.Sprintf(`"%s",%d,%d`, strings.ReplaceAll(c.field(i), `"`, `""`), noise(2, i), noise(3, i))
		})
		got := profileOf(t, text, "y").Columns[0]
		if text := fmt.Sprint(got.Type, " ", got.Missing, got.Invalid); text != c.want || got.Reason == "" || got.Leak != "" {
			t.Errorf("%s: %s (%s) with the leak %q, want %s", c.name, text, got.Reason, got.Leak, c.want)
		}
	}
}

func TestInferredTasks(t *testing.T) {
	for _, c := range []struct {
		name  string
		field func(int) string
		want  profile.Task
	}{
		{"y", oneOf("0", "1", "1.0"), profile.Binary}, {"churn", oneOf("yes", "no", ""), profile.Binary},
		{"quality", oneOf("3", "4", "5", "6"), profile.Regression}, {"label", oneOf("3", "4", "5", "6"), profile.Multiclass},
		{"species", oneOf("a", "b", "c"), profile.Multiclass}, {"topics", oneOf("a|b", "b", "c"), profile.Multilabel},
		{"y", oneOf("1"), ""}, {"y", oneOf("2024-01-01", "2024-01-02"), ""},
	} {
		table := profileOf(t, rowsOf("x,"+c.name, 100, func(i int) string { return fmt.Sprint(noise(1, i), ",", c.field(i)) }), c.name)
		if got := table.Columns[1]; got.Task != c.want || c.want == "" && len(table.Warnings) == 0 {
			t.Errorf("%s with %v: task %q, want %q; warnings %v", c.name, got.Examples, got.Task, c.want, table.Warnings)
		}
	}
}

func TestLeaks(t *testing.T) {
	text := rowsOf("a,b,copy,root,near,y,size,class", 6000, func(i int) string { // more rows than the sample has
		a, b := noise(1, i), noise(2, i)
		y := a + b
		return fmt.Sprintf("%d,%d,%d.0,%v,%d,%d,s%d,%v", a, b, y, -math.Sqrt(float64(y)), y+noise(3, i)/100, y, y/100, y >= 1000)
	})
	const none, sum, separates = `^$`, `^a \+ b equals .*"y"`, `separates .*"class"`
	for target, want := range map[string][]string{
		"y":     {sum, sum, `copy .*"y"`, `monotone .*"y"`, none, none, none, none},
		"class": {none, none, separates, separates, separates, separates, `determines .*"class"`, none},
	} {
		var got []string
		for _, c := range profileOf(t, text, target).Columns {
			got = append(got, c.Leak)
		}
		if !slices.EqualFunc(want, got, matches) {
			t.Errorf("leaks of %s:\n%q\nwant matches of\n%q", target, got, want)
		}
	}
}

func TestProfileDetectsTheDialect(t *testing.T) {
	for text, want := range map[string]string{
		"a;b\n1,5;x\n2,5;y\n":                      "; true a 2",
		"a\tb\n1\tx, y\n2\tz\n":                    "\t true a 2",
		"Report\na,b\n1,2\n3,4\n":                  ", true a 2",
		"39, Male, 7\n50, Male, 8\n38, Other, 9\n": ", false c1 3",
		"land,2019,2020\nA,1,2\nB,3,4\n":           ", true land 2",
		"a\n1\n2\n":                                ", true a 2",
	} {
		table := profileOf(t, text, nil)
		if got := fmt.Sprint(table.Separator, " ", table.Header, " ", table.Columns[0].Name, " ", table.Rows); got != want {
			t.Errorf("%q is read as %q, want %q", text, got, want)
		}
	}
	if table := profileOf(t, "1.5;a\n2.5;a\n3.5;b\n", "c2"); table.Header || table.Columns[1].Task != profile.Binary {
		t.Errorf("a target without a header: %+v", table)
	}
}

func TestTheProfileCountsAllWordsOfLongTexts(t *testing.T) {
	table := "article,topic\n"
	for i := range 20 {
		table += fmt.Sprintf("n%03d%s,%c\n", i, strings.Repeat(" word", 439), 'a'+i%2)
	}
	c := profileOf(t, table, "topic").Column("article")
	if c.Words != 440 {
		t.Errorf("%v words, want 440", c.Words)
	}
	if c.LeadingWords != 103 { // Each word takes five bytes with its space.
		t.Errorf("%v words in the first 512 bytes, want 103", c.LeadingWords)
	}
}
