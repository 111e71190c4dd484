package dataset

import (
	"fmt"
	"image/color"
	"strings"
	"testing"
)

// wantWarnings inspects a dataset and expects exactly one warning for each text.
func wantWarnings(t *testing.T, section map[string]any, root string, want ...string) *Summary {
	t.Helper()
	_, seen, err := Inspect(t.Context(), decodeSpec(t, section), root)
	if err != nil {
		t.Fatal(err)
	}
	if len(seen.Warnings) != len(want) {
		t.Fatalf("warnings %v, want %q", seen.Warnings, want)
	}
	for i, w := range seen.Warnings {
		if !strings.Contains(w.String(), want[i]) {
			t.Errorf("warning %q, want %q", w, want[i])
		}
	}
	return seen
}

func TestDroppedRowsAndClasses(t *testing.T) {
	x := func(i int) string { return fmt.Sprintf("%d.5", i*7919%1009) }
	root := writeFiles(t, map[string][]byte{
		"na.csv": []byte(lines("x,y", 150, func(i int) string { return x(i) + "," + []string{"EU", "NA", "AS"}[i%3] })),
		"gap.csv": []byte(lines("x,y", 150, func(i int) string {
			if i < 2 {
				return ",AF"
			}
			return x(i) + "," + []string{"EU", "AS"}[i%2]
		})),
	})
	section := map[string]any{"format": "csv", "train": "na.csv", "test": map[string]any{"fraction": 0.2}, "target": "y", "columns": map[string]any{"y": "category"}}
	if _, _, err := Build(t.Context(), decodeSpec(t, section), root); err == nil || !strings.Contains(err.Error(), "if \"NA\" is a value, use `--set 'data.missing_words=[\"\"]'`") {
		t.Errorf("error %v does not name missing_words", err)
	}
	wantWarnings(t, with(section, map[string]any{"missing_words": []any{""}}), root)
	section["missing"] = "drop"
	wantWarnings(t, section, root, "50 of 150 rows are left out", `the target is "NA" in 50 rows`)
	wantWarnings(t, with(section, map[string]any{"train": "gap.csv"}), root, "2 of 150 rows are left out", `never predicts them: "AF" (2 rows)`)
}

func TestSplitFoldersAsClasses(t *testing.T) {
	images := func(folders ...string) string {
		files := map[string][]byte{}
		for i := range 10 * len(folders) {
			files[fmt.Sprintf("p/%s/%d.png", folders[i%len(folders)], i)] = pngOf(t, 1, 1, plain(color.Gray{Y: uint8(i)}))
		}
		return folder(t, files)
	}
	section := map[string]any{"format": "images", "train": "p", "size": 1}
	wantWarnings(t, section, images("train/dark", "train/light", "test/dark", "test/light"), "use `--set 'data.test={path: p, under: test}'` and `--set 'data.train={path: p, under: train}'`")
	wantWarnings(t, section, images("train", "bus"))
	wantWarnings(t, with(section, map[string]any{"test": "p"}), images("car", "bus"), "20 of 20 test records (100 %) have the same inputs as a training record")
}

// Drawings on a transparent background differ as files, but are all blank as inputs if they have the background's color.
func TestImagesThatVanishOnTheBackground(t *testing.T) {
	for _, c := range []struct {
		background, advised string
		level               uint8
	}{{"white", "black", 255}, {"black", "white", 0}} {
		files := map[string][]byte{}
		for i := range 40 {
			name := fmt.Sprintf("%s/%d/%d.png", []string{"p", "q"}[i/20], i%2, i)
			files[name] = pngOf(t, 1, 1, plain(color.NRGBA{R: c.level, G: c.level, B: c.level, A: uint8(5 * i)}))
		}
		section := map[string]any{"format": "images", "train": "p", "test": "q", "size": 1, "background": c.background}
		_, seen, err := Inspect(t.Context(), decodeSpec(t, section), folder(t, files))
		if err != nil {
			t.Fatal(err)
		}
		if want := "`--set data.background=" + c.advised + "`"; !strings.Contains(fmt.Sprint(seen.Warnings), want) {
			t.Errorf("on %s: warnings %v, want %s", c.background, seen.Warnings, want)
		}
	}
}

// Forty patients have eight equal rows each.
func TestGroupSplit(t *testing.T) {
	root := writeFiles(t, map[string][]byte{"t.csv": []byte(lines("patient,a,b,y", 320, func(i int) string {
		p := i % 40
		return fmt.Sprintf("P%d,%d.5,%d.25,%d", p, p*p%41, p*7%43, p%3)
	}))})
	fraction := map[string]any{"fraction": 0.2}
	section := map[string]any{"format": "csv", "train": "t.csv", "test": fraction, "validation": fraction, "target": "y", "columns": map[string]any{"patient": "ignore"}}
	wantWarnings(t, section, root, "validation.copies=together` (also in the test set: 64 of 64 records)") // the setting holds for both
	wantWarnings(t, with(section, map[string]any{"test": "t.csv", "validation": nil}), root, "320 of 320 test records")

	grouped := map[string]any{"fraction": 0.2, "group": "patient"}
	for _, split := range []string{"test", "validation"} {
		seen := wantWarnings(t, with(section, map[string]any{split: grouped, "columns": nil}), root)
		if got, want := [3]int64{seen.Train.Records, seen.Validation.Records, seen.Test.Records}, [3]int64{26 * 8, 6 * 8, 8 * 8}; got != want {
			t.Errorf("%s.group: records %v, want %v", split, got, want)
		}
	}
	spec, _, test := build(t, with(section, map[string]any{"test": grouped}), root)
	all(t, open(t, spec, root, test, "")) // a worker finds the same records: their checksums hold

	for want, test := range map[string]map[string]any{
		`did you mean "patient"?`:                   {"fraction": 0.2, "group": "patent"},
		"this setting only applies when a fraction": {"path": "t.csv", "group": "patient"},
		"no rows are left for training":             {"fraction": 0.99, "group": "patient"},
	} {
		spec, err := Decode(with(section, map[string]any{"test": test}))
		if err == nil {
			_, err = BuildAll(t.Context(), spec, root)
		}
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("test: %v gives %v, want %s", test, err, want)
		}
	}
}

func TestIgnoredNamesTellRecordsApart(t *testing.T) {
	section := object{"format": "csv", "train": "t.csv", "test": object{"fraction": 0.2}, "target": "y", "columns": object{"who": "ignore"}}
	for _, c := range []struct {
		format string
		people int
		want   []string
	}{
		{"Person %d", 320, nil},
		{"Person %d", 40, []string{"duplicates"}},
		{"row%d", 320, []string{"duplicates"}},
	} {
		root := writeTree(t, map[string]string{"t.csv": lines("who,a,b,y", 320, func(i int) string {
			p := i % 40
			return fmt.Sprintf(c.format+",%d.5,%d.25,%d", i%c.people, p*p%41, p*7%43, i%3)
		})})
		wantWarnings(t, section, root, c.want...)
	}
}

func TestLeaksOfWordsGapsAndSeries(t *testing.T) {
	root := writeTree(t, map[string]string{"t.csv": lines("x,note,fee,status,y", 150, func(i int) string {
		y := i * i / 7 % 3
		return fmt.Sprintf("%d.5,%s by clerk %d,%s,s%d,c%[5]d", i*7919%1009, []string{"Closed", "Listed", "Held"}[y], i, []string{fmt.Sprint(i * i), "", ""}[y], y)
	})})
	columns := object{"note": "text", "status": "category", "y": "category"}
	table := object{"format": "csv", "train": "t.csv", "target": "y", "missing": "mean", "columns": columns}

	wantWarnings(t, with(table, object{"inputs": object{"a": []any{"x"}, "b": []any{"note"}}, "columns": with(columns, object{"status": "ignore"})}), root, `words such as "closed" reveal`)
	wantWarnings(t, with(table, object{"columns": with(columns, object{"x": "ignore", "fee": "ignore", "status": "ignore"})}), root)
	wantWarnings(t, with(table, object{"columns": with(columns, object{"note": "ignore", "status": "ignore"})}), root, "reveal one value")
	wantWarnings(t, with(table, object{"format": "series", "window": 2, "columns": with(columns, object{"note": "ignore", "fee": "ignore"})}), root, "status: t.csv: the column alone determines")
}
