package model

import (
	"bytes"
	"fmt"
	"image/png"
	"maps"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
)

// examined examines a model on a table.
func examined(t *testing.T, path, table string) *Examination {
	t.Helper()
	return examinedUntil(t, path, table, time.Now().Add(time.Minute))
}

func examinedUntil(t *testing.T, path, table string, until time.Time) *Examination {
	t.Helper()
	m := open(t, path, Options{})
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "new.csv"), []byte(table), 0o600); err != nil {
		t.Fatal(err)
	}
	spec := m.Job().Data
	spec.Train.Path = "new.csv"
	train, _, err := dataset.Build(t.Context(), spec, dir)
	if err != nil {
		t.Fatal(err)
	}
	train.Fit = m.Data().Fit
	s, err := dataset.StreamSplit(spec, dir, train)
	if err != nil {
		t.Fatal(err)
	}
	e, err := m.Examine(t.Context(), s, train.Records, until)
	if err != nil {
		t.Fatal(err)
	}
	return e
}

// A classifier gets a matrix, and its worst predictions come first, with their rows.
func TestExamineClasses(t *testing.T) {
	e := examined(t, "testdata/fruit.safetensors", "weight,width,kind\n180,8,apple\n110,6,lemon\n50,4,plum\n182,8.1,plum\n178,8,apple\n")
	if e.Records != 5 || e.Of != 5 || len(e.Worst) != 5 {
		t.Fatalf("%+v", e)
	}
	apple, plum := 0, 2
	if e.Classes[apple] != "apple" || e.Confusion[apple][apple] != 2 || e.Confusion[plum][apple] != 1 || e.Confusion[plum][plum] != 1 {
		t.Errorf("classes %v, confusion %v", e.Classes, e.Confusion)
	}
	w := e.Worst[0]
	if w.Record != 3 || w.Line != 5 || w.Target != "plum" || w.Predicted != "apple" || *w.Probability > 0.1 || len(w.Fields) != 2 || w.Fields[0] != (Field{"weight", "182"}) {
		t.Errorf("the worst is %+v", w)
	}
}

// A record may be a large photo, so only a few are read after the time is over.
func TestExamineStopsInTime(t *testing.T) {
	e := examinedUntil(t, "testdata/fruit.safetensors", "weight,width,kind\n"+strings.Repeat("180,8,apple\n110,6,lemon\n50,4,plum\n", 30), time.Time{})
	if e.Records != maxCases || e.Of != 90 {
		t.Errorf("examined %d of %d records, want %d of 90", e.Records, e.Of, maxCases)
	}
}

// For a model of numbers the pairs of target and prediction are in the units of the data.
func TestExamineNumbers(t *testing.T) {
	e := examined(t, "testdata/flats.safetensors", "id,area,city,age,rent\n1,50,Bern,10,800\n2,50,Bern,10,8000\n3,60,Basel,3,900\n4,60,Chur,3,900\n")
	if len(e.Points) != 4 || math.Abs(e.Points[1][0]-8000) > 0.01 || e.Points[0][1] != e.Points[1][1] || e.Points[0][1] < 500 || e.Points[0][1] > 1200 {
		t.Errorf("points %v", e.Points)
	}
	if w := e.Worst[0]; w.Record != 1 || w.Target != "8000" || e.Confusion != nil {
		t.Errorf("the worst is %+v", w)
	}
}

// The plotted points come from the whole table, and include the worst prediction although it is near the end.
func TestExamineSamplesAllPoints(t *testing.T) {
	const rows, outlier = 3000, 2990
	table := []byte("id,area,city,age,rent\n")
	for i := range rows {
		rent := 1000 + i
		if i == outlier {
			rent = 90_000
		}
		table = fmt.Appendf(table, "%d,50,%s,10,%d\n", i, []string{"Bern", "Basel", "Chur"}[i%3], rent)
	}
	e := examined(t, "testdata/flats.safetensors", string(table))

	thirds := map[int]int{}
	for _, p := range e.Points {
		thirds[int(p[0]+0.5)/1000]++
	}
	if len(e.Points) != maxPoints || thirds[90] != 1 {
		t.Errorf("%d points, of which %d are the outlier; want %d and 1", len(e.Points), thirds[90], maxPoints)
	}
	for third := 1; third <= 3; third++ {
		if n := thirds[third]; n < 310 || n > 360 {
			t.Errorf("third %d of the table has %d points", third, n)
		}
	}
	if again := examined(t, "testdata/flats.safetensors", string(table)); !slices.Equal(again.Points, e.Points) {
		t.Error("a second examination has other points")
	}
}

// One kind of mistake fills the list of the worst predictions, but the other kind keeps its example.
func TestExamineKeepsExamplesOfEveryCell(t *testing.T) {
	e := examined(t, "testdata/fruit.safetensors", "weight,width,kind\n"+strings.Repeat("180,8,plum\n", 100)+"110,6,apple\n50,4,plum\n110,6,lemon\n")
	got := map[string]int{}
	for _, c := range e.Examples {
		got[c.Target+" as "+c.Predicted]++
		if len(c.Fields) != 2 || c.Line == 0 {
			t.Errorf("the example %+v lacks its row", c)
		}
	}
	want := map[string]int{"plum as apple": maxCases, "apple as lemon": 1, "plum as plum": 1, "lemon as lemon": 1}
	if !maps.Equal(got, want) || e.Wrong != 101 {
		t.Errorf("%d mistakes with the examples %v, want 101 with %v", e.Wrong, got, want)
	}
}

func TestShortenBoundsAnExamination(t *testing.T) {
	e := &Examination{Worst: []Case{{Fields: []Field{{"text", strings.Repeat("é", maxField)}}}}}
	for range 20 {
		e.Examples = append(e.Examples, Case{Line: 7, Picture: make([]byte, maxContent/10)})
	}
	e.Shorten()
	if value := e.Worst[0].Fields[0].Value; len(value) > maxField || !strings.HasSuffix(value, "é…") {
		t.Errorf("the text has %d bytes, and ends in %q", len(value), value[len(value)-8:])
	}
	if first, last := e.Examples[0], e.Examples[19]; first.Picture == nil || last.Picture != nil || last.Line != 7 {
		t.Errorf("the first example has %d bytes, and the last has %d bytes and line %d", len(first.Picture), len(last.Picture), last.Line)
	}
}

// Models that generate something do so, and are not compared with targets.
func TestExamineGenerates(t *testing.T) {
	text, err := open(t, "testdata/proverb.safetensors", Options{}).Examine(t.Context(), nil, 1, time.Now().Add(time.Minute))
	if err != nil || len(text.Texts) != 2 || !strings.Contains(text.Texts[0], "many hands make light work") {
		t.Errorf("%+v, %v", text, err)
	}
	m := open(t, "testdata/crosses.safetensors", Options{})
	s, err := dataset.NewValues(m.Job().Data, m.Data())
	if err != nil {
		t.Fatal(err)
	}
	made, err := m.Examine(t.Context(), s.Stream(make([]byte, 16), make([]byte, 16)), 2, time.Now().Add(time.Minute))
	if err != nil || len(made.Pictures) != sampledImages || len(made.Remade) != 2 {
		t.Fatalf("%+v, %v", made, err)
	}
	if img, err := png.Decode(bytes.NewReader(made.Pictures[0])); err != nil || img.Bounds().Dx() != 4 {
		t.Errorf("a sample is %v, %v", img, err)
	}
}

// Large images are reduced by averaging squares, also at edges that no square fills.
func TestReduced(t *testing.T) {
	p := Picture{Channels: 1, Height: 2, Width: 4, Pixels: []byte{0, 100, 10, 10, 100, 200, 10, 30}}
	if got := p.reduced(2); got.Height != 1 || got.Width != 2 || !bytes.Equal(got.Pixels, []byte{100, 15}) {
		t.Errorf("reduced to %+v", got)
	}
	if got := p.reduced(4); got.Width != 4 {
		t.Errorf("a small image is reduced to %+v", got)
	}
	odd := Picture{Channels: 3, Height: 5, Width: 301, Pixels: make([]byte, 3*5*301)}
	if got := odd.reduced(96); got.Width != 75 || got.Height != 1 || len(got.Pixels) != 3*75 {
		t.Errorf("reduced to %d x %d with %d values", got.Width, got.Height, len(got.Pixels))
	}
}
