package prepare_test

import (
	"fmt"
	"math"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/testing/hubtest"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// writeClasses writes a table and tagged sentences with some classes. Tables with different numbers of classes share
// no rows, so that a model of one can be tested on the other.
func writeClasses(t *testing.T, root, name string, classes ...string) {
	table, sentences := "text,x,town,kind,size,tags\n", ""
	for i := range 48 {
		k := i % len(classes)
		table += fmt.Sprintf("w%d w%d w%d,%.2f,%s,%s,%s,%[6]s|all\n", 4+k, 10+i%7, 20+i%11, math.Sin(float64(i+100*len(classes))), []string{"Ulm", "Bonn", "Kiel", "Jena"}[i/5%len(classes)],
			classes[k], []string{"S", "L"}[i/3%2])
		sentences += fmt.Sprintf("w%d %s\nw%d %s\nw%d %[4]s\n\n", 4+k, classes[k], 10+i%7, classes[0], 20+i%11)
	}
	hubtest.Write(t, root, name+".csv", table)
	hubtest.Write(t, root, name+".conll", sentences)
}

// The old classes keep their weights, and the new one starts as their mean. Its name sorts first.
func TestEveryTaskContinuesWithANewClass(t *testing.T) {
	tier.From(t, tier.CI)
	const texts, numbers = "format: csv, target: kind, columns: {text: text, kind: category}", "columns: {text: ignore, town: ignore, size: ignore, "
	const softmax = "[{dense: 4}, tanh, {dense: 2}, softmax]\nloss: cross_entropy\nmetrics: [roc_auc]\nearly_stop: {metric: roc_auc}"
	for name, c := range map[string]struct{ file, data, model string }{
		"frozen":      {"csv", texts, "{pretrained: base, mode: frozen}"},
		"lora":        {"csv", texts, "{pretrained: base, mode: lora}"},
		"published":   {"csv", texts, "{pretrained: base, output: labels}"},
		"multi-label": {"csv", "format: csv, target: tags, columns: {text: text, tags: list}", "base"},
		"tags":        {"conll", "format: tagged", "base"},
		"listed tags": {"conll", "format: tagged, tags: [c, b]", "base"},
		"auto":        {"csv", "target: kind, columns: {text: text, tags: ignore}", "auto"},
		"auto, two":   {"csv", "target: [kind, size], columns: {text: ignore, tags: ignore}", "auto"},
		"positive":    {"csv", "format: csv, target: kind, positive: b, " + numbers + "tags: ignore, kind: category}", softmax},
		"plain list":  {"csv", "format: csv, target: tags, " + numbers + "tags: list, kind: ignore}", "[{dense: 4}, tanh, {dense: 3}]\nloss: binary_cross_entropy"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			root := t.TempDir()
			classes := []string{"b", "c"}
			if name == "published" { // it has three outputs
				classes = append(classes, "d")
			}
			writeClasses(t, root, "old", classes...)
			writeClasses(t, root, "new", append(classes, "a")...)
			addBase(t, root, "bert")
			hubtest.Edit(t, filepath.Join(root, "base"), "config.json", map[string]any{"id2label": map[string]any{"0": "c", "1": "b", "2": "d"}, "label2id": nil})
			text := fmt.Sprintf("name: job\ndata: {train: old.%s, %s, test: {fraction: 0.25}}\nmodel: %s\noptimizer: {adam: 0.02}\nepochs: 1\nglobal_batch: 8\nlanes: 2\n", c.file, c.data, c.model)
			_, first := submit(t, root, text)
			trainTo(t, first, 2, "first.safetensors")
			jobs := [][]string{{"name: job\ndata: {train: new." + c.file + "}\nmodel: first.safetensors\n"}}
			if c.model[0] != '[' { // the job's own layers keep their sizes
				jobs = append(jobs, []string{text, fromFirst, "data.train=new." + c.file})
			}
			_, same := submit(t, root, text, fromFirst)
			for _, j := range jobs {
				resolved, next := submit(t, root, j[0], j[1:]...)
				if r := resolved.Start; !slices.Equal(r.NewClasses, []string{"a"}) || len(r.Drawn) > 0 {
					t.Errorf("%s", strings.Join(r.Lines(), "\n"))
				}
				checkGrown(t, lastTensors(t, same), lastTensors(t, next))
				trainTo(t, next, 1, "next.safetensors")
			}
		})
	}
}

// lastTensors returns the initial tensors of the layers that make the outputs of a job.
func lastTensors(t *testing.T, j *prepare.Job) []nn.Tensor {
	engine, err := tensor.New(tensor.Config{Threads: 1})
	noError(t, err)
	defer engine.Close()
	initial, err := nn.InitialParameters(engine, j.Plan)
	noError(t, err)
	_, names := j.Plan.Ends()
	return slices.DeleteFunc(initial.Tensors(), func(x nn.Tensor) bool { return !slices.Contains(names, x.Name) })
}

func checkGrown(t *testing.T, before, after []nn.Tensor) {
	grown := 0
	for i, old := range before {
		var want []float32
		members, classes := 1, old.Shape[0]
		if classes > 3 { // an ensemble
			members, classes = classes, old.Shape[1]
		}
		for member := range slices.Chunk(old.F32, len(old.F32)/members) {
			mean := make([]float32, len(member)/classes)
			for k, v := range member {
				mean[k%len(mean)] += v / float32(classes)
			}
			want = slices.Concat(want, member, mean)
		}
		if grown++; slices.Equal(old.Shape, after[i].Shape) {
			want, grown = old.F32, grown-1
		}
		if diff := alike(want, after[i].F32); diff != "" {
			t.Errorf("%s: %.400s", old.Name, diff)
		}
	}
	if grown != 2 {
		t.Errorf("%d tensors have grown, want a weight and a bias", grown)
	}
}
