package dataset

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

// predictedFrom trains on a table, and returns the kept columns of the records of a history, followed by their
// warnings; or the error.
func predictedFrom(t *testing.T, section map[string]any, train, history string, keep ...string) (rows, warnings string) {
	t.Helper()
	root := writeFiles(t, map[string][]byte{"t.csv": []byte(train), "new.csv": []byte(history)})
	spec, m, _ := build(t, with(plainSeries, section), root)
	s, err := StreamRecords(spec, filepath.Join(root, "new.csv"), fitOf(m))
	if err != nil {
		t.Fatal(err)
	}
	var all []string
	s.Keep = keep
	if err := s.Each(t.Context(), func(r *Record) error {
		if r.Err != nil {
			return r.Err
		}
		for _, w := range r.Warnings {
			warnings += w.Message + "\n"
		}
		all = append(all, strings.Join(r.Kept, ","))
		return nil
	}); err != nil {
		return err.Error(), warnings
	}
	return strings.Join(all, "\n"), warnings
}

// spaced returns a table with n rows that are some hours apart, from a Monday on.
func spaced(n, hours int) string {
	text := "t,n\n"
	for i := range n {
		text += time.Date(2024, 1, 1, i*hours, 0, 0, 0, time.UTC).Format(time.DateTime) + ",1\n"
	}
	return text
}

func TestPeriodsAgreeWithPandas(t *testing.T) {
	var cases []struct{ Period, Table, Want string }
	text, err := os.ReadFile("testdata/periods/resampled.json")
	if err != nil || json.Unmarshal(text, &cases) != nil || len(cases) != 6 {
		t.Fatal(err, cases)
	}
	for _, c := range cases {
		section := map[string]any{"period": c.Period, "by": "s", "window": 1, "missing": "last",
			"combine": map[string]any{"low": "min", "high": "max", "stock": "last", "orders": "count"}}
		got, _ := predictedFrom(t, section, c.Table, c.Table, "s", "t", "n", "price", "low", "high", "stock", "orders")
		if diff := cmp.Diff(c.Want, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", c.Period, diff)
		}
	}
}

func TestRecordsOfPeriods(t *testing.T) {
	type fields = map[string]any
	const sales = "t,n\n2024-01-01,1\n2024-01-01,2\n2024-01-02,4\n2024-01-04,5\n2024-01-05,6\n2024-01-04,-7\n"
	for name, c := range map[string]struct {
		section    fields
		text, want string
	}{
		"zeros are targets":         {nil, sales, "3 4>0, 4 0>-2, 0 -2>6"},
		"held-out periods":          {fields{"test": fields{"last": 2}}, sales, "3 4>0 | 4 0>-2, 0 -2>6"},
		"skipped rows":              {fields{"train": fields{"path": "t.csv", "skip": 2}}, sales, "4 0>-2, 0 -2>6"},
		"unknown gaps":              {fields{"gaps": "missing", "missing": "last"}, sales, "4 -2>6"},
		"means":                     {fields{"combine": fields{"n": "mean"}, "missing": "last"}, sales, "4 -1>6"},
		"0 is no marker":            {fields{"missing_words": []any{"0"}}, sales, "3 4>0, 4 0>-2, 0 -2>6"},
		"local days":                {nil, "t,n\n2024-01-01T23:30-08:00,1\n2024-01-02T23:30-08:00,2\n2024-01-03T23:30-07:00,3\n", "1 2>3"},
		"date and hour":             {fields{"time": []any{"t", "h"}}, "t,h,n\n2024-01-01,9,1\n2024-01-02,9,2\n2024-01-04,9,3\n", "1 2>0, 2 0>3"},
		"steps":                     {fields{"period": "step"}, "t,n\n1,1\n1,1\n3,4\n", "2 0>4"},
		"whole weeks":               {fields{"period": "week"}, "t,n\n" + strings.SplitN(spaced(31, 24), "\n", 4)[3], "7 7>7"},
		"totals already":            {fields{"period": "quarter"}, "t,n\n2023-01,1\n2023-02,1\n2023-03,1\n2023-04,1\n2023-06,1\n2023-07,1\n2023-09,3\n", "3 2>4"},
		"the future":                {fields{"known": "p", "window": 1, "missing": "last"}, "t,p,n\n2024-01-01,1,1\n2024-01-01,3,1\n2024-01-03,4,5\n2024-01-06,9,\n", "2 2 2>0, 0 2 4>5"},
		"a last sale without units": {fields{"by": "s", "window": 1, "missing": "last"}, "t,s,n\n2024-01-01,A,1\n2024-01-02,A,\n2024-01-03,B,2\n2024-01-04,B,3\n", "1>0, 0>0, 2>3"},
		"monthly totals":            {fields{"period": "week"}, "t,n\n2024-01,1\n2024-02,1\n2024-03,1\n2024-04,1\n2024-05,1\n2024-06,1\n", "t.csv: the rows are 4 weeks apart"},
		"numbers":                   {nil, "t,n\n1,1\n2,2\n", "t.csv: the period is day, but the times are numbers"},
		"dates":                     {fields{"period": "step"}, sales, "t.csv: the period is step, but the time 2024-01-01 is not a whole number"},
		"weekly totals":             {nil, spaced(8, 7*24), "t.csv: the rows are 7 days apart, but the period is one day"},
		"a wrong year":              {nil, sales + "2924-01-01,1\n", "t.csv: the time series is almost empty: 328714 days from 2024-01-01 to 2924-01-01 have no row"},
		"a bad number":              {nil, sales + "2024-01-02,x\n", `t.csv: line 8: target "n": "x" is not a number`},
		"a wrong column":            {fields{"combine": fields{"m": "sum"}}, sales, `data.combine: t.csv has no column "m"`},
	} {
		got := strings.Join(splitsOf(t, with(fields{"period": "day"}, c.section), map[string]string{"t.csv": c.text}), " | ")
		if got != c.want && !(strings.Contains(c.want, ":") && strings.HasPrefix(got, c.want)) {
			t.Errorf("%s: %s\nwant %s", name, got, c.want)
		}
	}
}

// A series may have its first sale of the test file late; its windows still reach back.
func TestPeriodsOfATestFile(t *testing.T) {
	got := splitsOf(t, map[string]any{"period": "day", "by": "s", "test": "e.csv"}, map[string]string{
		"t.csv": "t,s,n\n2024-01-01,A,1\n2024-01-01,B,2\n2024-01-03,B,3\n", "e.csv": "t,s,n\n2024-01-05,A,4\n2024-01-04,B,5\n"})
	if diff := cmp.Diff([]string{"1 0>0, 2 0>3", "0 0>0, 0 0>4, 0 3>5, 3 5>0"}, got); diff != "" {
		t.Error(diff)
	}
}

// A history is read with the order of dates and the unit of the training file. Its incomplete last week
// is forecast, and has the known values of its rows.
func TestHistoryOfPeriods(t *testing.T) {
	table := func(days int) string {
		text := "t,p,n\n"
		for d := range days {
			text += time.Date(2024, 1, 1+d, 0, 0, 0, 0, time.UTC).Format("02/01/2006") + fmt.Sprintf(",%d,$2\n", d/7)
		}
		return text
	}
	got := forecastsOf(t, map[string]any{"period": "week", "known": "p", "window": 1}, table(28), table(10))
	if diff := cmp.Diff([]string{": 2024-01-08 to 2024-01-08: [14 0 1]"}, got); diff != "" {
		t.Error(diff)
	}
	if _, warnings := predictedFrom(t, map[string]any{"period": "week", "window": 1}, table(28), table(10)); !strings.Contains(warnings, "the last week is left out as incomplete: its rows end at 2024-01-10") {
		t.Errorf("warnings: %s", warnings)
	}
}

func TestWarningsOfPeriods(t *testing.T) {
	type fields = map[string]any
	sparse, events := "t,n\n", "t,n\n"
	for i := range 60 {
		sparse += time.Date(2024, 1, 1+i/2*5+i%2, 0, 0, 0, 0, time.UTC).Format(time.DateOnly) + ",1\n"
	}
	for i := range 300 {
		events += time.Date(2024, 1, 1, 7*i, i*i%60, 0, 0, time.UTC).Format(time.DateTime) + ",1\n"
	}
	for _, c := range []struct {
		section    fields
		text, want string
	}{
		{fields{"regular": false}, sparse, "59 % of the days have no row: rows count as evenly spaced, and forecasts are per row, not per day. If a period without rows means 0"},
		{fields{"missing": "zero"}, sparse, "59 % of the days have no row: their values count as unknown, not as 0. If a period without rows means 0, as for sales, use `--set data.period=day` and `--set data.gaps=zero`"},
		{fields{"regular": false}, events, "the days have several rows each"},
		{fields{"period": "day"}, sparse, "87 of 147 days have no row and count as 0"},
		{fields{"period": "day", "gaps": "zero"}, sparse + "2025-01-01,1\n", "there are no rows from 2024-05-27 to 2024-12-31"},
		{fields{"period": "day", "gaps": "zero"}, sparse, ""},
		{nil, spaced(60, 24), ""},
	} {
		_, seen, err := Inspect(t.Context(), decodeSpec(t, with(plainSeries, c.section)), writeFiles(t, map[string][]byte{"t.csv": []byte(c.text)}))
		if err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprint(seen.Warnings); !strings.Contains(got, c.want) || c.want == "" && strings.Contains(got, "row") {
			t.Errorf("%v: %s\nwant %s", c.section, got, c.want)
		}
	}
}

func TestHistoryOfAnotherFrequency(t *testing.T) {
	workdays, gappy := "t,n\n", counting(1, 3)+"2024-01-08,1\n2024-01-09,1\n"
	for _, day := range []int{1, 2, 3, 4, 5, 8, 9, 10, 11, 12} {
		workdays += fmt.Sprintf("2024-01-%02d,1\n", day)
	}
	for _, c := range []struct{ period, train, history, want string }{
		{"", spaced(12, 1), spaced(12, 24), "the rows are 1 day apart, but the model was trained on rows that are 1 hour apart; provide one row every 1 hour"},
		{"", spaced(12, 24), spaced(48, 1), "are 1 hour apart, but the model was trained on rows that are 1 day apart; provide one row every 1 day, or train with `--set data.period=day`"},
		{"", workdays, spaced(14, 24), "the rows include weekends, but the model was trained on workdays"},
		{"", spaced(12, 24), gappy, "the window lacks 4 of its 8 rows, so the forecast relies on filled-in values"},
		{"", spaced(12, 24), strings.Replace(counting(1, 12), "2024-01-09,9\n", "", 1), ""},
		{"day", spaced(12, 24), spaced(10*24, 1), ""},
		{"day", spaced(12, 24), gappy, ""},
		{"day", spaced(12, 24), spaced(12, 7*24), "the rows are 7 days apart, but the period is one day"},
	} {
		section := map[string]any{"window": 8, "horizon": []any{1, 2}, "missing": "last", "scaling": "window"}
		if c.period != "" {
			section["period"] = c.period
		}
		failure, warnings := predictedFrom(t, section, c.train, c.history)
		if got := failure + warnings; !strings.Contains(got, c.want) || c.want == "" && got != "" {
			t.Errorf("%q\nwant %q", got, c.want)
		}
	}
}

// Go values count as consecutive rows, so their times must agree.
func TestValuesOfAnotherFrequency(t *testing.T) {
	for period, want := range map[any]string{nil: "the rows are 7 days apart", "day": "row 2 is not exactly one day after"} {
		spec, m, _ := build(t, with(plainSeries, map[string]any{"period": period, "window": 4}), writeFiles(t, map[string][]byte{"t.csv": []byte(counting(1, 9))}))
		v, err := NewValues(spec, fitOf(m))
		if err != nil {
			t.Fatal(err)
		}
		var daily, weekly []map[string]any
		for i := range 4 {
			daily = append(daily, map[string]any{"t": fmt.Sprint("2024-03-", 1+i), "n": 1})
			weekly = append(weekly, map[string]any{"t": fmt.Sprint("2024-03-", 1+7*i), "n": 1})
		}
		var errs []*Error
		err = v.Stream(daily, weekly).Each(t.Context(), func(r *Record) error { errs = append(errs, r.Err); return nil })
		if err != nil || errs[0] != nil || errs[1] == nil || !strings.Contains(errs[1].Msg, want) {
			t.Errorf("period %v: %v, %v", period, errs, err)
		}
	}
}

func TestBadPeriodOptions(t *testing.T) {
	type fields = map[string]any
	for want, section := range map[string]fields{
		"data.gaps: this setting only applies when the rows are resampled to a period":    {"gaps": "zero"},
		"data.combine: this setting only applies when the rows are resampled to a period": {"combine": fields{"n": "mean"}},
		"data.period: a period requires a time column":                                    {"period": "day", "time": nil},
		"regular: false":                   {"period": "day", "regular": false},
		"no target is aggregated that way": {"period": "day", "gaps": "zero", "combine": fields{"n": "mean"}},
		"data.combine.t: this column is listed in data.time or data.by": {"period": "day", "combine": fields{"t": "last"}},
		"but the column is a category":                                  {"period": "day", "combine": fields{"c": "sum"}, "columns": fields{"c": "category"}},
		"data.columns.t: the time column":                               {"period": "day", "columns": fields{"t": "number"}},
	} {
		if _, err := Decode(with(plainSeries, section)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v\nwant %s", err, want)
		}
	}
}
