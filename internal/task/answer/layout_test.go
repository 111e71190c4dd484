package answer

import (
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/format/parquetfile"
)

func TestOneListOfFieldsGivesEveryForm(t *testing.T) {
	l := Request{Keep: []string{"id"}, Place: Line, Files: true}.Frame(Layout{Fields: []Field{
		{Name: "size", Type: parquetfile.Float, Value: func(r Row) any { return r.Probability }},
		{Name: "ends", Type: parquetfile.Float, Columns: []string{"low", "high"}, Width: 2, Value: func(r Row) any { return r.Values }},
	}, Text: func(r Row) []string { return []string{"large"} }})
	p := &Prediction{Record: 1, Line: 3, File: "a.csv", Kept: []string{"x"}, Probability: 0.5, Values: []float64{math.Inf(-1), 2}}
	if got := fmt.Sprint(Columns(Only(Table, l.Fields))); got != "[{file 3} {line 0} {id 0} {size 2} {low 2} {high 2} {error 3}]" {
		t.Errorf("the columns are %s", got)
	}
	const place = `{"record":1,"line":3,"file":"a.csv","kept":{"id":"x"},`
	for err, want := range map[error][]string{
		nil:               {place + `"size":0.5,"ends":[null,2]}`, "a.csv,3,x,0.5,-Inf,2,", "[0.5 -Inf 2]", "a.csv line 3,x,large"},
		errors.New("bad"): {place + `"error":"bad"}`, "a.csv,3,x,,,,bad", "[]", "a.csv line 3,x,error: bad"},
	} {
		row := l.Rows(Table, p, err)[0]
		object, _ := json.Marshal(Object{Only(JSON, l.Fields), row})
		var elements []any
		for _, f := range Only(Tensor, l.Fields) {
			elements = f.Elements(elements, row)
		}
		got := []string{string(object), strings.Join(Cells(Only(Table, l.Fields), row), ","), fmt.Sprint(elements), strings.Join(l.Text(row), ",")}
		if !slices.Equal(got, want) {
			t.Errorf("got  %q\nwant %q", got, want)
		}
	}
}

// A table of several folds has the columns of the first.
func TestProbabilitiesFollowTheNamesOfClasses(t *testing.T) {
	l := Request{Top: math.MaxInt}.Outputs([]Output{{Classes: []string{"a", "b", "c"}}})
	p := &Prediction{Class: "c", Probability: 0.75, Classes: []Class{{"c", 0.75}, {"a", 0.25}}}
	if got := strings.Join(Cells(Only(Table, l.Fields), Row{Prediction: p}), ","); got != "c,0.75,0.25,0,0.75" {
		t.Error(got)
	}
}

func TestLargeCellsHaveNoExponent(t *testing.T) {
	for want, value := range map[string]any{
		"2601323.106839383": 2601323.106839383, "-1000000": -1e6, "2601323": float32(2601323), "0.1": float32(0.1), "1e-07": 1e-7, "1e+16": 1e16,
	} {
		if got := cell(value); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestKeptColumnsDoNotHideOtherColumns(t *testing.T) {
	q := Request{Keep: []string{"firm", "value", "value_kept", "line", "error", "record"}, Place: Line}
	layout := q.Frame(Layout{Fields: []Field{{Name: "value"}}})

	var got []string
	for _, f := range Only(Table, layout.Fields) {
		got = append(got, f.Names()...)
	}
	want := []string{"line", "firm", "value_kept_kept", "value_kept", "line_kept", "error_kept", "record", "value", "error"}
	if !slices.Equal(got, want) {
		t.Errorf("the table has the columns %q, want %q", got, want)
	}
}
