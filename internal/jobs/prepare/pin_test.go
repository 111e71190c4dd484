package prepare_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/testing/hubtest"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

const fineTuning = `name: tiny
data: {format: csv, train: texts.csv, target: category, columns: {text: text, category: category}}
model: bert
`

// textsAndModel returns a data root with 96 texts and the folder bert.
func textsAndModel(t *testing.T) string {
	root := t.TempDir()
	hubtest.Write(t, root, "texts.csv", hubtest.Texts(96))
	if err := os.CopyFS(filepath.Join(root, "bert"), os.DirFS(hubtest.Folder(t, "bert"))); err != nil {
		t.Fatal(err)
	}
	return root
}

func prepareFineTuning(t *testing.T, root, text string, overrides ...string) (*prepare.Job, error) {
	spec, err := job.Decode("job.yaml", []byte(text), overrides)
	if err != nil {
		return nil, err
	}
	return prepare.New(t.Context(), spec, root)
}

func TestIgnoredOptionsOfLoRAAreNamed(t *testing.T) {
	root := textsAndModel(t)
	const advised = "model[0].pretrained.mode=lora"
	for mode, warned := range map[string]bool{"model.mode=full": true, "model.mode=frozen": true, "model.mode=lora": false, advised: false} {
		j, err := prepareFineTuning(t, root, fineTuning, mode, "model.rank=4", "model.lora_dropout=0.1")
		if err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprint(j.Warnings()); strings.Contains(got, advised+"'`, or remove rank, lora_dropout") != warned {
			t.Errorf("%s has the warnings %s", mode, got)
		}
	}
}

func TestDefaultsYieldToTheJob(t *testing.T) {
	root := textsAndModel(t)
	for _, c := range []struct{ set, want []string }{
		{nil, []string{"mode: full, output: head", "length: 74", "loss: cross_entropy", "- accuracy", "{adamw: {clip_norm: 1.0, lr: 0.0005}}", "global_batch: 32", "lanes: 4",
			"epochs: 20", "warmup: 6", `{lr_factor: 10.0, match: ["classifier\\.weight", "pooler\\.dense\\.weight"]}`, `{decay_factor: 0.0, match: [".*\\.bias"`}},
		{[]string{"model.mode=lora"}, []string{"rank: 16", "alpha: 32.0", "lr: 0.0003"}},
		{[]string{"model.rank=4"}, []string{"mode: lora", "alpha: 8.0"}},
		{[]string{"model=[{pretrained: {model: bert, name: a, rank: 4}}, {pretrained: {model: bert, name: b, tie: a}}, {concat: {from: [a, b]}}, dense]"},
			[]string{"alpha: 8.0, mode: lora, output: embedding, pooling: mean, rank: 4, tie: a"}},
		{[]string{"model.mode=frozen"}, []string{"pooling: mean", "lr: 0.01", "epochs: 100", "shuffle: lane"}},
		{[]string{"data.target=score", "data.columns={text: text}"}, []string{"loss: mse", "- rmse"}},
		{[]string{"optimizer={adam: 0.0025}", "steps=50", "global_batch=2"}, []string{"{adam: {clip_norm: 1.0, lr: 0.0025}}", "lr_factor: 2.0", "warmup: 5", "lanes: 2"}},
		{[]string{"optimizer={muon: 0.0025}"}, []string{"{muon: {clip_norm: 1.0, lr: 0.0025}}", "lr_factor: 2.0"}},
		{[]string{"optimizer=sgd", "schedule=constant", "groups=[]", "lanes=64", "data.length=9"}, []string{"optimizer: {sgd: {lr: 0.01}}", "schedule: constant", "groups: []", "global_batch: 64", "length: 9, size"}},
		{[]string{"workers.max=2"}, []string{"lanes: 4"}},
	} {
		j, err := prepareFineTuning(t, root, fineTuning, c.set...)
		if err != nil {
			t.Fatalf("%v: %v", c.set, err)
		}
		for _, want := range c.want {
			if got := string(j.Spec.Canonical()); !strings.Contains(got, want) {
				t.Errorf("%v: no %s in\n%s", c.set, want, got)
			}
		}
	}
}

func TestSpecialTokensAreAddedOnce(t *testing.T) {
	root := textsAndModel(t)
	hubtest.Write(t, root, "texts.csv", "text,other,category\nw4 w5 w6 w7 w8,w9,a\nw10,w11,b\n")
	for _, c := range []struct {
		columns   string
		want      []int32
		offsets   []int
		truncated string
	}{
		{"{text: text, category: category}", []int32{2, 4, 5, 6, 7, 3, 2, 10, 3}, []int{0, 6, 9}, "1 of 2 texts are truncated to 6 tokens (the longest has 7"},
		{"{other: text, text: text, category: category}", []int32{2, 0, 9, 0, 3, 0, 4, 1, 5, 1, 3, 1, 2, 0, 11, 0, 3, 0, 10, 1, 3, 1}, []int{0, 6, 11}, "the longest has 9"},
	} {
		j, err := prepareFineTuning(t, root, fineTuning, "data.columns="+c.columns, "data.length=6")
		if err != nil {
			t.Fatal(err)
		}
		s, err := dataset.StreamSplit(j.Spec.Data, root, j.Train.Manifest)
		if err != nil {
			t.Fatal(err)
		}
		b := s.NewBatch(2)
		err = s.Each(t.Context(), func(r *dataset.Record) error { s.Put(b, int(r.Number), r); return nil })
		if got := b.Inputs[0]; err != nil || !slices.Equal(got.I32, c.want) || !slices.Equal(got.Offsets, c.offsets) {
			t.Errorf("%s: %v at %v, %v; want %v", c.columns, got.I32, got.Offsets, err, c.want)
		}
		if notes := strings.Join(j.Notes(), "\n"); !strings.Contains(notes, c.truncated) || !strings.Contains(notes, "memory per worker") {
			t.Errorf("%s: notes\n%s", c.columns, notes)
		}
	}
}

func TestFrozenModelKeepsRecordsInTheirLanes(t *testing.T) {
	root := textsAndModel(t)
	hubtest.Write(t, root, "texts.csv", hubtest.Texts(4000)) // several shards
	for mode, kept := range map[string]bool{"frozen": true, "full": false} {
		j, err := prepareFineTuning(t, root, fineTuning, "model.mode="+mode)
		if err != nil {
			t.Fatal(err)
		}
		var epochs [2][]int64
		for e := range epochs {
			for step := range j.StepsPerEpoch() {
				epochs[e] = append(epochs[e], j.Train.Dealer.MicroBatch(nil, e, step, 1)...)
			}
		}
		if slices.Equal(epochs[0], epochs[1]) {
			t.Errorf("%s: two epochs have one order", mode)
		}
		slices.Sort(epochs[0])
		if slices.Sort(epochs[1]); slices.Equal(epochs[0], epochs[1]) != kept {
			t.Errorf("%s: a lane keeps its records: %v", mode, !kept)
		}
	}
}

func TestMistakesWithPretrainedModels(t *testing.T) {
	root := textsAndModel(t)
	hubtest.Serve(t, nil)
	for set, want := range map[string]string{
		"model=owner/name":                  "is written hf://owner/name",
		"model=hf://no/model":               "hf://no/model",
		"model.mode=half":                   "frozen",
		"model.output=tokens":               "not a language model",
		"data.length=100":                   "reads at most 74 tokens",
		"data.length=2":                     "2 tokens is too short",
		"data.columns={category: category}": "has 0 columns of type text",
		"data.columns={text: text, other: category, category: category}":    "name it in data.inputs",
		"data={format: text, train: texts.csv}":                             "format",
		"model=[{pretrained: bert}, {pretrained: bert}]":                    "a unique name",
		"model=[{residual: [{pretrained: bert}]}]":                          "cannot be inside a block",
		"model=[{pretrained: {model: bert, tie: other}}]":                   "no earlier layer has that name",
		"model={pretrained: bert, sha256: " + strings.Repeat("a", 64) + "}": "but the job requires aaaa",
	} {
		if _, err := prepareFineTuning(t, root, fineTuning, set); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", set, err, want)
		}
	}
	j, err := prepareFineTuning(t, root, fineTuning)
	if err != nil {
		t.Fatal(err)
	}
	hubtest.Edit(t, root, "bert/tokenizer.json", map[string]any{"post_processor": nil})
	if _, err := prepareFineTuning(t, root, string(j.Spec.Canonical())); err == nil || !strings.Contains(err.Error(), "the tokenizer has the checksum") {
		t.Errorf("another tokenizer: %v", err)
	}
}

// A model file of one mode can start a job of another.
func TestOwnLayersKeepTheirNamesInEveryMode(t *testing.T) {
	root := textsAndModel(t)
	for _, mode := range []string{"frozen", "full"} {
		j, err := prepareFineTuning(t, root, fineTuning, "model=[{pretrained: bert}, dense]", "model[0].pretrained.mode="+mode)
		if err != nil {
			t.Fatal(err)
		}
		if all := j.Plan.Tensors(); all[len(all)-1].Name != "dense.bias" {
			t.Errorf("%s: the last tensor is %s", mode, all[len(all)-1].Name)
		}
	}
}

func TestLargeJobsGetRoomAndAccumulation(t *testing.T) {
	root := textsAndModel(t)
	hubtest.Write(t, root, "texts.csv", hubtest.Texts(4000))
	hubtest.Edit(t, root, "bert/config.json", map[string]any{"hidden_size": 1 << 15, "intermediate_size": 1 << 19})
	spec, err := job.Decode("job.yaml", []byte(fineTuning), []string{"model.mode=frozen", "global_batch=1024", "lanes=128"})
	if err != nil {
		t.Fatal(err)
	}
	j, err := prepare.Resolve(t.Context(), spec, root) // reads no tensor
	if err != nil {
		t.Fatal(err)
	}
	w, rows := j.Spec.Workers, j.Rows(128)
	if activations := j.Plan.Memory(rows, 1) - j.Plan.Memory(0, 1); w.Features != 501 || rows == 0 || rows%8 != 0 || activations > 2<<30 {
		t.Errorf("%+v with %v bytes of activations; want a cache for 500 MiB, and whole lanes in 2 GiB", w, activations)
	}
}

func TestDamagedModelFilesNameTheirCause(t *testing.T) {
	for _, c := range []struct{ file, content, want string }{
		{"model.safetensors", "version https://git-lfs.github.com/spec/v1\nsize 123\n", "git lfs pull"},
		{"sentence_bert_config.json", `{"max_seq_length": -3}`, "max_seq_length is -3"},
	} {
		root := textsAndModel(t)
		hubtest.Write(t, root, "bert/modules.json", "[]")
		hubtest.Write(t, root, "bert/"+c.file, c.content)
		if _, err := prepareFineTuning(t, root, fineTuning); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: %v, want %q", c.file, err, c.want)
		}
	}
}

func TestWeightsThatWereNotDownloadedAreNotCalledMissing(t *testing.T) {
	root := textsAndModel(t)
	hubtest.Serve(t, map[string]string{"tiny/bert": filepath.Join(root, "bert")})
	if _, err := prepareFineTuning(t, root, fineTuning, "model=hf://tiny/bert", "data.length=100"); err == nil {
		t.Fatal("the job must fail before the weights are downloaded")
	}
	t.Setenv("HF_HUB_OFFLINE", "1")
	if _, err := prepareFineTuning(t, root, fineTuning, "model=hf://tiny/bert"); err == nil || !strings.Contains(err.Error(), "HF_HUB_OFFLINE") {
		t.Error(err)
	}
}

func TestMissingClassesShareOneWarning(t *testing.T) {
	root, train := textsAndModel(t), "text,category\n"
	for i := range 600 {
		train += fmt.Sprintf("w%d w%d,c%02d\n", 4+i%30, 4+i/30, i%30)
	}
	hubtest.Write(t, root, "texts.csv", train)
	hubtest.Write(t, root, "test.csv", "text,category\nw5 w6 w7,c01\n")
	j, err := prepareFineTuning(t, root, fineTuning, "data.test=test.csv")
	if err != nil {
		t.Fatal(err)
	}
	notes := strings.Join(j.Notes(), "\n")
	if strings.Count(notes, "not in the test set") != 1 || !strings.Contains(notes, `classes "c00", "c02", "c03" and 26 more are`) {
		t.Error(notes)
	}
}

func TestNumberedClassesWithoutATypeGetAWarning(t *testing.T) {
	root := textsAndModel(t)
	hubtest.Write(t, root, "texts.csv", "text,category\nw4,0\nw5,1\nw6,2\n")
	for columns, want := range map[string]bool{"{text: text}": true, "{text: text, category: number}": false, "{text: text, category: category}": false} {
		j, err := prepareFineTuning(t, root, fineTuning, "data.columns="+columns)
		if err != nil {
			t.Fatal(err)
		}
		if notes := strings.Join(j.Notes(), "\n"); strings.Contains(notes, "integers from 0 to 2, and is trained as a regression") != want {
			t.Errorf("%s: %s", columns, notes)
		}
	}
}
