package dataset

import (
	"fmt"
	"image"
	"image/color"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// streamed returns one line per record, with its place, and the good ones as a batch.
func streamed(t *testing.T, s *Stream) (lines []string, b *nn.Batch) {
	t.Helper()
	b, rows := s.NewBatch(100), 0
	err := s.Each(t.Context(), func(r *Record) error {
		line := strings.TrimSpace(fmt.Sprint(r.Number, " ", r.Line, " ", r.File, " ", strings.Join(r.Kept, "|")))
		if r.Err != nil {
			lines = append(lines, line+" "+r.Err.Msg)
			return nil
		}
		lines = append(lines, line)
		s.Put(b, rows, r)
		rows++
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	newBatcher(s.m).resize(b, rows)
	return lines, b
}

// A stream gives the records of a split as its table holds them, with their lines.
func TestStreamOfASplit(t *testing.T) {
	table := "id,v,y\n0,1,2\n1,,2\n2,3,5\n\n3,5,7\n4,8,1\n5,9,3\n"
	columns := map[string]any{"id": "ignore"}
	for name, c := range map[string]struct {
		section map[string]any
		test    bool
		want    []string
	}{
		"dropped rows": {map[string]any{"format": "csv", "train": "t.csv", "target": "y", "columns": columns, "missing": "drop"}, false,
			[]string{"0 2  0", "2 4  2", "3 6  3", "4 7  4", "5 8  5"}},
		"a fraction": {map[string]any{"format": "csv", "train": "t.csv", "test": map[string]any{"fraction": 0.4}, "target": "y", "columns": columns, "missing": "zero"}, true,
			[]string{"1 3  1", "5 8  5"}},
		"a later part": {map[string]any{"format": "csv", "train": map[string]any{"path": "t.csv", "skip": 3, "take": 2}, "target": "y", "columns": columns}, false,
			[]string{"3 6  3", "4 7  4"}},
		"windows": {map[string]any{"format": "series", "train": map[string]any{"path": "t.csv", "skip": 2}, "target": "y", "columns": columns, "window": 2}, false,
			[]string{"2 6  3", "3 7  4"}},
	} {
		t.Run(name, func(t *testing.T) {
			root := writeFiles(t, map[string][]byte{"t.csv": []byte(table)})
			spec, m, test := build(t, c.section, root)
			if c.test {
				m = test
			}
			s, err := StreamSplit(spec, root, m)
			if err != nil {
				t.Fatal(err)
			}
			s.Keep = []string{"id"}
			got, b := streamed(t, s)
			if diff := cmp.Diff(c.want, got); diff != "" {
				t.Errorf("records (-want +got):\n%s", diff)
			}
			want := all(t, open(t, spec, root, m, ""))
			if diff := cmp.Diff([][]float32{want.Inputs[0].F32, want.Targets[0].F32}, [][]float32{b.Inputs[0].F32, b.Targets[0].F32}); diff != "" {
				t.Errorf("numbers (-table +stream):\n%s", diff)
			}
			s.Keep = []string{"di"}
			if err := s.Each(t.Context(), nil); err == nil || !strings.Contains(err.Error(), `no column "di" to copy to the output; did you mean "id"?`) {
				t.Errorf("another column: %v", err)
			}
		})
	}
}

// A bad record does not keep the others from being read.
func TestStreamGoesOn(t *testing.T) {
	red := pngOf(t, 4, 4, plain(color.NRGBA{200, 10, 20, 255}))
	root := folder(t, map[string][]byte{
		"houses.csv": []byte(houses), "pets/cat/a.png": red, "pets/dog/b.png": red,
		"new.csv":   []byte("area,where,age\n100,north,1\nbig,north,1\n200,nort,1\n300\n1,no\"rth,2\n100,north,3\n"),
		"new/a.png": red, "new/b.png": []byte("none"), "new/c.png": red,
	})
	for name, c := range map[string]struct {
		section map[string]any
		want    []string
		rows    int
	}{
		"new.csv": {csvSection, []string{
			"0 2", `1 3 column "area": "big" is not a number; correct it`,
			"2 4 column \"where\": category \"nort\" is not in the training set; did you mean \"north\"? Correct it, or use `--set data.unknown=zero`",
			"3 5 the row has 1 field", `4 6 column "where": category "no\"rth"`, "5 7"}, 2},
		"new": {map[string]any{"format": "images", "train": "pets", "size": 2}, []string{"0 0 a.png", "1 0 b.png b.png: is not an image", "2 0 c.png"}, 2},
	} {
		t.Run(name, func(t *testing.T) {
			spec, train, _ := build(t, c.section, root)
			s, err := StreamRecords(spec, filepath.Join(root, name), fitOf(train))
			if err != nil {
				t.Fatal(err)
			}
			got, b := streamed(t, s)
			if len(got) != len(c.want) || b.Len() != 0 && b.Len() != c.rows {
				t.Fatalf("%d records: %q", len(got), got)
			}
			for i, want := range c.want {
				if !strings.Contains(got[i], want) {
					t.Errorf("record %d: %q, want %q", i, got[i], want)
				}
			}
		})
	}
}

// A record given as a Go value is coded as the one of a file.
func TestValues(t *testing.T) {
	grey := image.NewGray(image.Rect(0, 0, 4, 2))
	copy(grey.Pix, ramp(8))
	root := folder(t, map[string][]byte{
		"houses.csv": []byte(houses), "mail.csv": []byte("kind,text\nham,see you soon\nspam,you won\n"),
		"images": idxFile(ramp(24), 3, 2, 4), "labels": idxFile(labels(3, 3), 3),
	})
	mail := map[string]any{"format": "csv", "train": "mail.csv", "target": "kind", "columns": map[string]any{"kind": "category", "text": "text"}, "length": 3}
	series := with(csvSection, map[string]any{"format": "series", "window": 2, "missing": "zero"})
	type row = map[string]any
	first, second := row{"area": 100, "where": "north", "age": 10.0, "price": 1000}, row{"area": float32(200), "where": "south, far", "age": uint8(20), "price": "3000"}
	for name, c := range map[string]struct {
		section map[string]any
		values  []any
	}{
		"rows":   {csvSection, []any{first, second, row{"area": 300, "where": "north", "age": nil}}},
		"text":   {mail, []any{"see you soon", row{"text": "you won"}}},
		"window": {series, []any{[]row{first, second}}},
		"pixels": {idxSection, []any{ramp(8), ramp(16)[8:]}},
		"image":  {idxSection, []any{grey}},
	} {
		t.Run(name, func(t *testing.T) {
			spec, train, _ := build(t, c.section, root)
			v, err := NewValues(spec, fitOf(train))
			if err != nil {
				t.Fatal(err)
			}
			_, got := streamed(t, v.Stream(c.values...))
			want := all(t, open(t, spec, root, train, ""))
			if n := len(got.Inputs[0].F32); n+len(got.Inputs[0].I32) == 0 || !cmp.Equal(want.Inputs[0].F32[:n], got.Inputs[0].F32) || !cmp.Equal(want.Inputs[0].I32, got.Inputs[0].I32, cmpopts.EquateEmpty()) {
				t.Errorf("coded as %v %v, in training as %v %v", got.Inputs[0].F32, got.Inputs[0].I32, want.Inputs[0].F32, want.Inputs[0].I32)
			}
		})
	}
	for name, c := range map[string]struct {
		section map[string]any
		value   any
		want    string
	}{
		"typo":         {csvSection, row{"area": 1, "were": "north", "age": 1}, `record 0: .*no column "where".*rename "were".*null.*nil`},
		"a number":     {csvSection, 7, "area, where, age, but it is a number"},
		"a slice":      {csvSection, row{"area": []int{1}, "where": "north", "age": 1}, `column "area" has an unsupported type: it is a list of integers`},
		"a list":       {csvSection, row{"area": []any{1, 2}, "where": "north", "age": 1}, `column "area" must be one number, but it is a list`},
		"a category":   {csvSection, row{"area": 1, "where": "nort", "age": 1}, `category "nort" is not in the training set`},
		"short window": {series, []row{first}, "2 rows of history, but the record has 1 row"},
		"few pixels":   {idxSection, []byte{1}, "has 1 pixel, but the model expects 8"},
		"large image":  {idxSection, image.NewGray(image.Rect(0, 0, 9, 9)), "the image has 9 x 9 pixels"},
		"text":         {idxSection, "seven", "8 pixels, but it is a string"},
	} {
		t.Run(name, func(t *testing.T) {
			spec, train, _ := build(t, c.section, root)
			v, err := NewValues(spec, fitOf(train))
			if err != nil {
				t.Fatal(err)
			}
			err = v.Stream(c.value).Each(t.Context(), func(r *Record) error { return r.Err })
			if err == nil || !matches(c.want, err.Error()) {
				t.Errorf("error %v, want %s", err, c.want)
			}
		})
	}
}
