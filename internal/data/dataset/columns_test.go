package dataset

import (
	"bytes"
	"fmt"
	"image"
	"image/png"
	"math"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/tables"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// object is a mapping of a job file.
type object = map[string]any

// tableSection returns the data section for t.csv with the target y.
func tableSection(changes object) object {
	return with(object{"format": "csv", "train": "t.csv", "target": "y", "normalise_target": "none"}, changes)
}

// rowsOf returns a table of n rows.
func rowsOf(header string, n int, row func(i int) string) string {
	var b strings.Builder
	b.WriteString(header + "\n")
	for i := range n {
		b.WriteString(row(i) + "\n")
	}
	return b.String()
}

// encodedTable returns all training records of a table.
func encodedTable(t *testing.T, text string, changes object) (Spec, *shard.Manifest, *nn.Batch) {
	t.Helper()
	root := writeFiles(t, map[string][]byte{"t.csv": []byte(text)})
	spec, m, _ := build(t, tableSection(changes), root)
	return spec, m, all(t, open(t, spec, root, m, ""))
}

// encodedValue encodes one new record.
func encodedValue(t *testing.T, spec Spec, m *shard.Manifest, record object) (b *nn.Batch, r Record) {
	t.Helper()
	values, err := NewValues(spec, m)
	if err != nil {
		t.Fatal(err)
	}
	s := values.Stream(record)
	b = s.NewBatch(1)
	err = s.Each(t.Context(), func(got *Record) error {
		if r = *got; r.Err == nil {
			s.Put(b, 0, got)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return b, r
}

func TestColumnEncodings(t *testing.T) {
	clip := func(x float64) float32 { return float32(x / math.Sqrt(1+x*x/9)) }
	rank := func(r float64) float32 { return float32((r - 0.5) * math.Sqrt(12)) }
	category, list := object{"x": "category"}, object{"x": "list"}
	for name, c := range map[string]struct {
		x       string // the fields of the column, with spaces between them
		changes object
		want    []float32
		unseen  any
		then    []float32
	}{
		"robust":          {"1 2 3 4 103", object{"normalise": "robust"}, []float32{clip(-1), clip(-0.5), 0, clip(0.5), clip(50)}, 1e38, []float32{3}},
		"robust, no IQR":  {"0 0 0 0 8", object{"normalise": "robust"}, []float32{0, 0, 0, 0, clip(2)}, -4, []float32{clip(-1)}},
		"quantile":        {"1 2 4 8 1000", object{"normalise": "quantile"}, []float32{rank(0), rank(0.25), 0, rank(0.75), rank(1)}, 6, []float32{rank(0.625)}},
		"quantile, ties":  {"0 0 0 5 9", object{"normalise": "quantile"}, []float32{rank(0.25), rank(0.25), rank(0.25), rank(0.75), rank(1)}, 99, []float32{rank(1)}},
		"median":          {"1 NA 2 9", object{"missing": "median", "missing_indicator": true, "normalise": "none"}, []float32{1, 0, 2, 1, 2, 0, 9, 0}, nil, []float32{2, 1}},
		"nothing missing": {"1 3", object{"missing": "median", "missing_indicator": true, "normalise": "none"}, []float32{1, 3}, nil, []float32{2}},
		"all missing":     {"NA NA", object{"missing": "median", "missing_indicator": true, "normalise": "quantile"}, []float32{0, 1, 0, 1}, 5, []float32{0, 0}},
		"coerce":          {"1 refused 3", object{"missing": "median", "coerce": "x", "normalise": "none"}, []float32{1, 2, 3}, "other", []float32{2}},
		"missing category": {"a NA b", object{"columns": category, "missing": "median", "missing_indicator": true, "unknown": "zero"},
			[]float32{1, 0, 0, 0, 0, 1, 0, 1, 0}, "c", []float32{0, 0, 0}},
		"rare categories": {"z a z b NA", object{"columns": category, "max_categories": 2, "missing": "zero"}, []float32{1, 0, 0, 1, 1, 0, 0, 1, 0, 0}, "c", []float32{0, 1}},
		"list":            {`b|a c,d  a|a`, object{"columns": list}, []float32{1, 1, 0, 0, 0, 1, 0, 0, 0, 1, 0, 0}, []string{"b", "new"}, []float32{0, 1, 0}},
		"list, commas":    {`b,a c`, object{"columns": list}, []float32{1, 1, 0, 0, 0, 1}, "c, a", []float32{1, 0, 1}},
		"list, brackets":  {`["a,b","c"] ['c'] [] [1]`, object{"columns": list}, []float32{0, 1, 1, 0, 0, 1, 0, 0, 0, 1, 0, 0}, []any{1, "c"}, []float32{1, 0, 1}},
		"rare tags":       {`a|b a|c`, object{"columns": list, "max_categories": 2}, []float32{1, 1, 1, 1}, "d", []float32{0, 1}},
	} {
		t.Run(name, func(t *testing.T) {
			fields := strings.Split(c.x, " ")
			text := rowsOf("x,y", len(fields), func(i int) string { return `"` + strings.ReplaceAll(fields[i], `"`, `""`) + `",1` })
			spec, m, b := encodedTable(t, text, c.changes)
			if diff := cmp.Diff(c.want, b.Inputs[0].F32, near); diff != "" {
				t.Errorf("training records (-want +got):\n%s", diff)
			}
			b, r := encodedValue(t, spec, m, object{"x": c.unseen})
			if diff := cmp.Diff(c.then, b.Inputs[0].F32, near); diff != "" || r.Err != nil {
				t.Errorf("new record: error %v (-want +got):\n%s", r.Err, diff)
			}
			if names := m.InputNames(); len(names) != len(c.then) {
				t.Errorf("%d features have the names %q", len(c.then), names)
			}
		})
	}
}

func TestDateFeatures(t *testing.T) {
	dates := object{"columns": object{"x": "date"}}
	weekdays := "sunday monday tuesday wednesday thursday friday saturday"
	for text, want := range map[string]string{
		"2020-01-01,1\n2021-01-01,1":             "trend",
		"2020-01,1\n2020-02,1":                   "trend month_sin month_cos",
		"20200101,1\n20200102,1":                 "trend " + weekdays + " day_sin day_cos",
		"2020-01-01 01:00,1\n2020-01-01 02:30,1": "trend hour_sin hour_cos",
		"01/02/2020,1\n01/13/2020,1":             "trend " + weekdays + " day_sin day_cos",
		"01/02/2020,1\n13/01/2020,1":             "trend " + weekdays + " month_sin month_cos day_sin day_cos",
	} {
		if _, m, _ := encodedTable(t, "x,y\n"+text, dates); strings.Join(m.Fit.Columns[0].Calendar, " ") != want {
			t.Errorf("%q has the features %v, want %s", text, m.Fit.Columns[0].Calendar, want)
		}
	}
	// 1 April 2024 is a Monday, a quarter into the year; the other date is as far from their mean.
	spec, m, b := encodedTable(t, "x,y\n01/04/2024 06:00,1\n16/06/2024 12:00,1\n", dates)
	want := []float32{float32(-1 / math.Sqrt(1+1.0/9)), 0, 1, 0, 0, 0, 0, 0, 1, 0, 0, 1, 1, 0}
	if diff := cmp.Diff(want, b.Inputs[0].F32[:len(want)], near); diff != "" {
		t.Errorf("features (-want +got):\n%s", diff)
	}
	for _, v := range []any{"1/4/2024 6:00", "2024-04-01T06:00:00Z", time.Date(2024, 4, 1, 6, 0, 0, 0, time.UTC)} {
		if got, r := encodedValue(t, spec, m, object{"x": v}); !slices.Equal(got.Inputs[0].F32, b.Inputs[0].F32[:len(want)]) {
			t.Errorf("%v is encoded as %v, error %v", v, got.Inputs[0].F32, r.Err)
		}
	}
	for field, want := range map[string]string{"soon": "is not a date", "12": "is not a date"} {
		if _, r := encodedValue(t, spec, m, object{"x": field}); r.Err == nil || !strings.Contains(r.Err.Msg, want) {
			t.Errorf("%q: error %v, want %q", field, r.Err, want)
		}
	}
	if got, _ := readColumn(t, spec, m, "x", "04/13/2024", "13/04/2024"); !strings.Contains(got[0], "a different order") {
		t.Errorf("dates of both orders: %q", got)
	}
	if _, warnings := readColumn(t, spec, m, "x", "04/13/2024"); !strings.Contains(warnings, "are written and read in the order mdy") {
		t.Errorf("a date of the other order has the warnings %s", warnings)
	}
	root := writeFiles(t, map[string][]byte{"t.csv": []byte("x,y\n01/02/2024,1\n03/04/2024,1\n")})
	if _, err := BuildAll(t.Context(), decodeSpec(t, tableSection(dates)), root); err == nil || !strings.Contains(err.Error(), "use `--set data.dates=dmy`") {
		t.Errorf("ambiguous dates: %v", err)
	}
	if _, m, _ := build(t, tableSection(with(dates, object{"dates": "mdy"})), root); m.Fit.Columns[0].Order != "mdy" {
		t.Errorf("with dates: mdy, the fit is %+v", m.Fit.Columns[0])
	}
}

func TestMultiLabelTarget(t *testing.T) {
	const text = "x,y\n1,b|a\n2,\n3,NA\n4,c\n"
	changes := object{"columns": object{"y": "list"}, "missing": "median"}
	_, m, b := encodedTable(t, text, changes)
	if want := []float32{1, 1, 0, 0, 0, 0, 0, 0, 1}; !slices.Equal(b.Targets[0].F32, want) {
		t.Errorf("targets %v, want %v", b.Targets[0].F32, want)
	}
	if diff := cmp.Diff(nn.Target{Kind: nn.TargetValue, Shape: []int{3}, Scale: 1, High: 1}, InputOf(m).AllTargets()[0]); diff != "" {
		t.Errorf("target (-want +got):\n%s", diff)
	}
}

// Texts and other columns form one input of tokens.
func TestTextsBesideNumbers(t *testing.T) {
	_, m, b := encodedTable(t, "title,n,text,kind,y\na b,3,c,p,1\nb,9,a,NA,2\n",
		object{"columns": object{"title": "text", "text": "text", "kind": "category"}, "length": 2, "missing": "median"})
	var got []string
	for _, id := range b.Inputs[0].I32 {
		got = append(got, m.Fit.Vocabulary[id])
	}
	want := []string{"a", "b", "<n bin 0>", "c", "<pad>", "<kind=p>", "b", "<pad>", "<n bin 15>", "a", "<pad>", "<kind missing>"}
	if !slices.Equal(got, want) || m.Input.Tokens != len(m.Fit.Vocabulary) {
		t.Errorf("tokens %q of %d, want %q", got, m.Input.Tokens, want)
	}
}

func greyImage(level byte) (*image.Gray, []byte) {
	img := &image.Gray{Pix: bytes.Repeat([]byte{level}, 16), Stride: 4, Rect: image.Rect(0, 0, 4, 4)}
	var file bytes.Buffer
	_ = png.Encode(&file, img) // to memory
	return img, file.Bytes()
}

func TestImageColumn(t *testing.T) {
	_, dark := greyImage(51)
	img, light := greyImage(255)
	folder := writeFiles(t, map[string][]byte{"t.csv": []byte("photo,n,y\na.png,1,1\nb.png,2,1\n,3,1\n"), "a.png": dark, "b.png": light, "unused.png": dark})
	root, name := filepath.Split(folder)
	section := tableSection(object{"train": name + "/t.csv", "columns": object{"photo": "image"}, "missing": "zero",
		"inputs": object{"numbers": "n", "pixels": "photo"}, "image": object{"size": []any{1, 2}, "grey": true, "mean": 0.2}})
	spec, m, _ := build(t, section, root)
	if diff := cmp.Diff([]float32{0, 0, 0.8, 0.8, -0.2, -0.2}, all(t, open(t, spec, root, m, "")).Inputs[1].F32, near); diff != "" {
		t.Errorf("pixels (-want +got):\n%s", diff)
	}
	if _, m, _ := build(t, with(section, object{"image": object{"grey": true}}), root); !slices.Equal(m.Input.Features[1].Shape, []int{1, 64, 64}) {
		t.Errorf("without a size, the inputs are %v", m.Input.Features)
	}
	files, err := spec.FilesBelow(t.Context(), root)
	if want := []string{filepath.Join(folder, "a.png"), filepath.Join(folder, "b.png"), filepath.Join(folder, "t.csv")}; !slices.Equal(files, want) {
		t.Errorf("files %v, error %v; want %v", files, err, want)
	}
	for _, v := range []any{img, light, tables.InlineImage(light)} {
		if b, r := encodedValue(t, spec, m, object{"photo": v, "n": 1}); !cmp.Equal([]float32{0.8, 0.8}, b.Inputs[1].F32, near) {
			t.Errorf("a %T gives %v, error %v", v, b.Inputs[1].F32, r.Err)
		}
	}
	if _, r := encodedValue(t, spec, m, object{"photo": files[0], "n": 1}); r.Err == nil || !strings.Contains(r.Err.Msg, "is a path") {
		t.Errorf("a value that names a file: error %v", r.Err)
	}
	if _, err := BuildAll(t.Context(), decodeSpec(t, with(section, object{"inputs": nil})), root); err == nil || !strings.Contains(err.Error(), "--set 'data.inputs={features: [n], photo: [photo]}") {
		t.Errorf("without inputs: %v", err)
	}
	if err := os.Remove(files[1]); err != nil {
		t.Fatal(err)
	}
	if _, err := BuildAll(t.Context(), spec, root); err == nil || !strings.Contains(err.Error(), `line 3: column "photo": "b.png" is not a file`) {
		t.Errorf("an absent image: %v", err)
	}
}

func inspectTable(t *testing.T, text string, changes object) *Summary {
	t.Helper()
	_, seen, err := Inspect(t.Context(), decodeSpec(t, tableSection(changes)), writeFiles(t, map[string][]byte{"t.csv": []byte(text)}))
	if err != nil {
		t.Fatal(err)
	}
	return seen
}

func TestOnlyRowsWithoutATargetAreSkipped(t *testing.T) {
	text := rowsOf("x,z,y", 40, func(i int) string { return fmt.Sprintf("%s,%d,%d", []string{"", "5", "7"}[i%3], i*7%11, i*i%13) }) + "1,2,\n"
	for _, missing := range []string{"mean", "median", "zero"} {
		p := inspectTable(t, text, object{"missing": missing}).Train
		if want := []Skipped{{Reason: `without a value of "y"`, Count: 1, Line: 42}}; p.Records != 40 || !slices.Equal(p.Skipped, want) {
			t.Errorf("missing: %s has %d records and skips %v", missing, p.Records, p.Skipped)
		}
	}
}

func TestEmptyTextsAreCountedAmongAllRows(t *testing.T) {
	for every, want := range map[int]string{25: "", 2: "has no value in 50 of 100 rows"} {
		text := rowsOf("text,y", 100, func(i int) string { return fmt.Sprintf("%s,%d", strings.Repeat("word ", i%every), i) })
		got := fmt.Sprint(inspectTable(t, text, object{"missing": "zero", "columns": object{"text": "text"}}).Warnings)
		if strings.Contains(got, "has no value") != (want != "") || !strings.Contains(got, want) {
			t.Errorf("every %d. text is empty: warnings %s, want %q", every, got, want)
		}
	}
}

func TestPointsBetweenCommasAreDecimal(t *testing.T) {
	if _, _, b := encodedTable(t, "x,y\n1.100,2\n1.101,3\n2,3\n", object{"normalise": "none"}); !slices.Equal(b.Inputs[0].F32, []float32{1.1, 1.101, 2}) {
		t.Errorf("read %v", b.Inputs[0].F32)
	}
}

// One error names all problems, and the job works with what it advises.
func TestAllColumnProblemsAtOnce(t *testing.T) {
	text := rowsOf("code,door: type,day,size,town,y", 60, func(i int) string {
		size := map[int]string{7: "n.a.", 9: ""}[i]
		if i != 7 && i != 9 {
			size = fmt.Sprint(i * i % 37)
		}
		return fmt.Sprintf("%d-QX,%dDoor,2024-01-%02d,%s,Ulm,%d", 1000+i, 2+i%2*2, 1+i%28, size, i/3%2)
	})
	root := writeFiles(t, map[string][]byte{"t.csv": []byte(text)})
	_, err := BuildAll(t.Context(), decodeSpec(t, tableSection(object{"columns": object{"town": "category"}})), root)
	want := `t.csv: the columns do not fit the job:
  "code" has no type, but "1000-QX" is not a number
  "door: type" has no type, but "2Door" is not a number
  "day" has no type, but "2024-01-01" is not a number
  "size": 1 value is not a number, such as "n.a."
  "size" is missing in 1 row
to fix this, set the following in the data section:
  columns:
    town: category
    code: ignore  # identifier: unique values
    "door: type": category  # 2 values
    day: date  # dates
    y: category  # two values; leave out for a regression
  coerce: [size]  # other values count as missing
  missing: median  # fills inputs, skips rows without a target`
	if diff := cmp.Diff(want, fmt.Sprint(err)); diff != "" {
		t.Errorf("error (-want +got):\n%s", diff)
	}
	build(t, tableSection(object{"coerce": "size", "missing": "median",
		"columns": object{"town": "category", "code": "ignore", "door: type": "category", "day": "date", "y": "category"}}), root)
}

func TestSerialDates(t *testing.T) {
	dates := object{"columns": object{"day": "date"}}
	_, want, _ := encodedTable(t, "day,y\n2024-01-31 12:00,1\n1999-12-31,2\n2024-02-29,3\n", dates)
	const serials = "day,y\n45322.5,1\n36525,2\n2024-02-29,3\n"
	if _, got, _ := encodedTable(t, serials, dates); !cmp.Equal(want.Fit, got.Fit) || !cmp.Equal(want.Shards, got.Shards) {
		t.Errorf("the records differ: %s", cmp.Diff(want.Fit, got.Fit))
	}
	root := writeFiles(t, map[string][]byte{"t.csv": []byte(serials), "unix.csv": []byte("day,y\n19753,1\n")})
	if table, err := Profile(t.Context(), decodeSpec(t, tableSection(dates)), root); err != nil || table.Columns[0].First != "1999-12-31" {
		t.Errorf("got %+v, %v", table, err)
	}
	if _, _, err := Build(t.Context(), decodeSpec(t, with(tableSection(dates), object{"train": "unix.csv"})), root); err == nil {
		t.Error("days since 1970 are read as a serial number")
	}
}

// Images are decoded ahead. Each must stay with its row, and the first bad row is the one reported.
func TestImagesOfManyRows(t *testing.T) {
	files := map[string][]byte{}
	table := rowsOf("n,a,b,y", 40, func(i int) string {
		_, files[fmt.Sprint(i, ".png")] = greyImage(byte(i))
		if i%5 == 0 {
			return fmt.Sprintf("%d,,,0", i)
		}
		return fmt.Sprintf("%d,%[1]d.png,%d.png,0", i, 39-i)
	})
	files["t.csv"], files["bad.csv"] = []byte(table), []byte(table+"1,1.png,gone.png,0\n1,lost.png,1.png,0\n")
	root := writeFiles(t, files)
	section := tableSection(object{"columns": object{"a": "image", "b": "image"}, "missing": "zero", "normalise": "none",
		"inputs": object{"n": "n", "a": "a", "b": "b"}, "image": object{"size": 1, "grey": true}})
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(0))
	for _, cores := range []int{1, 5} {
		runtime.GOMAXPROCS(cores)
		spec, m, _ := build(t, section, root)
		train, _, _ := spec.splits()
		next := 0
		err := spec.Options.Reader().Each(t.Context(), spec.env(root), train, m, func(r *Record) error {
			got := map[string]byte{}
			for i, f := range m.Input.Features {
				got[f.Name] = core.DataOf(r).Planes[i][0]
			}
			if i := next; r.Number != int64(i) || i%5 == 0 && got["a"]+got["b"] != 0 || i%5 != 0 && (got["a"] != byte(i) || got["b"] != byte(39-i)) {
				t.Errorf("%d cores: record %d is number %d with %v", cores, i, r.Number, got)
			}
			next++
			return nil
		})
		if err != nil || next != 40 {
			t.Errorf("%d cores: %d records, %v", cores, next, err)
		}
		_, _, err = Build(t.Context(), decodeSpec(t, with(section, object{"train": "bad.csv"})), root)
		if want := `line 42: column "b": "gone.png" is not a file`; err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}
