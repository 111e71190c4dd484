package prepare_test

import (
	"archive/zip"
	"bytes"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/lockstep-ml/lockstep/internal/format/safetensors"
	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/testing/hubtest"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/model"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

const (
	fromFirst = "start.weights=first.safetensors"
	still     = "optimizer={sgd: {lr: 1e-12}}"
	ownChat   = `data.template="{% for m in messages %}w7 w8 {{ m.content }} [SEP] {% endfor %}{% if add_generation_prompt %}w7 w8 {% endif %}"`
)

// continuedTasks are jobs to continue. Only the first job has the settings in first; the second must inherit them.
var continuedTasks = []struct {
	name, base, data, model string
	first                   []string
}{
	{"classes", "bert", "texts.csv, target: category, columns: {text: text, category: category}", "base", []string{"data.length=4"}},
	{"own pooling", "distilbert", "texts.csv, target: category, columns: {text: text, category: category}", "base", []string{"model.pooling=max"}},
	{"multi-label", "bert", "texts.csv, target: tags, columns: {text: text, tags: list}", "base", []string{"loss=binary_cross_entropy"}},
	{"number", "roberta", "texts.csv, target: score, columns: {text: text}", "base", []string{"loss=mae", "data.normalise_target=minmax"}},
	{"pair", "bert", "texts.csv, target: yes, columns: {text: text, other: text, yes: category}", "base", nil},
	{"embedding", "bert", "texts.csv, columns: {text: text, other: text}", "[{pretrained: base}, {dense: 4}]",
		[]string{"model[0].pretrained.pooling=first", "model[0].pretrained.normalize=true", "loss={contrastive: 5}"}},
	{"published", "bert", "texts.csv, target: yes, columns: {text: text}", "base", []string{"model.output=labels"}},
	{"decoder classes", "llama", "texts.csv, target: category, columns: {text: text, category: category}", "base", nil},
	{"language", "llama", "chat.jsonl, format: language", "base", []string{ownChat}},
	{"vit", "vit", "images, format: images", "base", []string{"data.stretch=false", "data.mean=0.1"}},
	{"resnet", "resnet-basic", "images, format: images", "base", []string{"data.size=16", "model.pooling=max"}},
	{"plain classes", "", "numbers.csv, target: kind, columns: {town: category, kind: category}", "[{dense: 5}, tanh, {dense: 3}]\nloss: cross_entropy", []string{"data.normalise=quantile"}},
	{"plain number", "", "numbers.csv, target: y, columns: {town: category, kind: ignore}", "[{dense: 5}, tanh, dense]\nloss: mse", []string{"data.normalise=robust"}},
	{"plain adapter", "", "numbers.csv, target: y, columns: {town: category, kind: ignore}", "[{dense: {units: 5}}, tanh, dense]\nloss: mse",
		[]string{"model[0].dense.lora_rank=2", "model[0].dense.lora_alpha=9"}},
	{"plain multi-label", "", "texts.csv, target: tags, inputs: {words: text}, columns: {text: text, tags: list}",
		"[{embedding: 4}, sequence_pool, dense]\nloss: binary_cross_entropy", []string{"data.tokens=char", "data.length=5"}},
	{"plain images", "", "images, format: images, size: 6", "[{conv2d: 2}, relu, global_avg_pool, dense]\nloss: cross_entropy",
		[]string{"data.grey=true", "data.normalise=true", "data.stretch=true"}},
	{"plain text", "", "text.txt, format: text", "[{embedding: 4}, {gru: 4}, dense]\nloss: cross_entropy", []string{"data.lower=true", "data.length=6"}},
	{"plain series", "", "series.csv, format: series, target: wind, window: 3", "[flatten, dense]\nloss: mse", []string{"data.horizon=[1, 2]", "data.scaling=window"}},
	{"auto", "", "numbers.csv, target: kind", "auto", []string{"data.columns={y: ignore}"}},
}

// modes are the ways to train a pretrained model, by the fields of its entry.
var modes = [][]string{{"mode=full"}, {"mode=frozen"}, {"mode=lora", "rank=2", "alpha=11"}}

func inMode(model string, fields []string) (overrides []string) {
	for _, f := range fields {
		overrides = append(overrides, map[bool]string{true: "model[0].pretrained.", false: "model."}[model[0] == '[']+f)
	}
	return overrides
}

// For every task, mode and change of mode, a job that continues with a learning rate near 0 has the
// loss of its start model and gives its predictions, whether it names it in start.weights or in model.
func TestContinuedJobStartsAsItsModelEnded(t *testing.T) {
	for i, task := range tier.Sample(t, tier.CI, 3, tier.Every(3, continuedTasks)) {
		firstModes, nextModes := [][]string{nil}, [][]string{nil}
		if task.base != "" {
			firstModes = slices.DeleteFunc(slices.Clone(modes), func(m []string) bool {
				return m[0] == "mode=frozen" && task.name == "language" || m[0] == "mode=lora" && task.name == "resnet"
			})
			for _, m := range firstModes {
				nextModes = append(nextModes, m[:1])
			}
		}
		if tier.Sampling() {
			firstModes = firstModes[i%len(firstModes):][:1]
		}
		data := task.data
		if !strings.Contains(data, "format") && task.model != "auto" {
			data += ", format: csv"
		}
		text := fmt.Sprintf("name: job\ndata: {train: %s, test: {fraction: 0.25}}\nmodel: %s\noptimizer: {adam: 0.02}\nepochs: 1\nglobal_batch: 8\nlanes: 2\n", data, task.model)
		short := fmt.Sprintf("name: job\ndata: {train: %s}\nmodel: first.safetensors\n", strings.Split(data, ",")[0])
		for k, mode := range firstModes {
			t.Run(fmt.Sprint(task.name, mode), func(t *testing.T) {
				t.Parallel()
				root, nextModes := t.TempDir(), nextModes
				if len(mode) > 1 && (task.name == "classes" || task.name == "language") { // other adapters than the first job's
					nextModes = slices.Concat(nextModes, [][]string{{"mode=lora", "rank=3"}, {"mode=lora", "alpha=1"}})
				}
				if writeRecords(t, root); task.base != "" {
					addBase(t, root, task.base)
				}
				_, first := submit(t, root, text, slices.Concat(task.first, inMode(task.model, mode))...)
				loss := trainTo(t, first, 4, "first.safetensors")
				want := observe(t, first, "first.safetensors", "")
				check := func(text string, overrides ...string) *prepare.Job {
					resolved, next := submit(t, root, text, overrides...)
					if diff := alike(loss, trainTo(t, next, 1, "next.safetensors")) + alike(want, observe(t, next, "next.safetensors", "")); diff != "" {
						t.Fatalf("%v gives\n%s(-start model +continued):\n%.300s", overrides, next.Spec.Canonical(), diff)
					}
					// The tasks share their tables, so some have columns that the start model does not read.
					others := slices.DeleteFunc(warningsOf(resolved, "start model"), func(field string) bool { return field == "data.columns" })
					if fields := append(warningsOf(resolved, "first.safetensors"), others...); len(fields) > 0 {
						t.Errorf("%v: warnings about %v", overrides, fields)
					}
					return next
				}
				for _, next := range nextModes[min(1, len(nextModes)-1):] { // the default is one of the modes
					check(text, append(inMode(task.model, next), fromFirst, still)...)
				}
				noError(t, os.RemoveAll(filepath.Join(root, "base")))
				other := nextModes[(i+2*k)%len(nextModes)]
				resolved := check(short, append(inMode("file", other), still)...).Spec
				again, err := prepare.Resolve(t.Context(), resolved, root)
				noError(t, err)
				if diff := cmp.Diff(withRulesStated(t, resolved), withRulesStated(t, again.Spec)); diff != "" {
					t.Errorf("resolving changes a resolved job:\n%s", diff)
				}
			})
		}
	}
}

// withRulesStated returns the text of a job with data.rules set to the version that is in effect. Tests use it to
// compare jobs whether or not they spell out the default. A resolved job whose text lacks the comment with its version
// is taken for a job of release 0.8, so resolving it again copies the default from its start model.
func withRulesStated(t *testing.T, spec *job.Spec) string {
	t.Helper()
	if version := spec.Data.Rules(); version != 0 {
		var err error
		spec, err = spec.With(job.Setting{Path: "data.rules", Value: version})
		noError(t, err)
	}
	return string(spec.Canonical())
}

// The models of all releases continue as they ended, on the split that they had.
func TestReleasedModelsContinue(t *testing.T) {
	tier.From(t, tier.CI)
	archives, err := filepath.Glob("../../testing/e2e/testdata/released/*.zip")
	if err != nil || len(archives) < 2 {
		t.Fatal(archives, err)
	}
	for _, archive := range archives {
		release, root := strings.TrimSuffix(filepath.Base(archive), ".zip"), t.TempDir()
		z, err := zip.OpenReader(archive)
		noError(t, err)
		for _, folder := range []string{"data", "models"} {
			files, err := fs.Sub(z, folder)
			noError(t, err)
			noError(t, os.CopyFS(root, files))
		}
		noError(t, z.Close())
		for _, name := range []string{"table", "ids", "words", "series", "text", "idx", "images"} {
			t.Run(release+"/"+name, func(t *testing.T) {
				file, jobFile := name+".safetensors", filepath.Join(root, name+".yaml")
				text, err := os.ReadFile(jobFile)
				noError(t, err)
				resolved, next := submit(t, root, string(text), "start.weights="+file)
				want := observe(t, next, file, jobFile)
				trainTo(t, next, 0, "next.safetensors")
				if diff := alike(want, observe(t, next, "next.safetensors", "")); diff != "" {
					t.Errorf("(-released +continued):\n%s", diff)
				}
				early := release == "c049d14" || release == "d163333"
				if got := next.Train.Manifest.Fit.Splitter; early && got != 0 {
					t.Errorf("the job has splitter %d", got)
				}
				if fields := warningsOf(resolved, file); early != slices.Contains(fields, "data.test") {
					t.Errorf("warnings about %v", fields)
				}
				if drawn := next.Spec.Data.Test.Fraction > 0 && next.Validation == nil; drawn && early && next.FairStart {
					t.Error("the start counts, although the data may have changed")
				}
				if release == "c049d14" {
					return
				}
				train := next.Spec.Copy("data.train").Value
				spec, err := job.Decode("job.yaml", []byte("name: job\ndata: {train: x, test: {fraction: 0.5}}\nmodel: "+file), nil)
				noError(t, err)
				spec, err = spec.With(job.Setting{Path: "data.train", Value: train})
				noError(t, err)
				_, next = submit(t, root, string(spec.Canonical()))
				trainTo(t, next, 0, "next.safetensors")
				if diff := alike(want, observe(t, next, "next.safetensors", "")); diff != "" {
					t.Errorf("model: FILE (-released +continued):\n%s", diff)
				}
			})
		}
	}
}

const monthly = `name: monthly
data: {format: csv, train: numbers.csv, test: {fraction: 0.25}, target: kind, columns: {town: category, kind: category}}
model: [{dense: 4}, relu, {dense: 3}]
loss: cross_entropy
optimizer: {adamw: {lr: 0.01, weight_decay: 0.2}}
epochs: 3
global_batch: 8
lanes: 2
`

// monthlyModel returns a data root with first.safetensors, and with more.csv, which has a new row at the top.
func monthlyModel(t *testing.T, overrides ...string) string {
	root := t.TempDir()
	writeRecords(t, root)
	table, err := os.ReadFile(filepath.Join(root, "numbers.csv"))
	noError(t, err)
	hubtest.Write(t, root, "more.csv", strings.Replace(string(table), "\n", "\n7,0.5,Ulm,x,1\n", 1))
	hubtest.Write(t, root, "classes.csv", string(table)+"7,0.5,Ulm,new,1\n8,0.5,Ulm,new,1\n")
	_, first := submit(t, root, monthly, overrides...)
	trainTo(t, first, 1, "first.safetensors")
	return root
}

// Held-out records are known to be new to the start model and to all that it continued, or a warning names them.
func TestContinuedJobWarnsOfTrainedRecords(t *testing.T) {
	// A new job would avoid the trained records, or be refused. A resolved job keeps its split, and gets the warning.
	const monthly = monthly + "resolved: true\n"
	root := monthlyModel(t, "resolved=true")
	for name, overrides := range map[string][]string{"same": nil, "leaky": {"data.train=more.csv"}} {
		_, j := submit(t, root, monthly, append(overrides, fromFirst)...)
		trainTo(t, j, 1, name+".safetensors")
	}
	for _, c := range []struct {
		start           string
		overrides, want []string
	}{
		{"first", nil, nil},
		{"first", []string{"data.train=more.csv"}, []string{"data.test"}},
		{"first", []string{"data.test.seed=1"}, []string{"data.test"}},
		{"first", []string{"data.test={folds: 4, fold: 2}"}, []string{"data.test"}},
		{"first", []string{"data.validation={fraction: 0.2}"}, []string{"data.validation"}},
		{"first", []string{"data.train=more.csv", "data.test=numbers.csv"}, []string{"data.test"}},
		{"same", nil, nil},
		{"leaky", []string{"data.train=more.csv"}, []string{"data.test"}},
	} {
		j, fitted := submit(t, root, monthly, append(c.overrides, "start.weights="+c.start+".safetensors")...)
		if want := c.want == nil || j.Spec.Data.Test.Path != ""; fitted.FairStart != want {
			t.Errorf("from %s with %v: FairStart is %v", c.start, c.overrides, fitted.FairStart)
		}
		if got := warningsOf(j, "may have been trained on"); !slices.Equal(got, c.want) {
			t.Errorf("from %s with %v: warnings about %v, want %v", c.start, c.overrides, got, c.want)
		}
	}
}

func TestContinuedJobNamesWhatDiffers(t *testing.T) {
	const text = "name: job\ndata: {format: csv, train: texts.csv, test: {fraction: 0.25}, target: category, columns: {text: text, other: text, category: category}}\nmodel: base\n"
	root := t.TempDir()
	writeRecords(t, root)
	addBase(t, root, "bert")
	_, first := submit(t, root, text, "model.mode=frozen")
	trainTo(t, first, 1, "first.safetensors")
	for _, c := range []struct{ overrides, want []string }{
		{[]string{"model.pooling=mean", "data.lower=true"}, nil},
		{[]string{"model.pooling=max"}, []string{"model[0].pretrained.pooling"}},
		{[]string{"model.pooling=max", "start.skip=classifier.*"}, nil},
		{[]string{"data.normalise=none"}, []string{"data.normalise"}},
		{[]string{"data.columns={other: text, text: text, category: category}"}, []string{"data.inputs.tokens"}},
	} {
		j, _ := submit(t, root, text, append(c.overrides, fromFirst)...)
		if got := warningsOf(j, "was trained with"); !slices.Equal(got, c.want) {
			t.Errorf("%v: warnings about %v, want %v", c.overrides, got, c.want)
		}
	}
}

// Some model files state the default version of the data rules, for example after training with a shared prompt. A job
// that omits the field reads its data in the same way, so it gets no warning, and resolving it again changes nothing.
func TestContinuedJobComparesTheRulesInEffect(t *testing.T) {
	const text = "name: job\ndata: {format: language, train: chat.jsonl, test: {fraction: 0.25}}\nmodel: base\n"
	root := t.TempDir()
	writeRecords(t, root)
	addBase(t, root, "llama")
	_, first := submit(t, root, text, ownChat, "shared_prefix=true")
	if first.Spec.Net.Prefix == nil {
		t.Fatal("the first job has no shared prefix")
	}
	trainTo(t, first, 1, "first.safetensors")

	for setting, want := range map[string][]string{"seed=1": nil, "data.rules=5": nil, "data.rules=7": nil, "data.rules=4": {"data.rules"}} {
		resolved, _ := submit(t, root, text, fromFirst, setting)
		if got := warningsOf(resolved, "was trained with"); !slices.Equal(got, want) {
			t.Errorf("%s: warnings about %v, want %v", setting, got, want)
		}

		again, err := prepare.Resolve(t.Context(), resolved.Spec, root)
		noError(t, err)
		if diff := cmp.Diff(string(resolved.Spec.Canonical()), string(again.Spec.Canonical())); diff != "" {
			t.Errorf("%s: resolving changes a resolved job:\n%s", setting, diff)
		}
	}
}

func TestModelFile(t *testing.T) {
	root := monthlyModel(t)
	hubtest.Write(t, root, "empty.safetensors", "\x02\x00\x00\x00\x00\x00\x00\x00{}")
	for _, c := range []struct {
		overrides []string
		want      string // in the resolved job, or in the error
	}{
		{nil, "optimizer: {adamw: {lr: 0.01, weight_decay: 0.2}}\nepochs: 3"},
		{[]string{"optimizer.adamw.lr=0.5", "global_batch=1"}, "optimizer: {adamw: {lr: 0.5, weight_decay: 0.2}}"},
		{[]string{"data.train=classes.csv"}, "test: {fraction: 0.25}"},
		{[]string{"data.lenght=3"}, `lenght`},
		{[]string{"model.mode=full"}, "first.safetensors was not built on one"},
		{[]string{"data.format=images"}, "reads data of format csv"},
		{[]string{"model=missing.safetensors"}, "cannot continue training from missing.safetensors"},
		{[]string{"model=empty.safetensors"}, "holds only weights"},
		{[]string{"model=[{pretrained: first.safetensors}, dense]"}, "one layer among others"},
		{[]string{"start=null"}, "start.weights is not set"},
		{[]string{"data.columns.town=category"}, "columns: {kind: category, town: category}"},
		{[]string{"model=base", "data.format=language", "start={weights: first.safetensors, standalone: true}"}, "start.standalone: is filled in by lockstep and cannot be set by hand"},
	} {
		spec, err := job.Decode("job.yaml", []byte("name: job\ndata: more.csv\nmodel: first.safetensors\n"), c.overrides)
		var j *prepare.Job
		if err == nil {
			j, err = prepare.New(t.Context(), spec, root)
		}
		got := fmt.Sprint(err)
		if err == nil {
			got = string(j.Spec.Canonical())
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("%v: %s", c.overrides, cmp.Diff(c.want, got))
		}
	}
}

// A file's bfloat16 weights stay so while they are frozen, and an adapter that it does not describe is not dropped.
func TestStartTensors(t *testing.T) {
	root := t.TempDir()
	writeRecords(t, root)
	weight := safetensors.Tensor{Name: "0.weight", Shape: []int{4, 5}, BF16: slices.Repeat([]uint16{0x3f80}, 20)}
	adapter := []safetensors.Tensor{{Name: "0.lora_A.weight", Shape: []int{1, 5}, F32: make([]float32, 5)}, {Name: "0.lora_B.weight", Shape: []int{4, 1}, F32: make([]float32, 4)}}
	var file bytes.Buffer
	noError(t, safetensors.Write(&file, append(adapter, weight), nil))
	hubtest.Write(t, root, "first.safetensors", file.String())

	spec, err := job.Decode("job.yaml", []byte(monthly), []string{fromFirst})
	noError(t, err)
	if _, err := prepare.New(t.Context(), spec, root); !strings.Contains(fmt.Sprint(err), "has a LoRA adapter for 0, which cannot be merged") {
		t.Errorf("error %v", err)
	}
	_, j := submit(t, root, monthly, fromFirst, "model[0].dense={units: 4, lora_rank: 1}")
	trainTo(t, j, 1, "next.safetensors")
	next, err := model.ReadFileBF16(filepath.Join(root, "next.safetensors"))
	noError(t, err)
	i := slices.IndexFunc(next.Weights, func(w nn.Tensor) bool { return w.Name == weight.Name })
	if got := next.Weights[i]; !slices.Equal(got.BF16, weight.BF16) {
		t.Errorf("the frozen weight is %+v", got)
	}
}

// An automatic job continues with its own column types and with a file of another dialect, and names new columns.
func TestAutomaticJobContinues(t *testing.T) {
	const text = "name: job\ndata: {train: numbers.csv, target: kind, columns: {y: ignore}}\nmodel: auto\n"
	root := t.TempDir()
	writeRecords(t, root)
	table, err := os.ReadFile(filepath.Join(root, "numbers.csv"))
	noError(t, err)
	hubtest.Write(t, root, "semicolons.csv", strings.ReplaceAll(string(table), ",", ";"))
	_, first := submit(t, root, text, "data.train=semicolons.csv")
	loss := trainTo(t, first, 1, "first.safetensors")

	_, next := submit(t, root, text, fromFirst)
	if diff := alike(loss, trainTo(t, next, 0, "next.safetensors")); diff != "" {
		t.Error(diff)
	}
	var wider strings.Builder
	for i, row := range strings.Fields(string(table)) {
		fmt.Fprintf(&wider, "%s,%s\n", row, map[bool]string{true: "age", false: fmt.Sprint(i * i % 23)}[i == 0])
	}
	hubtest.Write(t, root, "wider.csv", wider.String())
	const fromFile = "name: job\ndata: wider.csv\nmodel: first.safetensors\n"
	for _, c := range []struct {
		text      string
		overrides []string
		want      bool
	}{
		{text, []string{fromFirst, "data.train=wider.csv"}, true},
		{fromFile, nil, true},
		{fromFile, []string{"data.columns.age=ignore"}, false},
		{fromFile, []string{"data.train=numbers.csv"}, false},
	} {
		if c.text == fromFile {
			c.overrides = append(c.overrides, "data.separator=','")
		}
		resolved, _ := submit(t, root, c.text, c.overrides...)
		if got := fmt.Sprint(resolved.Warnings()); strings.Contains(got, "are not read") != c.want || c.want && !strings.Contains(got, `["age"] are not read`) {
			t.Errorf("%v: warnings %s", c.overrides, got)
		}
	}
}

func TestAutomaticJobKeepsItsEncoder(t *testing.T) {
	tier.From(t, tier.CI)
	const text = "name: job\ndata: {train: texts.csv, target: category, columns: {text: text, other: ignore}}\nmodel: auto\n"
	root := t.TempDir()
	writeRecords(t, root)
	bert, other := hubtest.Folder(t, "bert"), hubtest.Folder(t, "distilbert")
	hubtest.Serve(t, map[string]string{"tiny/bert": bert, "tiny/other": other})
	for _, encoder := range []string{bert, "hf://tiny/bert"} {
		_, first := submit(t, root, text, "model.auto.text_encoder="+encoder)
		trainTo(t, first, 1, "first.safetensors")
		for next, same := range map[string]bool{bert: true, "hf://tiny/bert": true, other: false, "hf://tiny/other": false} {
			spec, err := job.Decode("job.yaml", []byte(text), []string{fromFirst, "model.auto.text_encoder=" + next})
			noError(t, err)
			if _, err := prepare.Outline(t.Context(), spec, root); (err == nil) != same || !same && !strings.Contains(err.Error(), "trained with a different one") {
				t.Errorf("%s after %s: %v", next, encoder, err)
			}
		}
	}
}

func TestEmptyAugmentReplacesTheInherited(t *testing.T) {
	root := t.TempDir()
	writeRecords(t, root)
	_, first := submit(t, root, "name: job\ndata: {format: images, train: images, size: 8}\nmodel: auto\n")
	trainTo(t, first, 1, "first.safetensors")
	for set, want := range map[string]int{"seed=1": 1, "augment=[]": 0} {
		if _, j := submit(t, root, "name: job\ndata: {train: images}\nmodel: first.safetensors\n", set); len(j.Spec.Augment) != want {
			t.Errorf("%s: augment is %v", set, j.Spec.Augment)
		}
	}
}

func TestStepsOfAPlanAreInheritedAsEpochs(t *testing.T) {
	root := t.TempDir()
	writeRecords(t, root)
	const text = "name: job\ndata: {format: images, train: images, test: {fraction: 0.25}, size: 8}\nmodel: [flatten, dense]\nloss: cross_entropy\noptimizer: sgd\nglobal_batch: 4\nlanes: 1\n"
	for set, planned := range map[string]bool{"seed=1": false, "scale={machines: 1, planned: 1}": true} {
		_, first := submit(t, root, text, set, "epochs=1")
		steps := 2*first.StepsPerEpoch() + 1
		_, first = submit(t, root, text, set, fmt.Sprint("steps=", steps))
		trainTo(t, first, 1, "first.safetensors")
		_, j := submit(t, root, "name: job\ndata: {train: images}\nmodel: first.safetensors\n")
		if s := j.Spec; planned && (s.Epochs != 3 || s.Steps != 0) || !planned && s.Steps != steps {
			t.Errorf("%s: %d epochs and %d steps after %d steps", set, s.Epochs, s.Steps, steps)
		}
	}
}
