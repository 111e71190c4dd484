package modelcmd

import (
	"os"
	"testing"
)

func TestAnEditedModelfileIsKept(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, c := range [][2]string{{"mine", "a.Modelfile"}, {"mine", "a.Modelfile"}, {"new", "a-2.Modelfile"}, {"newer", "a-3.Modelfile"}, {"new", "a-2.Modelfile"}} {
		name, notes := modelfileName("a", c[0])
		if name != c[1] || (notes == nil) != (name == "a.Modelfile") {
			t.Fatalf("%s goes to %s with the notes %q, want %s", c[0], name, notes, c[1])
		}
		if err := os.WriteFile(name, []byte(c[0]), 0o600); err != nil {
			t.Fatal(err)
		}
	}
}
