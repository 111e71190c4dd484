package dataset

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// readNew fits a job to t.csv and streams new.csv. It returns the inputs or the error of each
// record, and the warnings.
func readNew(t *testing.T, more map[string]any, train, records string) (string, []string) {
	t.Helper()
	root := writeFiles(t, map[string][]byte{"t.csv": []byte(train), "new.csv": []byte(records)})
	spec, m, _ := build(t, with(map[string]any{"format": "csv", "train": "t.csv", "target": "y", "normalise": "none"}, more), root)
	s, err := StreamRecords(spec, filepath.Join(root, "new.csv"), fitOf(m))
	if err != nil {
		t.Fatal(err)
	}
	var out, warnings []string
	var log WarningLog
	b := s.NewBatch(1)
	err = s.Each(t.Context(), func(r *Record) error {
		if log.Add(r.Warnings...); r.Err != nil {
			out = append(out, r.Err.Msg)
			return nil
		}
		s.Put(b, 0, r)
		out = append(out, fmt.Sprint(b.Inputs[0].F32))
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	for _, w := range log.Warnings() {
		warnings = append(warnings, fmt.Sprint(w.Line, " ", w.Message))
	}
	return strings.Join(out, " "), warnings
}

func TestNewRecordsHaveTheirOwnFormat(t *testing.T) {
	const german, english = "x;n;y\n1,5;1;1\n9,5;2;2\n", "x,n,y\n1.5,1,1\n9.5,2,2\n"
	comma := map[string]any{"decimal": ","}
	headerless := map[string]any{"header": false, "names": []any{"x", "y"}}
	polish := map[string]any{"encoding": "windows-1250", "columns": map[string]any{"x": "category"}}
	for _, c := range []struct {
		name                 string
		more                 map[string]any
		train, records, want string
	}{
		{"point between commas", nil, german, "x,n\n2.125,1\n", "[2.125 1]"},
		{"comma between semicolons", nil, english, "x;n\n2,125;1\n", "[2.125 1]"},
		{"point between semicolons", nil, german, "x;n\n2.125;1\n3;1\n", `column "x": the number "2.125" is ambiguous, and may be 2.125 or 2125`},
		{"decimal of another dialect", comma, german, "x,n\n2.125,1\n", "[2.125 1]"},
		{"decimal of the same dialect", comma, german, "x;n\n2.125;1\n", "[2125 1]"},
		{"the file's own evidence", comma, german, "x;n\n2.125;1.5\n", "[2.125 1.5]"},
		{"other rows never scale by 1000", nil, german, "x,n\n2.125,1\n\"2,5\",1\n", `column "x": the number "2.125" is ambiguous, and may be`},
		{"one column of decimal commas", nil, "x,y\n1,1\n9,2\n", "x\n2,5\n3\n", "[2.5] [3]"},
		{"headerless with semicolons", headerless, "1,1\n9,2\n", "5;100\n6;200\n", "[5] [6]"},
		{"headerless with decimal commas", headerless, "1,1\n9,2\n", "1,5;100\n", "[1.5]"},
		{"headerless training file", headerless, "1,5;1\n9,5;2\n", "5\t100\n", "[5]"},
		{"a header after all", headerless, "1,1\n9,2\n", "y,x\n100,5\n", "[5]"},
		{"quotes after all", map[string]any{"quotes": false}, english, "\"x\",\"n\"\n\"2\",\"1\"\n", "[2 1]"},
		{"UTF-8", polish, "x,y\n\xa3\xf3d\x9f,1\nUlm,2\n", "x\nŁódź\n", "[0 1]"},
		{"the job's encoding", polish, "x,y\n\xa3\xf3d\x9f,1\nUlm,2\n", "x\n\xa3\xf3d\x9f\n", "[0 1]"},
	} {
		t.Run(c.name, func(t *testing.T) {
			if got, _ := readNew(t, c.more, c.train, c.records); !strings.HasPrefix(got, c.want) {
				t.Errorf("records %s, want %s", got, c.want)
			}
		})
	}
}

// A model of one text takes any line for a record, so the separator of a file without a header needs care.
func TestHeaderlessTexts(t *testing.T) {
	const train = "ham\tgood film\nspam\tbad film\n"
	more := map[string]any{"header": false, "names": []any{"y", "x"}, "separator": "\t", "columns": map[string]any{"x": "text", "y": "category"}}
	want, _ := readNew(t, more, train, "good film\nbad film\n")
	if got, warnings := readNew(t, more, train, "ham;good film\nspam;bad film\nham;good; bad\n"); !strings.HasPrefix(got, want+" the row has 3 fields") || warnings != nil {
		t.Errorf("one stray separator: got %s, %q; want %s and an error", got, warnings, want)
	}
	for records, sign := range map[string]string{
		"ham,good, bad\nspam,bad, good\n": ",", "ham:good film\n": ":", "junk;good film\njunk;bad film\n": ";",
		"good, bad\nbad, good\n": "", "good; bad\n": "", "good; bad\nbad\n": "",
	} {
		_, warnings := readNew(t, more, train, records)
		if warned := len(warnings) > 0 && strings.Contains(warnings[0], fmt.Sprintf("although every line contains %q", sign)); warned != (sign != "") || sign == "" && warnings != nil {
			t.Errorf("%q: warnings %q", records, warnings)
		}
	}
}

func TestRecordWarnings(t *testing.T) {
	const areas = "x,y\n30,1\n150,2\n"
	far := func(line int, v string) string {
		return fmt.Sprintf(`^%d column "x": %s .*outside.* 30 to 150\b.*unit.*format`, line, v)
	}
	kind := func(kind string) map[string]any {
		return map[string]any{"columns": map[string]any{"x": kind}, "unknown": "zero"}
	}
	for _, c := range []struct {
		name           string
		more           map[string]any
		train, records string
		want           []string
	}{
		{"range", nil, areas, "x\n80\n80000\n160\n-999\n", []string{far(3, "80000"), far(5, "-999")}},
		{"bounded", nil, areas, "x\n" + strings.Repeat("900\n", 50), []string{far(2, "900"), far(3, "900"), far(4, "900"), "^0 47 more warnings"}},
		{"series", map[string]any{"format": "series", "target": "x", "window": 2}, "x\n30\n150\n40\n", "x\n900\n50\n60\n", []string{far(2, "900")}},
		{"category", kind("category"), "x,y\na,1\nb,2\n", "x\na\nC\n", []string{`^3 column "x": category "C" .*not in the training set.*ignores`}},
		{"tokens", kind("text"), "x,y\ngood film,1\nbad film,2\n", "x\ngood book\nein guter film\n",
			[]string{`^3 column "x": .*vocabulary lacks 2 of 3 tokens.*language.*encoding`}},
		{"assumed notation", nil, "x,n,y\n1.5,1,1\n9.5,2,2\n", "x\tn\n2.125\t1\n",
			[]string{`^2 column "x": "2\.125" .*decimal number.*data\.decimal`}},
	} {
		t.Run(c.name, func(t *testing.T) {
			_, got := readNew(t, c.more, c.train, c.records)
			if !slices.EqualFunc(c.want, got, matches) {
				t.Errorf("warnings %q, want matches of %q", got, c.want)
			}
		})
	}
}
