package cli

import (
	"encoding/json"
	"io"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/models/pretrained"
	"github.com/lockstep-ml/lockstep/internal/submission/jobfile"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/internal/userio/outfile"
)

const (
	trainShards     = "data/train-*.parquet"
	validationShard = "data/validation-00000-of-00001.parquet"
	unlabeledShard  = "data/test-00000-of-00001.parquet"
)

// huggingFaceDataset changes to a folder with a dataset that the datasets library wrote, and a tiny model.
func huggingFaceDataset(t *testing.T, kind string) {
	from := t.TempDir()
	if err := os.CopyFS(from, os.DirFS("../data/dataset/testdata/tables/huggingface/"+kind)); err != nil {
		t.Fatal(err)
	}
	tinyLanguageModel(t, map[string]string{"images": "dinov2", "texts": "mpnet"}[kind])
	if err := os.CopyFS("data", os.DirFS(from)); err != nil {
		t.Fatal(err)
	}
}

// trainTo trains m.safetensors, and returns its classes.
func trainTo(t *testing.T, f *jobfile.File) []string {
	t.Helper()
	checked, err := jobfile.Check(t.Context(), f)
	if err == nil {
		err = outfile.Replace("m.safetensors", func(w io.Writer) error { return trained(t, checked, 30).WriteSafetensors(w) })
	}
	if err != nil {
		t.Fatal(err)
	}
	return checked.Train.Fit.Classes
}

func TestOneLineOnHuggingFaceDatasets(t *testing.T) {
	tier.From(t, tier.CI)
	for name, auto := range map[string]jobfile.Auto{"images": {}, "texts": {}, "images encoded": {ImageEncoder: "base"}, "texts encoded": {TextEncoder: "base"}} {
		t.Run(name, func(t *testing.T) {
			kind, encoded := strings.CutSuffix(name, " encoded")
			huggingFaceDataset(t, kind)
			want := map[string][]string{"images": {"red", "green", "blue"}, "texts": {"pos", "neg"}}[kind]
			auto.Target = "label"
			if got := trainTo(t, &jobfile.File{Path: trainShards, Auto: &auto, Overrides: []string{"global_batch=8", "lanes=1", "epochs=30"}}); !slices.Equal(got, want) {
				t.Fatalf("classes %q, want %q", got, want)
			}
			if got := typedJSON[evalJSON](t, "eval", "m.safetensors", "--records", validationShard); got.Loss <= 0 || !encoded && got.Metrics["accuracy"] != 1 {
				t.Errorf("evaluation: %+v", got)
			}
			if got := typedJSON[predictJSON](t, "predict", "m.safetensors", "--records", unlabeledShard, "--top", "1"); !slices.Contains(want, got.Classes[0].Class) {
				t.Errorf("prediction: %+v", got)
			}
			if _, err := typed(t, "eval", "m.safetensors", "--records", unlabeledShard); err == nil || !strings.Contains(err.Error(), "-1") {
				t.Errorf("evaluation without labels: %v", err)
			}
			if !encoded {
				return
			}
			if _, err := typed(t, "export", "m.safetensors", "--hf", "folder"); err != nil {
				t.Fatal(err)
			}
			var config pretrained.Config
			err := json.Unmarshal(contentOf(t, "folder/"+map[string]string{"images": "config.json", "texts": pretrained.DenseLabels}[kind]), &config)
			if err != nil || !slices.Equal(config.Labels(), want) {
				t.Errorf("id2label: %q, %v", config.Labels(), err)
			}
		})
	}
}

func TestJobFilesCanKeepTheNumbersOfClasses(t *testing.T) {
	for _, c := range [][3]string{
		{"texts", "", "0 1"},
		{"texts", ", hf_features: true", "pos neg"},
		{"images", ", columns: {image.bytes: image, image.path: ignore}", "0 1 2"},
		{"images", ", hf_features: true", "red green blue"},
		{"images", "", "use `--set data.hf_features=true`"}, // it has no other column to learn from
	} {
		t.Run(c[0]+c[1], func(t *testing.T) {
			huggingFaceDataset(t, c[0])
			write(t, "job.yaml", "name: old\ndata: {train: "+trainShards+", target: label"+c[1]+"}\nmodel: {auto: {one_line: false}}\n")
			checked, err := jobfile.Check(t.Context(), &jobfile.File{Path: "job.yaml"})
			if err != nil {
				if !strings.Contains(err.Error(), "dataset, "+c[2]) {
					t.Error(err)
				}
			} else if got := strings.Join(checked.Train.Fit.Classes, " "); got != c[2] {
				t.Errorf("classes %s, want %s", got, c[2])
			}
		})
	}
}

func TestMissingShardsAreNamed(t *testing.T) {
	huggingFaceDataset(t, "texts")
	for path, warns := range map[string]bool{trainShards: false, "data/train-00001-of-00002.parquet": true} {
		if out, err := typed(t, "validate", path, "--target", "label"); err != nil || strings.Contains(out, "1 of 2 shards") != warns {
			t.Errorf("%s: %v\n%s", path, err, out)
		}
	}
}

func TestDataShowsTheFeatures(t *testing.T) {
	huggingFaceDataset(t, "images")
	for set, want := range map[string]string{"data.header=true": "red, green, blue", "data.hf_features=false": "image.bytes"} {
		if out, err := typed(t, "data", trainShards, "--set", set); err != nil || !strings.Contains(out, want) {
			t.Errorf("%s: %v\n%s", set, err, out)
		}
	}
}
