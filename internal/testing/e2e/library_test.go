package e2e

import (
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/testing/hubtest"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/pkg/job"
	library "github.com/lockstep-ml/lockstep/pkg/lockstep"
)

// checkLibrary trains a job with pkg/lockstep, and compares the file with that of `lockstep train`, whose hash is want.
func checkLibrary(t *testing.T, j library.Job, want string) *library.Result {
	t.Helper()
	model := filepath.Join(t.TempDir(), "model.safetensors")
	r, err := library.Train(t.Context(), j, model, library.Options{Threads: 1})
	noError(t, err)
	if got := fmt.Sprintf("%x", sha256.Sum256([]byte(readFile(t, model)))); got != want {
		t.Errorf("pkg/lockstep writes a file with the hash %s, lockstep train %s", got, want)
	}
	return r
}

// flagsOf returns the flags of `lockstep train` for a job.
func flagsOf(j library.Job) []string {
	args := []string{"--data-root", j.DataRoot, "--threads", "1"}
	for _, setting := range j.Set {
		args = append(args, "--set", setting)
	}
	return args
}

func TestLibraryTakesLocalSteps(t *testing.T) {
	tier.From(t, tier.All)
	t.Parallel()
	j := library.Job{File: jobOf("digits"), DataRoot: filepath.Dir(jobOf("digits")), Set: []string{"steps=12", "local_steps=5"}}
	local := checkLibrary(t, j, trainFile(t, j.File, nil, append(flagsOf(j), "--workers", "2")...).WeightsSHA256)
	j.Set = j.Set[:1]
	if plain := checkLibrary(t, j, trainFile(t, j.File, nil, flagsOf(j)...).WeightsSHA256); plain.Loss == local.Loss {
		t.Errorf("local_steps has no effect on this job: the loss is %v", plain.Loss)
	}
}

// TestExamples compares the other examples. Here, tiny models of the same families stand in for those on the hub.
func TestLibraryTrainsThePretrainedExamples(t *testing.T) {
	tier.From(t, tier.All)
	llama := t.TempDir()
	for _, from := range []string{"models/pretrained/testdata/llama", "data/dataset/testdata/letters"} {
		noError(t, os.CopyFS(llama, os.DirFS("../../"+from)))
	}
	hubtest.Serve(t, map[string]string{
		"sentence-transformers/all-MiniLM-L6-v2": hubtest.Folder(t, "bert"),
		"timm/resnet18.a1_in1k":                  "../../models/pretrained/testdata/timm-resnet",
		"HuggingFaceTB/SmolLM2-135M-Instruct":    llama,
	})
	files, err := filepath.Glob(jobOf("*"))
	noError(t, err)
	offline := offlineExamples(t)
	for _, file := range slices.DeleteFunc(files, func(file string) bool { return slices.Contains(offline, file) }) {
		t.Run(filepath.Base(filepath.Dir(file)), func(t *testing.T) {
			j := library.Job{File: file, Set: []string{"steps=4", "global_batch=8"}}
			spec, err := job.Decode(file, []byte(readFile(t, file)), j.Set)
			noError(t, err)
			j.DataRoot = pretrainedStandIn(t, spec)
			checkLibrary(t, j, trainFile(t, file, nil, flagsOf(j)...).WeightsSHA256)
		})
	}
}

// pretrainedStandIn is newStandIn for jobs that leave their network, and perhaps their format, to a pretrained model.
func pretrainedStandIn(t *testing.T, spec *job.Spec) string {
	dir := t.TempDir()
	writeFineTuningData(t, dir)
	var content string
	switch lines := strings.HasSuffix(spec.Data.Train.Path, ".jsonl"); {
	case spec.Data.Format == "tagged":
		content = readFile(t, filepath.Join(dir, "train.conll"))
	case lines && spec.Data.Format == "csv":
		words := strings.Fields(readFile(t, filepath.Join(dir, "train.txt")))
		for i := range 40 {
			content += fmt.Sprintf(`{"query": %q, "pos": %q, "neg": %q}`+"\n", words[i], strings.Join(words[i:i+3], " "), words[i+3])
		}
	case lines:
		content = readFile(t, filepath.Join(dir, "chat.jsonl"))
	default:
		return newStandIn(t, spec)
	}
	for _, name := range []string{spec.Data.Train.Path, spec.Data.Test.Path} {
		if name != "" {
			noError(t, os.MkdirAll(filepath.Join(dir, filepath.Dir(name)), 0o700))
			hubtest.Write(t, dir, name, content)
		}
	}
	return dir
}
