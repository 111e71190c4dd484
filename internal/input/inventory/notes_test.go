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
