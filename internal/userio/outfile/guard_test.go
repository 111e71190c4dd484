package outfile

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/storage/remote"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// inFolder changes to a new folder with these files.
func inFolder(t *testing.T, files map[string]string) {
	t.Chdir(t.TempDir())
	for name, text := range files {
		if err := errors.Join(os.MkdirAll(filepath.Dir(name), 0o755), os.WriteFile(name, []byte(text), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
}

func TestGuardKnowsWhichFilesAJobReads(t *testing.T) {
	const table = "photo,y\nphotos/cat/a.png,1\n"
	files := map[string]string{"t.csv": table, "parts/a.csv": table, "parts/b.csv": table, "photos/cat/bare": "\x89PNG\r\n\x1a\n", "base/config.json": `{"model_type": "bert"}`}
	for name := range strings.FieldsSeq("job.yaml m.safetensors words.txt parts/m.safetensors photos/cat/a.png photos/cat/b.png photos/m.safetensors photos/out.csv photos/plot.png " +
		"base/model.safetensors base/vocab.txt base/m.safetensors base/out.json base/plot.png") {
		files[name] = "x"
	}
	inFolder(t, files)
	for _, c := range []struct{ job, refused, allowed string }{
		{"data: {train: parts, test: t.csv, target: y}", "job.yaml t.csv parts/b.csv", "parts/new.csv parts/m.safetensors " + os.DevNull},
		{"data: {train: parts/a*, target: y}", "parts/a.csv", "parts/b.csv"},
		{"data: {name: shared, train: t.csv, target: y}", "job.yaml", "t.csv"},
		{"data: {train: photos}", "photos/cat/a.png photos/cat/bare", "photos/m.safetensors photos/out.csv photos/plot.png"},
		{"data: {format: images, train: {path: ., under: photos}}", "photos/cat/a.png", "photos/plot.png base/plot.png"},
		{"data: {train: t.csv, target: y, columns: {photo: image}, inputs: {x: [photo]}, image: {size: 8}}", "photos/cat/a.png", "photos/cat/b.png"},
		{"data: {train: t.csv, target: y}\nmodel: base", "base/config.json base/model.safetensors base/vocab.txt", "base/m.safetensors base/out.json"},
		{"data: {train: t.csv, target: y}\nmodel: {auto: {text_encoder: base}}", "base/model.safetensors", ""},
		{"data: {train: t.csv, target: y}\nmodel: m.safetensors", "", "m.safetensors"},
		{"data: {train: t.csv, target: y}\nstart: {weights: m.safetensors, vocabulary: words.txt}", "words.txt", "m.safetensors"},
	} {
		spec, err := job.Decode("job.yaml", []byte("name: a\n"+c.job), nil)
		if err != nil {
			t.Errorf("%s: %v", c.job, err)
			continue
		}
		for refused, paths := range map[bool]string{true: c.refused, false: c.allowed} {
			for path := range strings.FieldsSeq(paths) {
				if err := Guard(t.Context(), []Output{{Path: path, Successor: true}}, Job("job.yaml", spec, ".")); (err != nil) != refused {
					t.Errorf("%s\noutput %s: %v", c.job, path, err)
				}
			}
		}
	}
}

func TestGuardFollowsLinks(t *testing.T) {
	inFolder(t, map[string]string{"d/t.csv": "x"})
	tier.Symlink(t, "d/t.csv", "soft")
	tier.Symlink(t, "d", "linked")
	if err := os.Link("d/t.csv", "hard"); err != nil {
		t.Skip(err)
	}
	names := []string{"d/t.csv", "soft", "hard", "linked/t.csv"}
	for _, in := range names {
		for _, out := range names {
			if Guard(t.Context(), Named("--out", out, ""), Files("data", in)) == nil {
				t.Errorf("%s may replace %s", out, in)
			}
		}
	}
	for pair, refused := range map[[2]string]bool{{"soft", "hard"}: true, {"d/a/new", "linked/a/new"}: true, {"d/new", "new"}: false, {os.DevNull, os.DevNull}: false} {
		if err := Guard(t.Context(), []Output{{Path: pair[0]}, {Path: pair[1]}}); (err != nil) != refused {
			t.Errorf("the outputs %v: %v", pair, err)
		}
	}
}

func TestGuardKnowsObjectsByTheirCopies(t *testing.T) {
	for _, name := range []string{"XDG_CACHE_HOME", "HOME", "LocalAppData"} {
		t.Setenv(name, t.TempDir())
	}
	dir, _ := remote.DefaultDir()
	root := filepath.Join(dir, "s3", "bucket")
	inFolder(t, map[string]string{filepath.Join(root, "t.csv"): "x,y\n", filepath.Join(root, "m.safetensors"): "x"})
	spec, err := job.Decode("job.yaml", []byte("name: a\ndata: {train: t.csv, target: y}\nstart: {weights: m.safetensors}"), nil)
	if err != nil {
		t.Fatal(err)
	}
	for path, refused := range map[string]bool{"s3://bucket/t.csv": true, "s3://other/t.csv": false, "s3://bucket/m.safetensors": false} {
		if err := Guard(t.Context(), []Output{{Path: path, Successor: true}}, Job("job.yaml", spec, root)); (err != nil) != refused {
			t.Errorf("%s: %v", path, err)
		}
	}
}

func TestGuardRefusesAFlagAsTheOutputsName(t *testing.T) {
	inFolder(t, nil)
	for path, refused := range map[string]bool{"--raw": true, "./--raw": false, "-": false} {
		if err := Guard(t.Context(), Named("--onnx", path, ONNX)); (err != nil) != refused {
			t.Errorf("%s: error %v, want a refusal: %t", path, err, refused)
		}
	}
}
