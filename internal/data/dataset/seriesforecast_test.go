package dataset

import (
	"fmt"
	"math"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

var plainSeries = map[string]any{"format": "series", "train": "t.csv", "target": "n", "window": 2, "time": "t", "normalise": "none", "normalise_target": "none"}

// counting returns a table of days in January 2024 from first to last, on which n is the day.
func counting(first, last int) string {
	text := "t,n\n"
	for d := first; d <= last; d++ {
		text += fmt.Sprintf("2024-01-%02d,%d\n", d, d)
	}
	return text
}

// recordsOf writes records as "1 2>3 4": the inputs and the targets.
func recordsOf(b *nn.Batch, records int) string {
	var out []string
	for i := range records {
		row := func(v []float32) string { return strings.Trim(fmt.Sprint(v[i*len(v)/records:][:len(v)/records]), "[]") }
		out = append(out, row(b.Inputs[0].F32)+">"+row(b.Targets[0].F32))
	}
	return strings.Join(out, ", ")
}

// splitsOf returns the records of the training, validation and test set, as far as there are any.
func splitsOf(t *testing.T, section map[string]any, files map[string]string) (splits []string) {
	t.Helper()
	content := map[string][]byte{}
	for name, text := range files {
		content[name] = []byte(text)
	}
	root, spec := writeFiles(t, content), decodeSpec(t, with(plainSeries, section))
	built, err := BuildAll(t.Context(), spec, root)
	if err != nil {
		return []string{err.Error()}
	}
	for _, m := range []*shard.Manifest{built.Train, built.Validation, built.Test} {
		if m != nil {
			splits = append(splits, recordsOf(all(t, open(t, spec, root, m, "")), int(m.Records)))
		}
	}
	return splits
}

// promotions is a series whose column p is known one step beyond the last target.
const promotions = "t,p,n\n1,0,1\n2,1,2\n3,0,3\n4,1,4\n5,1,\n"

func TestForecastRecords(t *testing.T) {
	type fields = map[string]any
	for name, c := range map[string]struct {
		section fields
		text    string
		want    []string
	}{
		"steps":       {fields{"horizon": []any{1, 2}}, counting(1, 5), []string{"1 2>3 4, 2 3>4 5"}},
		"later steps": {fields{"horizon": []any{2, 3}}, counting(1, 5), []string{"1 2>4 5"}},
		"columns":     {fields{"horizon": []any{1, 2}, "target": []any{"n", "m"}}, "t,x,m,n\n1,7,10,1\n2,8,20,2\n3,9,30,3\n4,9,40,4\n", []string{"1 10 7 2 20 8>3 30 4 40"}},
		"stride":      {fields{"stride": 2}, counting(1, 7), []string{"1 2>3, 3 4>5, 5 6>7"}},
		"known":       {fields{"known": "p"}, promotions, []string{"1 0 1 2 1 0>3, 2 1 0 3 0 1>4"}},
		"known steps": {fields{"known": "p", "horizon": []any{1, 2}}, promotions, []string{"1 0 0 2 1 1>3 4"}},
		"calendar":    {fields{"calendar": "weekday", "window": 1}, counting(6, 8), []string{"6 0 0 0 0 0 0 1>7, 7 1 0 0 0 0 0 0>8"}},
		"missing step": {fields{"horizon": []any{1, 2}, "missing": "last"}, "t,n\n1,1\n2,2\n3,3\n5,5\n6,6\n7,7\n",
			[]string{"1 2>3 NaN, 2 3>NaN 5, 3 5>6 7"}},
		"fractions": {fields{"test": fields{"fraction": 0.25}, "validation": fields{"fraction": 0.3}}, counting(1, 8),
			[]string{"1 2>3, 2 3>4", "3 4>5, 4 5>6", "5 6>7, 6 7>8"}},
		"counts": {fields{"test": fields{"last": 2}, "validation": fields{"last": 3}, "horizon": []any{1, 2}}, counting(1, 9),
			[]string{"1 2>3 4", "3 4>5 6, 4 5>6 7", "6 7>8 9"}},
		"dates": {fields{"test": fields{"from": "2024-01-07"}, "validation": fields{"from": "6 Jan 2024"}, "horizon": 2}, counting(1, 7),
			[]string{"1 2>4, 2 3>5", "3 4>6", "4 5>7"}},
		"doubled hour": {nil, "t,n\n2023-10-29 01:00,1\n2023-10-29 02:00,2\n2023-10-29 02:00,3\n2023-10-29 03:00,4\n2023-10-29 04:00,5\n", []string{"1 2>3, 2 3>4, 3 4>5"}},
		"doubled half hours": {nil, "t,n\n2023-11-05 00:30,1\n2023-11-05 01:00,2\n2023-11-05 01:30,3\n2023-11-05 01:00,4\n2023-11-05 01:30,5\n2023-11-05 02:00,6\n",
			[]string{"1 2>3, 2 3>4, 3 4>5, 4 5>6"}},
		"skipped hour":  {nil, "t,n\n2024-03-31 00:00,1\n2024-03-31 01:00,2\n2024-03-31 03:00,3\n2024-03-31 04:00,4\n", []string{"1 2>3, 2 3>4"}},
		"compact hours": {nil, "t,n\n2023110622,1\n2023110623,2\n2023110700,3\n2023110701,4\n", []string{"1 2>3, 2 3>4"}},
		"ISO weeks":     {nil, "t,n\n2020-W52,1\n2020-W53,2\n2021-W01,3\n", []string{"1 2>3"}},
	} {
		if diff := cmp.Diff(c.want, splitsOf(t, c.section, map[string]string{"t.csv": c.text})); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}

func TestForecastRecordsAreRefused(t *testing.T) {
	type fields = map[string]any
	for name, c := range map[string]struct {
		section    fields
		text, want string
	}{
		"short window": {fields{"known": "p", "horizon": []any{1, 3}}, promotions, `^data\.window: .* 2 rows .* 3 steps .*data\.known.*data\.calendar.*data\.window .*at least 3$`},
		"no date":      {fields{"test": fields{"from": "soon"}}, counting(1, 7), `^data\.test\.from: "soon" .*format.* 2024-01-07`},
		"too late":     {fields{"test": fields{"from": "2025-01-01"}}, counting(1, 7), `^t\.csv: no rows .*skip, take, fraction, last and from`},
		"too few":      {fields{"test": fields{"last": 1}, "horizon": []any{1, 2}}, counting(1, 7), `^t\.csv: .*too short.* 2 rows after 2 .*hold out more`},
		"doubled on a Monday": {nil, "t,n\n2023-10-30 01:00,1\n2023-10-30 02:00,2\n2023-10-30 02:00,3\n",
			`^t\.csv: line 4: .*same time.* line 3\b.*remove.*data\.by.*--set data\.period=hour`},
	} {
		if got := splitsOf(t, c.section, map[string]string{"t.csv": c.text}); len(got) != 1 || !matches(c.want, got[0]) {
			t.Errorf("%s: got %q, want an error that matches %s", name, got, c.want)
		}
	}
}

// Windows reach back into the file before theirs only if it ends just where they begin.
func TestWindowsReachIntoEarlierFiles(t *testing.T) {
	for _, c := range []struct{ validation, test, want string }{
		{counting(4, 4), counting(5, 6), "3 4>5, 4 5>6"},
		{counting(4, 4), counting(6, 8), "6 7>8"},
		{counting(4, 4), counting(3, 5), "3 4>5"},
	} {
		got := splitsOf(t, map[string]any{"validation": "v.csv", "test": "e.csv"}, map[string]string{"t.csv": counting(1, 3), "v.csv": c.validation, "e.csv": c.test})
		if diff := cmp.Diff([]string{"1 2>3", "2 3>4", c.want}, got); diff != "" {
			t.Error(diff)
		}
	}
}

// A job that an older version submitted keeps its records.
func TestOlderFitKeepsTestWindows(t *testing.T) {
	root := writeFiles(t, map[string][]byte{"t.csv": []byte(counting(1, 8))})
	spec, _, test := build(t, with(plainSeries, map[string]any{"test": map[string]any{"fraction": 0.5}}), root)
	test.Fit.Forecast = nil
	s, err := StreamSplit(spec, root, test)
	if err != nil {
		t.Fatal(err)
	}
	if _, b := streamed(t, s); windowsOf(&nn.Batch{Inputs: []nn.Column{{F32: b.Inputs[0].F32[:4]}}, Targets: []nn.Column{{F32: b.Targets[0].F32[:2]}}}, 2) != "5 6>7, 6 7>8" {
		t.Error(b.Inputs[0].F32, b.Targets[0].F32)
	}
}

// seriesText returns a table of n days for each of the functions, which are its series.
func seriesText(n int, series ...func(day int) float64) []byte {
	text := "t,s,n\n"
	for s, f := range series {
		for d := range n {
			text += fmt.Sprintf("%d,%d,%g\n", d, s, f(d))
		}
	}
	return []byte(text)
}

func weekly(level, growth float64) func(int) float64 {
	return func(d int) float64 {
		return level*(1+[]float64{0, 1, 3, 2, 5, 9, 4}[d%7]/20+float64(d*d%5)/500) + growth*float64(d)
	}
}

func TestSeasonAndScalingFromData(t *testing.T) {
	walk := func(d int) float64 { return math.Sin(float64(d)/9) + math.Sin(float64(d)/23) }
	for name, c := range map[string]struct {
		text    []byte
		section map[string]any
		want    ForecastSummary
	}{
		"steady":   {seriesText(140, weekly(10, 0), weekly(20, 0)), nil, ForecastSummary{Season: 7, Scaling: "global"}},
		"sizes":    {seriesText(140, weekly(10, 0), weekly(1e5, 0)), nil, ForecastSummary{Season: 7, Scaling: "window"}},
		"trend":    {seriesText(140, weekly(10, 1)), nil, ForecastSummary{Season: 7, Scaling: "window"}},
		"given":    {seriesText(140, weekly(10, 1)), map[string]any{"scaling": "global", "season": 3}, ForecastSummary{Season: 3, Scaling: "global"}},
		"unscaled": {seriesText(140, weekly(10, 1)), map[string]any{"normalise_target": "none"}, ForecastSummary{Season: 7, Scaling: "global"}},
		"smooth":   {seriesText(300, walk), nil, ForecastSummary{Season: 1, Scaling: "global"}},
	} {
		section := with(with(plainSeries, map[string]any{"by": "s", "window": 14, "normalise_target": nil}), c.section)
		_, seen, err := Inspect(t.Context(), decodeSpec(t, section), writeFiles(t, map[string][]byte{"t.csv": c.text}))
		if err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(&c.want, seen.Forecast); diff != "" {
			t.Errorf("%s: %s", name, diff)
		}
	}
}

// Scaled by window, series of any size give the same records, and the scaling restores their units.
func TestWindowScaling(t *testing.T) {
	root := writeFiles(t, map[string][]byte{"t.csv": seriesText(28, weekly(10, 0), weekly(1e7, 0), func(int) float64 { return 0 })})
	spec, m, _ := build(t, with(plainSeries, map[string]any{"by": "s", "window": 7, "horizon": []any{1, 2}, "scaling": "window"}), root)
	b, each := all(t, open(t, spec, root, m, "")), int(m.Records)/3
	if diff := cmp.Diff(b.Inputs[0].F32[:7*each], b.Inputs[0].F32[7*each:14*each], cmpopts.EquateApprox(0, 1e-5)); diff != "" {
		t.Error(diff)
	}
	for i, y := range b.Targets[0].F32 {
		record := i / 2
		want := weekly([]float64{10, 1e7, 0}[record/each], 0)(record%each + 7 + i%2)
		if got := float64(y*b.Scaling[2*record] + b.Scaling[2*record+1]); !(math.Abs(got-want) <= 1e-6*want) {
			t.Fatalf("target %d is %v, want %v", i, got, want)
		}
	}
	if seasonal, last := m.Naive[shard.SeasonalPrefix+"mae"], m.Naive["mae"]; !(0 < seasonal && seasonal < last/10) {
		t.Errorf("naive forecasts: %v", m.Naive)
	}
}

// forecastsOf trains on a table and writes the forecast records of another as "series: times: inputs".
func forecastsOf(t *testing.T, section map[string]any, train, history string) (got []string) {
	t.Helper()
	root := writeFiles(t, map[string][]byte{"t.csv": []byte(train), "new.csv": []byte(history)})
	spec, m, _ := build(t, with(plainSeries, section), root)
	s, err := StreamRecords(spec, filepath.Join(root, "new.csv"), fitOf(m))
	if err != nil {
		t.Fatal(err)
	}
	b := s.NewBatch(1)
	if err := s.Each(t.Context(), func(r *Record) error {
		if r.Err != nil {
			got = append(got, r.Err.Msg)
			return nil
		}
		s.Put(b, 0, r)
		got = append(got, fmt.Sprintf("%s: %s to %s: %v", r.Forecast.Series, r.Forecast.Time(0), r.Forecast.Time(r.Forecast.Steps-1), b.Inputs[0].F32))
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	return got
}

func TestForecastTimes(t *testing.T) {
	for times, want := range map[string]string{
		"2023-09|2023-10|2023-11|2023-12":                                             "2024-01-01 to 2024-02-01",
		"2023-09-30|2023-10-31|2023-11-30|2023-12-31":                                 "2024-01-31 to 2024-02-29",
		"2023-Q1|2023-Q2|2023-Q3|2023-Q4":                                             "2024-01-01 to 2024-04-01",
		"2024-01-01|2024-01-02|2024-01-03|2024-01-04":                                 "2024-01-05 to 2024-01-08", // workdays
		"2024-01-06|2024-01-07|2024-01-08|2024-01-09":                                 "2024-01-10 to 2024-01-11",
		"2024010119|2024010120|2024010121|2024010122":                                 "2024-01-01 23:00:00 to 2024-01-02 00:00:00",
		"2024-01-01 9:00+01|2024-01-01 9:15+01|2024-01-01 9:30+01|2024-01-01 9:45+01": "2024-01-01 10:00:00+01:00 to 2024-01-01 10:15:00+01:00",
		"2020|2021|2022|2023":                                                         "2024 to 2025",
	} {
		text := "t,n\n" + strings.ReplaceAll(times, "|", ",1\n") + ",1\n"
		if diff := cmp.Diff([]string{": " + want + ": [1 1]"}, forecastsOf(t, map[string]any{"horizon": []any{1, 2}}, text, text)); diff != "" {
			t.Errorf("%s: %s", times, diff)
		}
	}
}

// A history gives one record per series, and its rows of the future supply the known columns.
func TestForecastOfHistory(t *testing.T) {
	const train = "t,s,p,n\n1,A,0,1\n2,A,1,2\n3,A,0,3\n4,A,1,6\n"
	const history = "t,s,p,n\n1,A,0,1\n2,A,1,2\n3,A,0,3\n4,A,7,\n5,A,8,\n6,A,9,\n" + "1,B,0,1\n2,B,1,2\n3,B,7,\n" + "1,C,1,5\n2,C,7,\n3,C,8,\n" + "1,D,1,\n"
	const lacking = `series "B" has no value of the known column "p" for 4; add rows with the known columns and empty targets for the next 2 steps`
	for missing, short := range map[string]string{"error": `series "C" has 1 row, but the model reads a window of 2`, "last": "C: 2 to 3: [3 0.5 7 5 1 8]"} {
		got := forecastsOf(t, map[string]any{"by": "s", "known": "p", "horizon": []any{1, 2}, "missing": missing}, train, history)
		if diff := cmp.Diff([]string{"A: 4 to 5: [2 1 7 3 0 8]", lacking, short, `series "D" has 0 rows, but the model reads a window of 2`}, got); diff != "" {
			t.Errorf("missing: %s: %s", missing, diff)
		}
	}
}

func TestForecastOfValues(t *testing.T) {
	root := writeFiles(t, map[string][]byte{"t.csv": []byte("t,p,n\n2024-01-05,0,1\n2024-01-06,1,2\n2024-01-07,0,3\n")})
	spec, m, _ := build(t, with(plainSeries, map[string]any{"known": "p", "calendar": "weekday", "window": 1}), root)
	v, err := NewValues(spec, fitOf(m))
	if err != nil {
		t.Fatal(err)
	}
	type rows = []map[string]any
	var got []string
	s := v.Stream(rows{{"p": 0, "n": 1}, {"t": "2024-02-04", "p": 1, "n": 2}, {"p": 5}}, rows{{"t": "2024-02-04", "p": 1, "n": 2}}, rows{{"p": 1, "n": 2}, {"p": 5}})
	b := s.NewBatch(1)
	if err := s.Each(t.Context(), func(r *Record) error {
		if r.Err != nil {
			got = append(got, r.Err.Msg)
		} else {
			s.Put(b, 0, r)
			got = append(got, fmt.Sprint(r.Forecast.Time(0), b.Inputs[0].F32))
		}
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	want := []string{`^2024-02-05\[2 1 5 1 0 0 0 0 0 0\]$`, `no value.*known column "p" .*2024-02-05.*add rows.*empty targets.* 1 step`,
		`calendar.*last row.*date.*column "t"`}
	if !slices.EqualFunc(want, got, matches) {
		t.Errorf("got %q, want matches of %q", got, want)
	}
}

func TestFloatsFindSeriesAndTagsInTheirSpelling(t *testing.T) {
	type fields = map[string]any
	for _, id := range []string{"2e+06", "2000000"} {
		table := strings.ReplaceAll("t,s,n\n1,ID,1\n2,ID,5\n3,ID,90\n1,7,1\n2,7,2\n3,7,3\n", "ID", id)
		root := writeFiles(t, map[string][]byte{"t.csv": []byte(table)})
		check := func(section fields, float any, record func(s any) any) {
			spec, m, _ := build(t, with(fields{"train": "t.csv", "target": "n"}, section), root)
			v, err := NewValues(spec, fitOf(m))
			if err != nil {
				t.Fatal(err)
			}
			inputs := func(s any) []float32 {
				_, b := streamed(t, v.Stream(record(s)))
				return b.Inputs[0].F32
			}
			if got, want, unknown := inputs(float), inputs(id), inputs("9"); !slices.Equal(got, want) || slices.Equal(unknown, want) {
				t.Errorf("%v: %v gives %v, %s gives %v, and an unknown value %v", section, float, got, id, want, unknown)
			}
		}

		check(fields{"format": "series", "window": 2, "time": "t", "by": "s", "scaling": "window"}, 2e6,
			func(s any) any { return []fields{{"s": s, "n": 1}, {"s": s, "n": 2}} })
		check(fields{"format": "csv", "columns": fields{"s": "list"}}, []float64{2e6}, func(s any) any { return fields{"t": 1, "s": s} })
	}
}

func TestBadForecastOptions(t *testing.T) {
	type fields = map[string]any
	for want, section := range map[string]fields{
		"data.horizon: [3 1] is not a valid horizon; expected one step":            {"horizon": []any{3, 1}},
		`data.known: column "n" is a target`:                                       {"known": "n"},
		`data.known: column "t" is not an input`:                                   {"known": "t"},
		"data.calendar: calendar features require a column of evenly spaced times": {"calendar": "hour", "time": nil},
		"data.horizon: a range of steps requires a numeric target":                 {"horizon": []any{1, 2}, "columns": fields{"n": "category"}},
		"data.test: path, fraction, last and from":                                 {"test": fields{"last": 3, "fraction": 0.2}},
		"data.test.from: from requires a time column":                              {"test": fields{"from": "2024"}, "time": nil},
	} {
		if _, err := Decode(with(plainSeries, section)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v\nwant %s", err, want)
		}
	}
}
