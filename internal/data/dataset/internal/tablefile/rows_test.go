package tablefile

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/base/rules"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/datafile"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/partition"
)

// listing returns the names of a table that consists of these files, and the number and first field of each row of a part.
func listing(t *testing.T, version rules.Version, part partition.Part, texts ...string) string {
	t.Helper()
	dir := t.TempDir()
	for i, text := range texts {
		if err := os.WriteFile(filepath.Join(dir, fmt.Sprintf("%d.csv", i)), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	o := &Options{Header: true, Quotes: true, Sniff: true, Separator: ',', Rules: version, Numeric: func(name string) bool { return name == "y" }}
	rows, err := Open(t.Context(), datafile.Dir{Root: dir}, File{Field: "data.train", Name: "*.csv", Training: true, Part: part}, o, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer rows.Close()
	out := strings.Join(rows.Names, "|")
	for err := rows.Next(); err != io.EOF; err = rows.Next() {
		if err != nil {
			t.Fatal(err)
		}
		out += fmt.Sprintf(" %d:%s", rows.Number, rows.Field(0))
	}
	return out
}

func TestOnlyTablesOfRHaveRowNames(t *testing.T) {
	for text, want := range map[string]string{
		`"","time","y"~"1",2024-01-01 10:00:00,5~"2",2024-01-02 10:00:00,6`: "|time|y 0:1 1:2",
		`"";"name";"y"~"1";"a";1,5~"2";"b";2,5`:                             "|name|y 0:1 1:2",
		`"";"a, b";"y"~"1";"c, d";1,5~"2";"e, f";2,5`:                       "|a, b|y 0:1 1:2",
		`"Sales report"~"month","y"~"Jan",5~"Feb",6`:                        "month|y 0:Jan 1:Feb",
		`"Sales","draft"~"month","x","y"~"Jan",5,1~"Feb",6,2`:               "month|x|y 0:Jan 1:Feb",
		`"k" "y"~"1" "a b" 1.5~"2" "c" NA`:                                  "|k|y 0:1 1:2",
		`"k" "y"~"a b" 1.5~"c" NA`:                                          "k|y 0:a b 1:c",
		`"k","y"~"p","a",NA~"q","c",2`:                                      "|k|y 0:p 1:q",
		"\"k\"\t\"y\"~\"1\"\t\"a b\"\t1.5~\"2\"\t\"c\"\tNA":                 "|k|y 0:1 1:2",
		"k\ty~1\ta b\t1.5~2\tc\tNA":                                         "|k|y 0:1 1:2",
		"k y~1 a 1.5~2 c NA":                                                "|k|y 0:1 1:2",
	} {
		if got := listing(t, rules.Newest, partition.Part{}, strings.ReplaceAll(text, "~", "\n")+"\n"); got != want {
			t.Errorf("%s: got %q, want %q", text, got, want)
		}
	}
}

// Where the rules of 0.4 keep a sum, the other rows have the same numbers without it.
func TestSumsKeepTheNumbersOfOtherRows(t *testing.T) {
	const rows = "a,101.51\nb,220.25\nc,97.53\n"
	files := []string{"k,y\n" + rows + ",419.29\n" + rows + ",419.29\n", "k,y\n" + rows + "Total,419.29\n", "k,y\nd,1\ne,7\n"}
	for _, part := range []partition.Part{{}, {Skip: 5, Take: 7}, {Fraction: 0.5, Seed: 1}} {
		var want []string
		for row := range strings.FieldsSeq(listing(t, 2, part, files...)) {
			if !strings.HasSuffix(row, ":") {
				want = append(want, row)
			}
		}
		if got := listing(t, rules.Newest, part, files...); got != strings.Join(want, " ") {
			t.Errorf("%+v: got %s, want %s", part, got, want)
		}
	}
}
