package cli

import (
	"path/filepath"
	"strings"
	"testing"
)

// Column names, kept cells and classes stay text in a spreadsheet, unless --verbatim is set.
func TestPredictEscapesFormulas(t *testing.T) {
	dir := t.TempDir()
	job, table := filepath.Join(dir, "job.yaml"), filepath.Join(dir, "sides.csv")
	write(t, job, strings.NewReplacer("MODEL", "{dense: 1}", "{side:", `{"=c": category, side:`).Replace(sidesJob))
	write(t, table, "x,=c,side\n"+strings.Repeat("-1,@a,=l\n-2.5,@b,=r\n", 2))
	args := []string{"predict", begin(t, job), "--job", job, "--records", table, "--keep", "x,=c", "--format", "csv"}
	out, err := typed(t, args...)
	escaped, _, warned := strings.Cut(out, "lockstep: warning: added a leading ' to 9 cells")
	if err != nil || !warned || !strings.HasPrefix(escaped, "line,x,'=c,class,probability,error\n2,-1,'@a,'=") {
		t.Errorf("got %q, %v", escaped, err)
	}
	exact, err := typed(t, append(args, "--verbatim")...)
	if err != nil || exact != strings.ReplaceAll(escaped, "'", "") {
		t.Errorf("--verbatim: got %q, %v", exact, err)
	}
}
