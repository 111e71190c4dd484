package dataset

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// visits are two series that begin at 1 and at 100, in a file sorted by date. A misses the
// 5th of January, and two rows are exchanged.
const visits = `day,shop,n
2024-01-01,A,1
2024-01-01,B,100
2024-01-02,A,2
2024-01-02,B,101
2024-01-04,A,4
2024-01-03,A,3
2024-01-03,B,102
2024-01-06,A,6
2024-01-07,A,7
2024-01-08,A,8
`

var visitSection = map[string]any{"format": "series", "train": "t.csv", "target": "n", "window": 2, "time": "day", "by": "shop", "missing": "drop",
	"normalise": "none", "normalise_target": "none"}

// windowsOf writes records as "1 2>3": the inputs and the target.
func windowsOf(b *nn.Batch, records int) string {
	var out []string
	width := len(b.Inputs[0].F32) / max(records, 1)
	for i := range records {
		text := strings.Trim(fmt.Sprint(b.Inputs[0].F32[i*width:(i+1)*width]), "[]")
		if len(b.Targets[0].F32) > 0 {
			text += fmt.Sprint(">", b.Targets[0].F32[i])
		}
		out = append(out, text)
	}
	return strings.Join(out, ", ")
}

func TestWindows(t *testing.T) {
	for name, c := range map[string]struct {
		change map[string]any
		text   string
		want   string
		test   string
	}{
		"within a series":      {nil, visits, "1 2>3, 2 3>4, 6 7>8, 100 101>102", ""},
		"last value":           {map[string]any{"missing": "last"}, visits, "1 2>3, 2 3>4, 4 6>7, 6 7>8, 100 101>102", ""},
		"zero":                 {map[string]any{"missing": "zero"}, visits, "1 2>3, 2 3>4, 0 6>7, 6 7>8, 100 101>102", ""},
		"horizon":              {map[string]any{"missing": "last", "horizon": 2}, visits, "1 2>4, 3 4>6, 4 6>8", ""},
		"fraction":             {map[string]any{"test": map[string]any{"fraction": 0.4}, "missing": "last", "window": 1}, visits, "1>2, 2>3, 3>4, 100>101", "6>7, 7>8, 101>102"},
		"neighbours all":       {map[string]any{"regular": false}, visits, "1 2>3, 2 3>4, 3 4>6, 4 6>7, 6 7>8, 100 101>102", ""},
		"series an input":      {map[string]any{"columns": map[string]any{"shop": "category"}, "window": 1}, visits[:75], "1 0 1>2, 0 1 100>101", ""},
		"months":               {map[string]any{"by": nil}, "day,n\n2024-01-31,1\n2024-02-29,2\n2024-03-31,3\n2024-04-30,4\n2024-06-30,6\n2024-07-31,7\n", "1 2>3, 2 3>4", ""},
		"German hours":         {map[string]any{"by": nil}, "day;n\n1.2.2024 22:00;1\n1.2.2024 23:00;2\n2.2.2024 0:00;3\n2.2.2024 1:00;4\n2.2.2024 3:00;6\n", "1 2>3, 2 3>4", ""},
		"workdays":             {map[string]any{"by": nil}, "day,n\n2024-01-04,1\n2024-01-05,2\n2024-01-08,3\n2024-01-09,4\n2024-01-10,5\n2024-01-12,7\n", "1 2>3, 2 3>4, 3 4>5", ""},
		"numbers":              {map[string]any{"by": nil}, "day,n\n10,1\n30,3\n20,2\n40,4\n60,6\n", "1 2>3, 2 3>4", ""},
		"two columns":          {map[string]any{"by": nil, "time": []any{"day", "hour"}}, "day,hour,n\n1/31/2024,22:00,1\n1/31/2024,23:00,2\n2/1/2024,00:00,3\n", "1 2>3", ""},
		"missing values":       {map[string]any{"by": nil}, "day,n\n1,1\n2,2\n3,3\n4,\n5,5\n6,6\n7,7\n", "1 2>3, 5 6>7", ""},
		"missing values, last": {map[string]any{"by": nil, "missing": "last"}, "day,n\n1,1\n2,2\n3,3\n4,\n5,5\n6,6\n7,7\n", "1 2>3, 3 3>5, 3 5>6, 5 6>7", ""},
		"no time":              {map[string]any{"by": nil, "time": nil, "columns": map[string]any{"day": "ignore"}, "missing": "last"}, "day,n\n1,1\n2,\n3,3\n3,4\n", "1 1>3, 1 3>4", ""},
		"first value missing":  {map[string]any{"by": nil, "missing": "last"}, "day,n\n1,\n2,2\n3,4\n", "3 2>4", ""},
		"empty rows":           {map[string]any{"by": nil}, "day,n\n1,1\n,\n2,2\n3,3\n", "1 2>3", ""},
	} {
		t.Run(name, func(t *testing.T) {
			root := writeFiles(t, map[string][]byte{"t.csv": []byte(c.text)})
			spec, train, test := build(t, with(visitSection, c.change), root)
			if got := windowsOf(all(t, open(t, spec, root, train, "")), int(train.Records)); got != c.want {
				t.Errorf("\n%s\nwant\n%s", got, c.want)
			}
			if test != nil {
				if got := windowsOf(all(t, open(t, spec, root, test, "")), int(test.Records)); got != c.test {
					t.Errorf("test\n%s\nwant\n%s", got, c.test)
				}
			}
		})
	}
}

// What cannot be put in order is an error that says what to do.
func TestBadTimes(t *testing.T) {
	for text, want := range map[string]string{
		"2024-01-01,1\n2024-01-02,1\n2024-01-05,1\n2024-01-06,1\n": "t.csv: line 4: 2 points .*missing before 2024-01-05.* 1 gap.*`--set data.missing=drop`.*last, mean or zero",
		"2024-01-01,1\n2024-01-02,1\n2024-01-01,1\n":               `t.csv: line 4: .*same time.* line 2\b.*remove.*data\.by`,
		"01/02/2024,1\n02/02/2024,1\n03/02/2024,1\n":               "t.csv: .*01/02/2024.*`--set data.dates=dmy`.*`--set data.dates=mdy`",
		"10:00,1\n11:00,1\n":                                       `t.csv: line 2: column "day": "10:00" is a time of day without a date; add the date column too`,
		"soon,1\n":                                                 `t.csv: line 2: column "day": "soon" is not a time; correct it`,
		"1,1\n2024-01-01,1\n":                                      `t.csv: line 3: column "day": "2024-01-01" has a different format than other times`,
		"1,1\n,2\n":                                                `t.csv: line 3: column "day": "" is not a time`,
	} {
		root := writeFiles(t, map[string][]byte{"t.csv": []byte("day,n\n" + text)})
		_, _, err := Build(t.Context(), decodeSpec(t, with(visitSection, map[string]any{"by": nil, "missing": nil})), root)
		if err == nil || !matches(want, err.Error()) {
			t.Errorf("%s gives %v\nwant %s", text, err, want)
		}
	}
	root := writeFiles(t, map[string][]byte{"t.csv": []byte(visits)})
	_, _, err := Build(t.Context(), decodeSpec(t, with(visitSection, map[string]any{"by": "shops"})), root)
	if err == nil || !strings.Contains(err.Error(), `data.by: t.csv has no column "shops"; did you mean "shop"?`) {
		t.Error(err)
	}
}

// New rows are predicted series by series. A window that cannot be says why, and the others
// are not touched. The step and the order of day and month are those of the training data.
func TestNewWindows(t *testing.T) {
	root := writeFiles(t, map[string][]byte{
		"t.csv":   []byte("day,shop,n\n12/30/2023,A,1\n12/31/2023,A,2\n1/1/2024,A,3\n1/2/2024,A,4\n"),
		"new.csv": []byte("day,shop,n\n1/2/2024,A,8\n1/1/2024,A,9\n1/1/2024,B,1\n1/5/2024,A,5\n1/6/2024,A,?\n1/7/2024,A,7\n1/8/2024,A,8\n"),
	})
	for missing, want := range map[string][]string{
		"drop": {"1 2 1/2/2024 9 8", "3 5 1/5/2024 2 points in time are missing before 2024-01-05; fill in what the window needs",
			`3 6 1/6/2024 column "n" is missing ("?"); fill it in`, `4 7 1/7/2024 column "n" is missing ("?")`, "5 8 1/8/2024 7 8", `2 4 1/1/2024 series "B" has 1 row, but the model reads a window of 2`},
		"last": {"1 2 1/2/2024 9 8", "3 5 1/5/2024 8 5", "3 6 1/6/2024 5 5", "4 7 1/7/2024 5 7", "5 8 1/8/2024 7 8", `2 4 1/1/2024 series "B" has 1 row`},
	} {
		spec, train, _ := build(t, with(visitSection, map[string]any{"missing": missing}), root)
		s, err := StreamRecords(spec, filepath.Join(root, "new.csv"), fitOf(train))
		if err != nil {
			t.Fatal(err)
		}
		s.Keep = []string{"day"}
		var got []string
		b := s.NewBatch(1)
		err = s.Each(t.Context(), func(r *Record) error {
			text := fmt.Sprintf("%d %d %s ", r.Number, r.Line, r.Kept[0])
			if r.Err != nil {
				text += r.Err.Msg
			} else {
				s.Put(b, 0, r)
				text += windowsOf(b, 1)
			}
			got = append(got, text)
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
		for i := range max(len(got), len(want)) {
			if i >= len(got) || i >= len(want) || !strings.HasPrefix(got[i], want[i]) {
				t.Errorf("missing: %s\n%s\nwant\n%s", missing, strings.Join(got, "\n"), strings.Join(want, "\n"))
				break
			}
		}
	}
}

// The naive forecast is measured on the windows of each set: of numbers in the units of the
// file, of classes by their share.
func TestNaiveForecast(t *testing.T) {
	root := writeFiles(t, map[string][]byte{"t.csv": []byte("day,n,w\n1,10,sun\n2,12,sun\n3,11,rain\n4,11,rain\n5,15,sun\n6,,sun\n7,18,sun\n")})
	section := with(visitSection, map[string]any{"by": nil, "normalise_target": "standard", "missing": "last", "columns": map[string]any{"w": "ignore"}, "window": 1})
	_, train, _ := build(t, section, root)
	for name, want := range map[string]float64{"mae": 10. / 5, "rmse": 2.4494897, "r2": 1 - 30/37.2} { // errors 2, 1, 0, 4, 3
		if got := train.Naive[name]; got < want-1e-5 || got > want+1e-5 {
			t.Errorf("%s %v, want %v", name, got, want)
		}
	}
	_, train, _ = build(t, with(section, map[string]any{"target": "w", "columns": map[string]any{"w": "category", "n": "ignore"}}), root)
	if diff := cmp.Diff(map[string]float64{"accuracy": 4. / 6}, train.Naive); diff != "" {
		t.Error(diff)
	}
}

// The order of the rows in the file does not matter.
func TestOrderOfRows(t *testing.T) {
	lines := strings.SplitAfter(strings.TrimSpace(visits)+"\n", "\n")
	head, lines := lines[0], lines[1:len(lines)-1]
	random := rand.New(rand.NewPCG(1, 2))
	want := ""
	for range 20 {
		root := writeFiles(t, map[string][]byte{"t.csv": []byte(head + strings.Join(lines, ""))})
		spec, train, _ := build(t, with(visitSection, map[string]any{"missing": "last"}), root)
		windows := strings.Split(windowsOf(all(t, open(t, spec, root, train, "")), int(train.Records)), ", ")
		slices.Sort(windows)
		if got := strings.Join(windows, ", "); want == "" {
			want = got
		} else if got != want {
			t.Fatalf("%s\ngives %s\nwant  %s", strings.Join(lines, ""), got, want)
		}
		random.Shuffle(len(lines), func(i, j int) { lines[i], lines[j] = lines[j], lines[i] })
	}
}

// A window of Go values is filled in as that of a file.
func TestValuesOfWindow(t *testing.T) {
	root := writeFiles(t, map[string][]byte{"t.csv": []byte(visits)})
	spec, train, _ := build(t, with(visitSection, map[string]any{"missing": "last"}), root)
	v, err := NewValues(spec, fitOf(train))
	if err != nil {
		t.Fatal(err)
	}
	_, b := streamed(t, v.Stream([]map[string]any{{"n": 7}, {"n": nil}}))
	if got := windowsOf(b, 1); got != "7 7" {
		t.Error(got)
	}
}

// Gaps and steps back are reported, also if no column of time is named.
func TestWarningsOfTime(t *testing.T) {
	root := writeFiles(t, map[string][]byte{"t.csv": []byte(visits), "even.csv": []byte("id,day,n\n7,1/1/2024,1\n5,2/1/2024,2\n6,3/1/2024,3\n")})
	count := "no,day,n\n"
	for i := range 60 {
		count += fmt.Sprintf("%d,%d,%d\n", i*i%7, i%30, i)
	}
	if err := os.WriteFile(filepath.Join(root, "count.csv"), []byte(count), 0o644); err != nil {
		t.Fatal(err)
	}
	plain := with(visitSection, map[string]any{"time": nil, "by": nil, "columns": map[string]any{"day": "ignore", "shop": "ignore", "id": "ignore"}})
	for name, c := range map[string]struct {
		section map[string]any
		want    []string
	}{
		"sorted": {visitSection, []string{"data.time: t.csv: line 7: .*earlier.*sorted",
			"data.time: t.csv: line 9: .* a gap .* data.missing .drop.",
			"data.missing: t.csv: 2 of 6 windows .*left out.*missing value.*fill in"}},
		"not named": {with(plain, map[string]any{"columns": map[string]any{"day": "ignore", "shop": "ignore"}}),
			[]string{"data.time: t.csv: column \"day\" .* evenly spaced.*`--set data.time=day`.* data.by"}},
		"counted": {with(plain, map[string]any{"train": "count.csv", "columns": map[string]any{"day": "ignore", "no": "ignore"}}),
			[]string{"data.time: count.csv: column \"day\" .* evenly spaced.*`--set data.time=day`.* data.by"}},
		"even": {with(plain, map[string]any{"train": "even.csv", "columns": map[string]any{"day": "ignore", "id": "ignore"}, "window": 1}), nil},
	} {
		_, seen, err := Inspect(t.Context(), decodeSpec(t, c.section), root)
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		for _, w := range seen.Warnings {
			got = append(got, w.String())
		}
		if !slices.EqualFunc(c.want, got, matches) {
			t.Errorf("%s: the warnings are %q, want matches of %q", name, got, c.want)
		}
		if b := seen.Baseline; b == nil || !strings.HasPrefix(b.String(), "to beat: always predicting the last value has rmse ") {
			t.Errorf("%s: %v", name, b)
		}
	}
}
