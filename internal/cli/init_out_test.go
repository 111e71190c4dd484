package cli

import (
	"os"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
)

func TestInitOut(t *testing.T) {
	t.Chdir(t.TempDir())
	write(t, "prices.csv", pricesCSV(1))

	want := typedLine(t, "init prices.csv --target price")
	got := typedLine(t, "init prices.csv --target price --out -")
	if _, err := os.Stat("-"); got != want || err == nil {
		t.Errorf("--out - must print the job and write no file, but it prints:\n%s", got)
	}

	out, err := typed(t, "init", "prices.csv", "--target", "price", "--out", "my job.yaml")
	if command := "lockstep train " + remedy.ShellWord("my job.yaml"); err != nil || !strings.Contains(out, command) {
		t.Errorf("got %s and %v, want the command %s", out, err, command)
	}

	write(t, "-x.csv", pricesCSV(1))
	if out := typedLine(t, "init ./-x.csv --target price --out=-j.yaml"); !strings.Contains(out, "lockstep train ./-j.yaml") {
		t.Errorf("the suggested path looks like a flag:\n%s", out)
	}
	typedLine(t, "validate ./-j.yaml")
}
