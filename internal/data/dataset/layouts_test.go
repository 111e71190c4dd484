package dataset

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// A table gives the same records with and without its sums, in every split.
func TestSumsAreLeftOut(t *testing.T) {
	const header, rows = "shop,units,y\n", 9000 // enough that rows of other splits are skipped unread
	var plain, grouped, german strings.Builder
	var all, group int
	for i := range rows {
		cents := 100 + 317*noise(0, i)
		row := fmt.Sprintf("%d,%d,%d.%02d\n", i/1000, i%7, cents/100, cents%100)
		plain.WriteString(row)
		grouped.WriteString(row)
		german.WriteString(strings.NewReplacer(",", ";", ".", ",").Replace(row))
		if all, group = all+cents, group+cents; i%1000 == 999 {
			fmt.Fprintf(&grouped, "%d,,%.2f\n", i/1000, float64(group)/100)
			group = 0
		}
	}
	sum := fmt.Sprintf("%.2f\n", float64(all)/100)
	section := tableSection(object{"test": object{"fraction": 0.2}})
	_, train, test := build(t, section, writeTree(t, map[string]string{"t.csv": header + plain.String()}))
	const one = `the row is left out as a total: its "y" is the sum of other rows`
	for name, c := range map[string]struct{ text, warning string }{
		"no label":  {header + plain.String() + ",," + sum, one},
		"footer":    {header + plain.String() + "Итого,," + sum + "\nApplied filters: none\nPage 1,,\n", one},
		"on top":    {header + "All,," + sum + plain.String(), one},
		"subtotals": {header + grouped.String() + ",," + sum, "this row and 9 later ones are left out as totals"},
		"commas":    {"shop;units;y\n" + german.String() + ";;" + strings.Replace(sum, ".", ",", 1), one},
	} {
		t.Run(name, func(t *testing.T) {
			all, seen, err := Inspect(t.Context(), decodeSpec(t, section), writeTree(t, map[string]string{"t.csv": c.text}))
			if err != nil {
				t.Fatal(err)
			}
			if diff := cmp.Diff([]any{train.Shards, test.Shards}, []any{all.Train.Shards, all.Test.Shards}); diff != "" {
				t.Error(diff)
			}
			if got := fmt.Sprint(seen.Warnings); strings.Count(got, c.warning) != 1 {
				t.Errorf("the warnings are %s, want %s", got, c.warning)
			}
		})
	}
}

// The rules of 0.4 keep a sum, and then it is a dominant value like any other.
func TestDominantValues(t *testing.T) {
	table := func(last string) string {
		return writeTree(t, map[string]string{"t.csv": rowsOf("x,y", 100, func(i int) string { return fmt.Sprintf("%d,%d", i*i%17, 1+i%10) }) + last})
	}
	wantWarnings(t, tableSection(nil), table("3,14\n"))
	wantWarnings(t, tableSection(nil), table("3,-700\n"), `columns.y: t.csv: the outlier -700 makes up 99 %`)
	wantWarnings(t, tableSection(nil), table("9000,4\n"), `columns.x: t.csv: the outlier 9000`)
	wantWarnings(t, tableSection(object{"normalise": "quantile"}), table("9000,4\n"))
	wantWarnings(t, tableSection(nil), table("3,550\n"), "left out as a total")
	wantWarnings(t, tableSection(object{"rules": 2}), table("3,550\n"), `columns.y: t.csv: the outlier 550`)
}

func TestOutputOfRAndDatabaseClients(t *testing.T) {
	const plain, named = "k|y a b|1.5 c|NA", "|k|y 1|a b|1.5 2|c|NA"
	for text, want := range map[string]string{
		"\"k\" \"y\"\n\"1\" \"a b\" 1.5\n\"2\" \"c\" NA\n":                     named,
		"\"k\"\t\"y\"\n\"1\"\t\"a b\"\t1.5\n\"2\"\t\"c\"\tNA\n":                named,
		"k\ty\n1\ta b\t1.5\n2\tc\tNA\n":                                        named,
		"k y\n1 a 1.5\n2 c NA\n":                                               "|k|y 1|a|1.5 2|c|NA",
		"\"k\" \"y\"\n\"a b\" 1.5\n\"c\" NA\n":                                 plain,
		"\"k\",\"y\"\n\"a b\",1.5,\n\"c\",NA,\n":                               plain,
		"k,y\na b,1.5\nc,NA\n(2 rows)\n":                                       plain,
		"k|y\na b|1.5\nc|NA\n(2 строки)\n":                                     plain,
		"k  |y\n---+---\na b|1.5\nc|NA\n(2 rows)\n\n":                          plain,
		"+---+---+\n|k|y|\n+---+---+\n|a|1|\n|b|2|\n|c|3|\n|d|4|\n+---+---+\n": "|k|y| |a|1| |b|2| |c|3| |d|4|",
	} {
		root, o := writeTree(t, map[string]string{"t.csv": text}), CSV{Target: "y", Columns: map[string]string{"k": "category"}}
		if lines, err := readTable(t, root, "t.csv", o); err != nil || strings.Join(lines, " ") != want {
			t.Errorf("%q: got %q, %v\nwant %s", text, lines, err, want)
		}
		if p, err := Profile(t.Context(), decodeSpec(t, tableSection(nil)), root); err != nil || p.Rows != int64(strings.Count(want, " ")-strings.Count(want, "a b")) {
			t.Errorf("%q: the profile is %+v, %v", text, p, err)
		}
	}
}
