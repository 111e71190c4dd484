package jobfile

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"os"
	"path"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/klauspost/compress/zstd"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/userio/outfile"
)

// folderOf returns files by their names. A name that ends with a slash has two classes of images, and a table
// with a question mark has no labels.
func folderOf(names string) fstest.MapFS {
	files := fstest.MapFS{}
	for name := range strings.FieldsSeq(names) {
		name, unlabeled := strings.CutSuffix(name, "?")
		text := map[string]string{".csv": "x,y\n1,a\n2,b\n", ".jsonl": `{"x": 1, "y": "a"}` + "\n", "": "\x89PNG\r\n\x1a\n"}[path.Ext(name)]
		if unlabeled {
			text = map[string]string{".csv": "x\n1\n2\n", ".jsonl": `{"x": 1, "y": null}` + "\n"}[path.Ext(name)]
		}
		if file := (&fstest.MapFile{Data: []byte(text)}); strings.HasSuffix(name, "/") {
			files[name+"cat/1.png"], files[name+"dog/1.png"] = file, file
		} else {
			files[name] = file
		}
	}
	return files
}

// splitsOf returns the training, validation and test data of the one-line command with its messages, or its error.
func splitsOf(t *testing.T, f *File) string {
	var log strings.Builder
	f.Log = &log
	if err := f.findSplits(t.Context()); err != nil {
		return err.Error()
	}
	spec, _, err := f.Decode()
	if err != nil {
		return err.Error()
	}
	f.reportSplits()
	name := func(of dataset.Files) string { return path.Join(of.Path, of.Under) }
	return fmt.Sprintf("[%s|%s|%s]\n%s", name(spec.Data.Train), name(spec.Data.Validation), name(spec.Data.Test), &log)
}

func TestFoldersOfSplits(t *testing.T) {
	y := Auto{Target: "y"}
	for _, c := range []struct {
		files, set    string
		flags         Auto
		want, warning string
	}{
		{files: "train/ valid/ test/ README.txt .cache/", want: "[d/train|d/valid|d/test]"},
		{files: "Training/ Testing/", want: "[d/Training||d/Testing]"},
		{files: "top/train/ top/dev/ __MACOSX/", want: "[d/top/train|d/top/dev|]"},
		{files: "train/", want: "[d/train||]"},
		{files: "train/a/1 train/b/1 test/a/1 classes.txt", want: "[d/train||d/test]"},
		{files: "train/ val/ test/1.png", want: "[d/train|d/val|]", warning: "d/test is left out"},
		{files: "train/ test/unknown/1.png", want: "[d/train||]", warning: "d/test is left out"},
		{files: "seg_train/seg_train/ seg_test/seg_test/ seg_pred/1.png", want: "[d/seg_train/seg_train||d/seg_test/seg_test]", warning: "left out seg_pred"},
		{files: "train/1.png car/1.png bus/1.png", want: "[d||]"},
		{files: "train/1.png car/1.png test/1.png", want: "d: has the splits car, test, train, but no training split"},
		{files: "train/1.png car/1.png test/1.png", set: "data.train.under=.", want: "[d||]"},
		{files: "train/ car/ bus/", want: "[d||]", warning: "d/train counts as one class"},
		{files: "train/train/1.png train/car/1.png test/train/1.png", want: "[d/train||d/test]"},
		{files: "train/1.png test/1.png", want: "d: has the splits test, train, but no training split"},
		{files: "train/ test/", flags: Auto{Test: "other"}, want: "[d/train||other]", warning: "left out test"},
		{files: "train/ test/", set: "data.test.fraction=0.5", want: "[d/train||]", warning: "left out test"},
		{files: "train/ test/", set: "data.train.under=train", want: "[d/train||]"},
		{files: "x-train-00.tar x-train-01.tar x-val-00.tar", want: "[d/x-train-[0-9]*.tar|d/x-val-[0-9]*.tar|]"},
		{files: "train/0.tar train/1.tar test/0.tar", want: "[d/train||d/test]"},
		{files: "data/0.tar.zst data/1.tar.zst assets/logo.png", want: "[d/data||]"},
		{files: "train/ test/ all.tar", want: "[d/train||d/test]"},
		{files: "train.csv test.csv all.tgz", want: "--target must name"},
		{files: "train.csv valid.csv test.csv", flags: y, want: "[d/train.csv|d/valid.csv|d/test.csv]"},
		{files: "train.csv valid.csv test.csv", want: "--target must name"},
		{files: "train.csv test.csv? sample_submission.csv train/1.png test/1.png", flags: y, want: "[d/train.csv||]", warning: "d/test.csv is left out"},
		{files: "train.jsonl dev.jsonl test.jsonl?", flags: y, want: "[d/train.jsonl|d/dev.jsonl|]", warning: "d/test.jsonl is left out"},
		{files: "train.jsonl valid.jsonl test.jsonl", flags: Auto{Model: "./lm"}, want: "[d/train.jsonl|d/valid.jsonl|d/test.jsonl]"},
		{files: "data/train-0-of-2.csv data/train-1-of-2.csv data/test-0-of-1.csv", flags: y, want: "[d/data/train-[0-9]*.csv||d/data/test-0-of-1.csv]"},
		{files: "train/a.csv test/a.csv", flags: y, want: "[d/train||d/test]"},
		{files: "train.csv bus.csv", flags: y, want: "[d||]", warning: "bus.csv beside train.csv"},
		{files: "X_train.csv y_train.csv X_test.csv", flags: y, want: "d: has several training splits"},
		{files: "train.csv valid.csv", flags: Auto{Target: "y", Test: "./d/valid.csv"}, want: "[d/train.csv||d/valid.csv]"},
		{files: "train.csv test.csv", flags: y, set: "data.time=x data.horizon=1", want: "[d||]"},
	} {
		root := t.TempDir()
		if err := os.CopyFS(root+"/d", folderOf(c.files)); err != nil {
			t.Fatal(err)
		}
		got := splitsOf(t, &File{Path: "d", DataRoot: root, Auto: &c.flags, Overrides: strings.Fields(c.set)})
		if !strings.Contains(got, c.want) || !strings.Contains(got, c.warning) || c.warning == "" && strings.Contains(got, "warning") {
			t.Errorf("%s %s: got %s\nwant %s %s", c.files, c.set, got, c.want, c.warning)
		}
	}
}

func TestArchivesOfSplits(t *testing.T) {
	t.Chdir(t.TempDir())
	var plain, packed bytes.Buffer
	archive, zip := tar.NewWriter(&plain), gzip.NewWriter(&packed)
	err := errors.Join(archive.AddFS(folderOf("top/train/ top/test/")), archive.Close())
	_, zipErr := zip.Write(plain.Bytes())
	z, zstdErr := zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1))
	if err := errors.Join(err, zipErr, zip.Close(), zstdErr); err != nil {
		t.Fatal(err)
	}

	for name, content := range map[string][]byte{"d.tar": plain.Bytes(), "d.tgz": packed.Bytes(), "d.tar.zst": z.EncodeAll(plain.Bytes(), nil)} {
		if err := os.WriteFile(name, content, 0o600); err != nil {
			t.Fatal(err)
		}
		if got, want := splitsOf(t, &File{Path: name, Auto: &Auto{}}), fmt.Sprintf("[%s/top/train||%[1]s/top/test]", name); !strings.HasPrefix(got, want) {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestSplitsInTheKeysOfWebDataset(t *testing.T) {
	const flat = "train/1.jpg train/1.cls test/2.cls test/2.jpg"
	for _, c := range []struct{ path, archives, want, warning string }{
		{"d", flat, "[d/train||d/test]", ""},
		{"d/0.tar", flat, "[d/0.tar/train||d/0.tar/test]", ""},
		{"d", "x/train/1.jpg x/train/1.json | x/val/1.input.jpg x/val/1.json", "[d/x/train|d/x/val|]", ""},
		{"d", "train/cat/1.jpg train/cat/1.cls | test/dog/2.jpg test/dog/2.cls", "[d/train||d/test]", ""},
		{"d", "train/1.jpg train/1.cls test/2.jpg test/notes.json", "[d/train||]", "d/test is left out"},
		{"d", "train/1.jpg train/1.cls test/1.jpg test/1.cls car/1.jpg car/1.cls", "[d||]", ""},
		{"d", "train/1.jpg train/1.cls", "[d||]", ""},
		{"d", "train/1.jpg | test/2.jpg", "d: has the splits test, train, but no training split", ""},
	} {
		files := fstest.MapFS{}
		for i, names := range strings.Split(c.archives, "|") {
			var content bytes.Buffer
			archive := tar.NewWriter(&content)
			if err := errors.Join(archive.AddFS(folderOf(names)), archive.Close()); err != nil {
				t.Fatal(err)
			}
			files[fmt.Sprintf("d/%d.tar", i)] = &fstest.MapFile{Data: content.Bytes()}
		}
		root := t.TempDir()
		if err := os.CopyFS(root, files); err != nil {
			t.Fatal(err)
		}

		got := splitsOf(t, &File{Path: c.path, DataRoot: root, Auto: &Auto{}})
		if !strings.HasPrefix(got, c.want) || !strings.Contains(got, c.warning) || c.warning == "" && strings.Contains(got, "warning") {
			t.Errorf("%s with %s: got %s\nwant %s %s", c.path, c.archives, got, c.want, c.warning)
		}
	}
}

func TestDataThatAreLeftOutAreGuarded(t *testing.T) {
	for _, c := range []struct{ target, read, leftOut, others string }{
		{"", "train/", "test/1.png extra/1.png", "plot.png test/out.csv"},
		{"", "train-0.tar test-0.tar", "extra-0.tar", "plot.png"},
		{"y", "train.csv", "sample_submission.csv extra.pq", "m.safetensors"},
		{"y", "train.csv", "test-1.csv? test-2.csv? more/a.csv", "d.study.json more/m.safetensors"},
	} {
		root := t.TempDir()
		f := File{Path: "d", DataRoot: root, Auto: &Auto{Target: c.target}}
		found := errors.Join(os.CopyFS(root+"/d", folderOf(c.read+" "+c.leftOut+" "+c.others)), f.findSplits(t.Context()))
		spec, _, err := f.Decode()
		if err := errors.Join(found, err); err != nil {
			t.Fatal(err)
		}
		for refused, names := range map[bool]string{true: c.leftOut, false: c.others} {
			for name := range folderOf(names) {
				if err := outfile.Guard(t.Context(), outfile.Named("--out", root+"/d/"+name, ""), f.Folder(spec, root)); (err != nil) != refused {
					t.Errorf("%s: %v", name, err)
				}
			}
		}
	}
}

func TestUnreadableArgumentsGetARemedy(t *testing.T) {
	t.Chdir(t.TempDir())
	files := folderOf("d.zip t.csv m.st d/train/_classes.csv d/valid/_classes.csv")
	files["d/README.dataset.txt"] = &fstest.MapFile{Data: []byte("# Eggs\n")}
	if err := os.CopyFS(".", files); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		path, set string
		flags     Auto
		want      string
	}{
		{"hf://datasets/a/b", "", Auto{}, "`hf download a/b --repo-type dataset --local-dir b`, and name b instead"},
		{"t.csv", "", Auto{Target: "y", Test: "hf://datasets/a/b@v1/data/test-*"}, "a/b --repo-type dataset --revision v1 --include"},
		{"d.zip", "", Auto{}, "unpack it"},
		{"d.zip", "", Auto{Model: "./resnet"}, "unpack it"},
		{"t.csv", "model=m.st", Auto{}, "nor a .safetensors file"},
		{"t.csv", "", Auto{Model: "m.st", Target: "y"}, "nor a .safetensors file"},
		{"t.csv", "columns.x=text", Auto{Target: "y"}, "data.columns.x=text"},
		{"d", "", Auto{Target: "y"}, "such as d/train/_classes.csv"},
	} {
		f := File{Path: c.path, Overrides: strings.Fields(c.set), Auto: &c.flags}
		if _, _, _, err := f.Load(t.Context()); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s %s: got %v, want %s", c.path, c.set, err, c.want)
		}
	}
}
