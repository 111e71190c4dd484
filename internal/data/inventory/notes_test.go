package inventory

import (
	"os"
	"strings"
	"testing"
	"testing/fstest"
)

func TestNotesBesideATable(t *testing.T) {
	const table, notes = "width,height,label\n1,2,a\n3,4,b\n", "Measured in 2020.\n"
	for _, c := range []struct{ tables, others, want string }{
		{"sales.csv", "notes.txt prepare.R", "has notes.txt, prepare.R beside the table sales.csv"},
		{"sales.csv", "CITATION", ": d/sales.csv"},
		{"jan.csv feb.csv", "about.json", "d/*.csv"},
		{"iris.data", "iris.names", ": d/iris.data"},
		{"sales.csv", "LICENSE prepare.py notes.md", ""}, // the reader skips these
		{"jan.csv feb.txt march.dat", "", ""},
		{"part-0 part-1", "", ""},
	} {
		root, files := t.TempDir(), fstest.MapFS{}
		for name := range strings.FieldsSeq(c.tables) {
			files[name] = &fstest.MapFile{Data: []byte(table)}
		}
		for name := range strings.FieldsSeq(c.others) {
			files[name] = &fstest.MapFile{Data: []byte(notes)}
		}
		if err := os.CopyFS(root, files); err != nil {
			t.Fatal(err)
		}

		got, said := contentsAt(t, root, Hints{Column: true})
		if got.Err != nil || !strings.Contains(said, c.want) || c.want == "" && said != "" {
			t.Errorf("%s beside %s: got %q, want %q", c.others, c.tables, said, c.want)
		}
	}
}

func TestAnotherTableBesideATable(t *testing.T) {
	const table = "width,height,label\n1,2,a\n3,4,b\n5,6,a\n7,8,b\n"
	for other, want := range map[string]string{
		"variable,description\nwidth,cm\n":          "has a.csv beside the table w.csv",
		"\ufeff\"label\";height;width\r\na;1;2\r\n": "", // the same columns
		"Sales in May\nwidth,height,label\n":        "",
		"Sales in May,,\r\nwidth,height,label\r\n":  "", // a title, as spreadsheets export it
		"1,2,a\n": "",
	} {
		root := t.TempDir()
		if err := os.CopyFS(root, fstest.MapFS{"w.csv": {Data: []byte(table)}, "a.csv": {Data: []byte(other)}}); err != nil {
			t.Fatal(err)
		}

		_, said := contentsAt(t, root, Hints{Column: true})
		if !strings.Contains(said, want) || strings.HasSuffix(said, ": d/w.csv") != (want != "") {
			t.Errorf("%q: got %q, want %q", other, said, want)
		}
	}
}

func TestPartsWithoutAHeader(t *testing.T) {
	const words = "red,small,yes\nblue,large,no\ngreen,small,no\nred,large,yes\nblue,small,yes\n"
	for _, c := range []struct {
		table, other string
		warns        bool
	}{
		{words, "green,large,no\nred,small,no\n", false},
		{words, "green,,no\n", false},
		{words, "\"red, or pink\",large;wide,no\n", false},
		{"Well, yes, thanks\tJa, danke\nGood night\tGute Nacht\n", "Hello\tHallo\n", false},
		{words, "variable,description\ncolor,a name\n", true},
		{"width,label\n1,a\n2,b\n3,a\n4,b\n5,a\n", "variable,unit\nwidth,cm\n", true},
	} {
		root := t.TempDir()
		if err := os.CopyFS(root, fstest.MapFS{"w.csv": {Data: []byte(c.table)}, "a.csv": {Data: []byte(c.other)}}); err != nil {
			t.Fatal(err)
		}

		if _, said := contentsAt(t, root, Hints{Column: true}); (said != "") != c.warns {
			t.Errorf("%q beside %q: got %q", c.other, c.table, said)
		}
	}
}
