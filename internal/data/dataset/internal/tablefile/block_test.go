package tablefile

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/datafile"
	"github.com/lockstep-ml/lockstep/internal/storage/parsecache"
)

// transcript returns all that a pass learns of the table t in dir.
func transcript(ctx context.Context, dir string, header bool) string {
	o := &Options{Header: header, Quotes: true, Separator: ',', MissingWords: []string{"", "-9"}, Numeric: func(string) bool { return true }}
	rows, err := Open(ctx, datafile.Dir{Root: dir}, File{Field: "data.train", Name: "t", Training: true}, o, nil)
	if err != nil {
		return err.Error()
	}
	defer rows.Close()
	var out strings.Builder
	for err := rows.Next(); err != io.EOF; err = rows.Next() {
		if fmt.Fprintln(&out, rows.Line, rows.Number, err); err != nil && RowError(err) == nil {
			return out.String()
		}
		for at := 0; err == nil && at < len(rows.Names); at++ {
			plain, ok := rows.Plain(at)
			v, err := rows.Parse(at, rows.Field(at))
			fmt.Fprintf(&out, "%q %v %v %v %v\n", rows.Field(at), ok, ok && plain == v, v, err)
		}
	}
	return out.String() + fmt.Sprint(rows.Names, rows.Notes, rows.Skipped(), rows.Encoding(), rows.Separator())
}

// compareWithBlocks reads a table straight from its file, then through new blocks, and then through cached ones.
func compareWithBlocks(t *testing.T, table []byte, header bool) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "t"), table, 0o644); err != nil {
		t.Fatal(err)
	}
	want := transcript(t.Context(), dir, header)
	ctx, end := parsecache.With(t.Context())
	defer end()
	for pass := range 2 {
		if got := transcript(ctx, dir, header); got != want {
			t.Fatalf("pass %d over %q gives\n%s\nwant\n%s", pass, table, got, want)
		}
	}
}

func TestBlocksGiveTheRowsOfTheFile(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	fields := []string{"1", "1", "2", "a", "", "-9", "0", "-0.0", "3.527", "812", "007", " 4", "1e3", "0.12345678901234567", `"2,5"`, "Total", packed, "K\xf6ln", strings.Repeat("x", 200)}
	for i := range 200 {
		lines := []string{[]string{"a,1,2", ",1,2", "1,2,a", "a,b,notes"}[i%4]}
		for range r.IntN(12) {
			row := make([]string, []int{3, 3, 3, 3, 3, 3, 2, 4}[r.IntN(8)])
			for at := range row {
				row[at] = fields[r.IntN(len(fields))]
			}
			lines = append(lines, []string{strings.Join(row, ","), lines[0], ",,"}[max(r.IntN(12)-9, 0)])
		}
		compareWithBlocks(t, []byte(strings.Join(lines, "\n")), i%5 > 0)
	}
}

func FuzzBlocks(f *testing.F) {
	f.Add([]byte("a,1\n2,-9\na,1\n\"3,5\",1.250,x\nTotal,5\n"), true)
	f.Add([]byte("{\"a\":1.50}\n{\"b\":null}\n[\n"), false)
	f.Fuzz(compareWithBlocks)
}
