package cli

import (
	"archive/tar"
	"bytes"
	"errors"
	"fmt"
	"os"
	"path"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/lockstep-ml/lockstep/internal/submission/jobfile"
)

// writeImageTar writes an archive with two classes in each of some folders. The 16-bit pixels are a little above level.
func writeImageTar(t *testing.T, name string, level int, folders ...string) {
	files := fstest.MapFS{}
	for _, folder := range folders {
		for i := range 20 {
			pixel := append([]byte("P5 1 1 65535\n"), byte((level+i)>>8), byte(level+i))
			files[path.Join(folder, fmt.Sprintf("c%d/%d.pgm", i%2, i))] = &fstest.MapFile{Data: pixel}
		}
	}

	var file bytes.Buffer
	w := tar.NewWriter(&file)
	if err := errors.Join(w.AddFS(files), w.Close(), os.MkdirAll(path.Dir(name), 0o700)); err != nil {
		t.Fatal(err)
	}
	write(t, name, file.String())
}

func TestImagePartsAreNotMisreadSilently(t *testing.T) {
	t.Chdir(t.TempDir())
	for i, split := range []string{"train", "test"} {
		writeImageTar(t, fmt.Sprintf("inner/%d.tar", i), 4000, "ds/train", "ds/test")
		writeImageTar(t, fmt.Sprintf("sorted/%d.tar", i), 4000, "ds/"+split)
		writeImageTar(t, "hub/full/"+split+"-0.tar", 4000, split)
		writeImageTar(t, "hub/cropped/"+split+"-0.tar", 4000, "")
	}
	writeImageTar(t, "dim.tar", 10, "")
	writeImageTar(t, "bright.tar", 60000, "")
	write(t, "twice.tar", strings.Repeat(string(contentOf(t, "inner/0.tar")), 2))
	write(t, "job.yaml", "name: parts\ndata: {format: images, train: hub/full/train-*, size: 1, bit_depth: 12}\n"+
		"model: [flatten, dense]\nloss: cross_entropy\noptimizer: adam\nepochs: 30\nglobal_batch: 8\nlanes: 1\n")
	trainTo(t, &jobfile.File{Path: "job.yaml"})

	for _, c := range []struct {
		args, want string
		fails      bool
	}{
		{"data inner", "using ds/train for training, ds/test for the test", false},
		{"data sorted", "using ds/train for training, ds/test for the test", false},
		{"data hub", "their own splits: cropped, full", true},
		{"data inner --target id", "leave out the target", true},
		{"data inner/*.tar --target id", "leave out the target", true},
		{"train inner/0.tar inner/1.tar", "quoted pattern", true},
		{"data job.yaml --set data.train=[a,b]", "name their folder", true},
		{"data job.yaml --set data.train=bright.tar --json", `"data.train"`, false},
		{"eval m.safetensors --records hub/cropped", "read as one split", false},
		{"predict m.safetensors --records inner --keep label", `"label" cannot be copied`, false},
		{"predict m.safetensors --records dim.tar", "becomes black", false},
		{"predict m.safetensors --records bright.tar", "become white", false},
		{"predict m.safetensors --records twice.tar", "record 39: the archive has more data", false},
	} {
		if out, err := typed(t, strings.Fields(c.args)...); (err != nil) != c.fails || !strings.Contains(fmt.Sprint(out, err), c.want) {
			t.Errorf("%s: error %v, want %q in\n%s", c.args, err, c.want, out)
		}
	}
	if out, err := typed(t, "predict", "m.safetensors", "--records", "hub"); err != nil || strings.Contains(out, "warning") {
		t.Errorf("error %v\n%s", err, out)
	}
}
