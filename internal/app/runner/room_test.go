package runner

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/prepare"
)

func TestManyImagesWithoutPreshuffleGetAWarning(t *testing.T) {
	const text = "name: a\ndata: {format: images, train: photos, size: 224}\nmodel: [flatten, dense]\n" +
		"loss: cross_entropy\noptimizer: sgd\nglobal_batch: 256\nlanes: 4\nepochs: 1\n"

	for set, want := range map[string]bool{
		"": true, "version=0.8": true, "version=0.9 preshuffle=false": true,
		"version=0.9": false, "model=auto": false, "preshuffle=true": false, "shuffle=none": false, "data.size=32": false, "lanes=256": false,
	} {
		spec, err := job.Reader{}.Decode("job.yaml", []byte(text), strings.Fields(set))
		if err != nil {
			t.Fatal(err)
		}
		var out strings.Builder
		warnOfWholeLanes(spec, "", 100_000, &out)
		if strings.Contains(out.String(), "`--set preshuffle=true`") != want {
			t.Errorf("%q: got %q", set, &out)
		}
	}
}

func TestIdentifiersThatAnAutomaticJobIgnoresNeedNoRoom(t *testing.T) {
	const rows = 200
	table, root := []byte("id,x,y\n"), t.TempDir()
	for i := range rows {
		table = fmt.Appendf(table, "%d,%d.5,%d.25\n", i*77%rows, i%7, i%13)
	}
	if err := os.WriteFile(filepath.Join(root, "t.csv"), table, 0o600); err != nil {
		t.Fatal(err)
	}

	automatic, err := job.Reader{}.Decode("job.yaml", []byte("name: a\ndata: {format: csv, train: t.csv, target: y}\nmodel: auto\n"), nil)
	if err != nil {
		t.Fatal(err)
	}
	completed, _, err := prepare.Complete(t.Context(), automatic, root)
	if err != nil {
		t.Fatal(err)
	}
	before, after := tableBytes(t.Context(), automatic, root, io.Discard), tableBytes(t.Context(), completed, root, io.Discard)
	if want := int64(rows * 2 * 4); before > want || after != want {
		t.Errorf("estimated %d bytes, and %d once the job is completed; want %d", before, after, want)
	}
}
