package dataset

import (
	"fmt"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/stats"
)

// lines returns a table of n rows under a header.
func lines(header string, n int, row func(i int) string) string {
	text := []string{header}
	for i := range n {
		text = append(text, row(i))
	}
	return strings.Join(text, "\n") + "\n"
}

// Each table has one thing that is suspicious, and the warning names the field that helps.
func TestWarnings(t *testing.T) {
	square := func(i int) int { return i * i % 37 } // looks like any number
	for _, c := range []struct {
		name, header string
		row          func(i int) string
		more         map[string]any // fields of the job
		want         string         // "": nothing is suspicious
	}{
		{"ordinary", "x,town,y", func(i int) string { return fmt.Sprintf("%d,%c,%d", square(i), 'a'+i%3, square(i+5)) }, nil, ""},
		{"constant number", "x,town,y", func(i int) string { return fmt.Sprintf("7,%c,%d", 'a'+i%3, square(i)) }, nil,
			"data.columns.x: t.csv: the column has the same value in all training rows"},
		{"constant word", "x,town,y", func(i int) string { return fmt.Sprintf("%d,a,%d", square(i), square(i+5)) }, nil,
			"data.columns.town: t.csv: the column has the same value in all training rows"},
		{"index", "x,town,y", func(i int) string { return fmt.Sprintf("%d,%c,%d", i+100, 'a'+i%3, square(i)) }, nil,
			"data.columns.x: t.csv: the column only numbers the rows"},
		{"id", "shop_id,town,y", func(i int) string { return fmt.Sprintf("%d,%c,%d", 9000+square(i), 'a'+i%3, square(i+5)) }, nil,
			"data.columns.shop_id: t.csv: the column looks like an ID, whose numeric value has no meaning"},
		{"a scale is no id", "PID,town,y", func(i int) string { return fmt.Sprintf("%d,%c,%d", square(i)%7, 'a'+i%3, square(i+5)) }, nil, ""},
		{"names", "x,town,y", func(i int) string { return fmt.Sprintf("%d,town %d,%d", square(i), i, square(i+5)) }, nil,
			"data.columns.town: t.csv: the column has 60 categories in 60 rows"},
		{"copy of the target", "x,town,y", func(i int) string { return fmt.Sprintf("%d,%c,%[1]d", square(i), 'a'+i%3) }, nil,
			`data.columns.x: t.csv: the column is a copy of the target "y"`},
		{"remarks are no leak", "x,town,y,notes", func(i int) string { return fmt.Sprintf("%d,%c,%d,call back", square(i), 'a'+i%3, square(i+5)) }, nil,
			`column "notes" is ignored, because it seems to hold remarks`},
		{"target in other words", "x,town,y", func(i int) string { return fmt.Sprintf("%d,%s,%d", square(i), []string{"no", "yes"}[i%2], i%2) },
			map[string]any{"columns": map[string]any{"town": "category", "y": "category"}}, `data.columns.town: t.csv: the column alone determines the target "y"`},
		{"code for missing", "x,town,y", func(i int) string {
			return fmt.Sprintf("%d,%c,%d", []int{-999, square(i), i % 7}[i%3], 'a'+i%4, square(i+5))
		}, nil,
			`data.missing_words: t.csv: column "x": -999 is far from all other numbers`},
		{"hardly there", "x,town,y", func(i int) string {
			return []string{"", fmt.Sprint(square(i))}[i%2] + fmt.Sprintf(",%c,%d", 'a'+i%3, square(i+5))
		},
			map[string]any{"missing": "mean"}, "data.columns.x: t.csv: the column has no value in 30 of 60 rows"},
		{"hardly left", "x,town,y", func(i int) string {
			return []string{"", fmt.Sprint(square(i))}[i%2] + fmt.Sprintf(",%c,%d", 'a'+i%3, square(i+5))
		},
			map[string]any{"missing": "drop"}, `data.missing: t.csv: 30 of 60 rows are left out because column "x" has no value`},
		{"case", "x,town,y", func(i int) string {
			return fmt.Sprintf("%d,%s,%d", square(i), []string{"Ulm", "ulm", "Bonn"}[i%3], square(i+5))
		}, nil,
			`data.columns.town: t.csv: "Ulm" and "ulm" are read as two categories`},
		{"failed formula", "x,town,y", func(i int) string {
			return fmt.Sprintf("%d,%s,%d", square(i), []string{"Ulm", "#REF!", "Bonn"}[i%3], square(i+5))
		}, nil,
			`data.columns.town: t.csv: "#REF!" is read as a category`},
		{"line break", "x,town,y", func(i int) string {
			return fmt.Sprintf("%d,%s,%d", square(i), []string{"Ulm", "\"Ulm\nDonau\"", "Bonn"}[i%3], square(i+5))
		}, nil, `data.columns.town: t.csv: "Ulm\nDonau" is read as a category`},
		{"one class", "x,town,y", func(i int) string { return fmt.Sprintf("%d,%c,yes", square(i), 'a'+i%3) },
			map[string]any{"columns": map[string]any{"town": "category", "y": "category"}}, `all records have the class "yes"`},
		{"one value", "x,town,y", func(i int) string { return fmt.Sprintf("%d,%c,5", square(i), 'a'+i%3) }, nil, "data.target: t.csv: the target is 5 in all records"},
		{"rare class", "x,town,y", func(i int) string { return fmt.Sprintf("%d,%c,%d", square(i), 'a'+i%3, min(i%2+i/59, 2)) },
			map[string]any{"columns": map[string]any{"town": "category", "y": "category"}}, `some classes have very few records: "2" has 1`},
	} {
		t.Run(c.name, func(t *testing.T) {
			root := writeFiles(t, map[string][]byte{"t.csv": []byte(lines(c.header, 60, c.row))})
			section := map[string]any{"format": "csv", "train": "t.csv", "target": "y", "columns": map[string]any{"town": "category"}}
			for field, value := range c.more {
				section[field] = value
			}
			_, seen, err := Inspect(t.Context(), decodeSpec(t, section), root)
			if err != nil {
				t.Fatal(err)
			}
			if c.want == "" && len(seen.Warnings) > 0 || c.want != "" && (len(seen.Warnings) != 1 || !strings.Contains(seen.Warnings[0].String(), c.want)) {
				t.Errorf("warnings %v, want %q", seen.Warnings, c.want)
			}
		})
	}
}

// Test records that were trained on make a result look too good, but where rows are few
// words that all repeat, the same ones come up by chance.
func TestSharedRecords(t *testing.T) {
	number := func(i int) string { return fmt.Sprintf("%d.5,%d", i*7919%1009, i%5) }
	for _, c := range []struct {
		name string
		row  func(i int) string
		from int // the first test row
		want string
	}{
		{"all new", number, 200, ""},
		{"half", number, 150, "50 of 100 test records (50 %) have the same inputs as a training record"},
		{"a trend", func(i int) string { return fmt.Sprintf("%d,%d", 2*i+i%3, i%5) }, 200, ""},
		{"another unit", func(i int) string { return fmt.Sprintf("%d,%d", (2*i+i%3)*(1+i/200*1000), i%5) }, 200, `column "x" ranges from`},
		{"few values", func(i int) string { return fmt.Sprintf("%d,%d", i%4, i%5) }, 200, ""},
	} {
		root := writeFiles(t, map[string][]byte{
			"t.csv":   []byte(lines("x,y", 200, c.row)),
			"new.csv": []byte(lines("x,y", 100, func(i int) string { return c.row(c.from + i) })),
		})
		spec := decodeSpec(t, map[string]any{"format": "csv", "train": "t.csv", "test": "new.csv", "target": "y"})
		_, seen, err := Inspect(t.Context(), spec, root)
		if err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprint(seen.Warnings); !strings.Contains(got, c.want) || c.want == "" && len(seen.Warnings) > 0 {
			t.Errorf("%s: warnings %s, want %q", c.name, got, c.want)
		}
	}
}

// A sketch of many records is a sample that still tells how many two splits share.
func TestSketch(t *testing.T) {
	var a, b stats.Sketch
	record := make([]byte, 11)
	for i := range 10 * stats.MaxFingerprints {
		record[0], record[1], record[2] = byte(i), byte(i>>8), byte(i>>16)
		a.Add(stats.Fingerprint(record))
		if i%4 == 0 {
			b.Add(stats.Fingerprint(record))
		}
		record[10] = 1
		b.Add(stats.Fingerprint(record))
		record[10] = 0
	}
	if len(a.Counts) > stats.MaxFingerprints || len(a.Counts) < stats.MaxFingerprints/4 {
		t.Errorf("a sketch holds %d fingerprints", len(a.Counts))
	}
	if shared := b.Overlap(&a); shared < 0.19 || shared > 0.21 {
		t.Errorf("share %v, want 0.2", shared)
	}
	if again := a.Repeated(); again != 0 {
		t.Errorf("%v of the fingerprints of different records repeat", again)
	}
}
