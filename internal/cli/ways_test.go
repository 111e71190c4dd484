package cli

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"image"
	"image/png"
	"io"
	"math"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/format/onnx/exporter"
	"github.com/lockstep-ml/lockstep/internal/format/onnx/onnxtest"
	"github.com/lockstep-ml/lockstep/internal/submission/jobfile"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/internal/userio/outfile"
	"github.com/lockstep-ml/lockstep/pkg/model"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// The table "What works with what" of docs/reference/serving-and-export.md has a row for each task and model.
// Each way out gives the results of predict, or is refused before training.
func TestEveryTaskModelAndWayOut(t *testing.T) {
	tier.From(t, tier.CI)
	_, text, _ := strings.Cut(string(contentOf(t, "../../docs/reference/serving-and-export.md")), "| task | model | `predict` | `serve` | `export --hf` | ONNX | continuing |\n")
	graphs := map[string]onnxCase{}
	for _, task := range []string{"classes", "multi-label", "number", "pair", "embedding", "word tags", "language"} {
		for _, kind := range []string{"plain layers", "encoder", "decoder", "image"} {
			t.Run(task+"/"+kind, func(t *testing.T) {
				_, row, _ := strings.Cut(text, "| "+task+" | "+kind+" | ")
				row, _, _ = strings.Cut(row, " |\n")
				c := newWayCase(t, task, kind)
				switch cells := strings.Split(row, " | "); {
				case row == "no | no | no | no | no":
					c.checkRefused(t)
				case len(cells) == 5 && row == "yes | yes | "+cells[2]+" | yes | yes":
					c.train(t, "job.yaml", c.model)
					want := c.predict(t, c.model, "new.csv")
					c.checkServe(t, want)
					c.checkFolder(t, cells[2], want)
					c.checkContinuing(t, want)
					graphs[task+"-"+kind] = c.onnx(t, want)
				default:
					t.Fatalf("no test for the row %q", row)
				}
			})
		}
	}
	t.Run("ONNX", func(t *testing.T) {
		runtime := onnxtest.New(t)
		for name, g := range graphs {
			runtime.Add(t, name, g.file, g.inputs...)
		}
		outputs := runtime.Run(t)
		for name, g := range graphs {
			agree(t, name, g.want, g.decode(outputs[name]))
		}
	})
}

// wayCase is a row of the table, with a working directory that holds its job and data.
type wayCase struct {
	task, kind string
	data       string // the job's section
	model      string // the file
}

func newWayCase(t *testing.T, task, kind string) wayCase {
	tinyLanguageModel(t, map[string]string{"plain layers": "llama", "encoder": "bert", "decoder": "llama", "image": "vit"}[kind])
	table := "text,other,image,class,tags,number\n"
	for i := range 12 {
		pixels, file := image.NewGray(image.Rect(0, 0, 8, 8)), &bytes.Buffer{}
		for at := range pixels.Pix {
			pixels.Pix[at] = byte(at * (i + 1) * 7)
		}
		if err := png.Encode(file, pixels); err != nil {
			t.Fatal(err)
		}
		table += fmt.Sprintf("%s,%s,\"data:;base64,%s\",%s,%s,%d\n", "abcdefghijklmnop"[i:i+2+i%3], "zyxwvutsrqponm"[i:i+2], base64.StdEncoding.EncodeToString(file.Bytes()),
			[]string{"zebra", "ant", "moth"}[i%3], []string{"sour|red", "big", "red"}[i%3], 100+10*i)
		if i == 0 {
			write(t, "new.csv", table)
			write(t, "new.png", file.String())
		}
	}
	write(t, "t.csv", table)
	write(t, "t.conll", strings.Repeat("ab B-X\nc I-X\nde O\n\nf O\nab B-X\n\n", 6))
	write(t, "t.txt", strings.Repeat("abcdefg ", 12))
	write(t, "new.txt", "abcdefg a"[:map[bool]int{true: 9, false: 7}[kind == "plain layers"]]) // one record of 8 positions

	c := wayCase{task: task, kind: kind, model: "m.safetensors"}
	c.data = c.dataSection()
	layers := "base"
	switch loss := map[string]string{"multi-label": "binary_cross_entropy", "number": "mse", "embedding": "contrastive"}[task]; {
	case kind == "image" && task != "language" && task != "word tags":
		layers = "{pretrained: base, from: x}"
	case kind != "plain layers":
	case task == "language":
		layers = "[{embedding: 8}, {gru: {units: 8, output: all}}, dense]\nloss: cross_entropy"
	case task == "embedding":
		layers = "[{embedding: 8}, sequence_pool]\nloss: " + loss
	case loss == "":
		layers = "[{embedding: 8}, sequence_pool, dense]\nloss: cross_entropy"
	default:
		layers = "[{embedding: 8}, sequence_pool, dense]\nloss: " + loss
	}
	c.writeJob(t, "job.yaml", layers, 0.02)
	return c
}

func (c wayCase) dataSection() string {
	plain, target := c.kind == "plain layers", map[string]string{"classes": "class", "pair": "class", "multi-label": "tags", "number": "number"}[c.task]
	columns := "text: text"
	if c.task == "pair" || c.task == "embedding" {
		columns += ", other: text"
	}
	more := ""
	switch {
	case c.task == "word tags":
		return "{format: tagged, train: t.conll}"
	case c.task == "language" && plain:
		return "{format: text, train: t.txt, length: 8}"
	case c.task == "language":
		return "{format: language, train: t.txt, length: 8}"
	case c.task == "embedding" && c.kind == "image":
		columns, more = "image: image, other: image", "inputs: {x: image, y: other}, "
	case c.task == "embedding" && plain:
		more = "tokens: char, inputs: {anchor: text, positive: other}, "
	case c.task == "pair" && plain:
		columns, more = columns+", image: ignore, tags: ignore, number: ignore", "tokens: char, length: 8, "
	case plain:
		more = "tokens: char, inputs: {x: text}, "
	case c.kind == "image" && c.task != "pair":
		columns, more = "image: image", "inputs: {x: image}, "
	}
	if target != "" {
		columns += ", " + target + ": " + map[string]string{"class": "category", "tags": "list", "number": "number"}[target]
		more += "target: " + target + ", "
	}
	return "{format: csv, train: t.csv, " + more + "columns: {" + columns + "}}"
}

func (c wayCase) writeJob(t *testing.T, path, layers string, lr float64) {
	write(t, path, fmt.Sprintf("name: way\ndata: %s\nmodel: %s\noptimizer: {adam: {lr: %.12f}}\ngroups: []\nschedule: constant\nepochs: 2\nglobal_batch: 6\nlanes: 1\n", c.data, layers, lr))
}

func (c wayCase) train(t *testing.T, job, to string) {
	t.Helper()
	checked, err := jobfile.Check(t.Context(), &jobfile.File{Path: job})
	if err == nil {
		err = outfile.Replace(to, func(w io.Writer) error { return trained(t, checked, 4).WriteSafetensors(w) })
	}
	if err != nil {
		t.Fatal(err)
	}
}

func (c wayCase) checkRefused(t *testing.T) {
	want := map[string]string{"pair": "reads images", "embedding": "Only text models", "language": "base reads", "word tags": "text encoder"}[c.task]
	if _, err := typed(t, "validate", "job.yaml"); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("validate: %v, want %q", err, want)
	}
}

// wayResult holds the prediction for the new record.
type wayResult struct {
	// Numbers are the probabilities of the classes in alphabetical order, the values, or the loss of a language model.
	Numbers []float64
	// Text has the names of the classes, or what a language model generates.
	Text string
}

// wayJSON is a prediction of any task.
type wayJSON struct {
	predictJSON
	Words []model.Span
}

func resultOf(p wayJSON) (r wayResult) {
	for _, w := range p.Words {
		r.Numbers, r.Text = append(r.Numbers, w.Probability), r.Text+w.Tag+" "
	}
	slices.SortFunc(p.Classes, func(a, b classJSON) int { return strings.Compare(a.Class, b.Class) })
	for _, class := range p.Classes {
		r.Numbers, r.Text = append(r.Numbers, class.Probability), r.Text+class.Class+" "
	}
	r.Numbers = append(r.Numbers, p.Values...)
	return r
}

func agree(t *testing.T, way string, want, got wayResult) {
	t.Helper()
	if diff := cmp.Diff(want, got, cmpopts.EquateApprox(1e-5, 1e-5)); diff != "" {
		t.Errorf("(-predict +%s)\n%s", way, diff)
	}
}

func (c wayCase) classifies() bool { return c.task == "classes" || c.task == "pair" }

func (c wayCase) predict(t *testing.T, path, records string, flags ...string) wayResult {
	t.Helper()
	if c.task == "language" {
		loss := typedJSON[evalJSON](t, "eval", path, "--records", "new.txt").Loss
		return wayResult{[]float64{loss}, typedJSON[generateJSON](t, "generate", path, "--raw", "-p", "abc", "--temperature", "0", "--length", "5").Text}
	}
	if c.classifies() {
		flags = append(flags, "--top", "all")
	}
	var all []wayJSON
	out := filepath.Join(t.TempDir(), "out.json")
	_, err := typed(t, append([]string{"predict", path, "--records", records, "--out", out}, flags...)...)
	if err == nil {
		err = json.Unmarshal(contentOf(t, out), &all)
	}
	if err != nil || len(all) != 1 {
		t.Fatal(path, all, err)
	}
	r := resultOf(all[0])
	if len(r.Numbers) != map[string]int{"classes": 3, "pair": 3, "multi-label": 3, "number": 1, "word tags": 1}[c.task] && c.task != "embedding" ||
		len(r.Numbers) > 1 && math.Abs(r.Numbers[0]-r.Numbers[1]) < 1e-3 {
		t.Fatalf("%v would not show a lost head or another order", r)
	}
	return r
}

func (c wayCase) checkServe(t *testing.T, want wayResult) {
	url, body := served(t, c.model)+"/predict", contentOf(t, "new.csv")
	if c.classifies() {
		url += "?top=all"
	} else if c.task == "language" {
		url, body = strings.Replace(url, "/predict", "/v1/completions", 1), []byte(`{"prompt": "abc", "temperature": 0, "max_tokens": 5}`)
	}
	response, err := http.Post(url, "", bytes.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	var got struct {
		Predictions []wayJSON
		Choices     []struct{ Text string }
	}
	switch err := json.NewDecoder(response.Body).Decode(&got); {
	case err != nil || len(got.Predictions)+len(got.Choices) != 1:
		t.Errorf("serve: %s, %+v, %v", response.Status, got, err)
	case c.task == "language":
		agree(t, "serve", wayResult{Text: want.Text}, wayResult{Text: got.Choices[0].Text})
	default:
		agree(t, "serve", want, resultOf(got.Predictions[0]))
	}
}

// checkFolder reads the folder with lockstep. pkg/model/testdata/load_exports.py loads such folders in Python.
func (c wayCase) checkFolder(t *testing.T, library string, want wayResult) {
	said, err := typed(t, "validate", "job.yaml")
	if err != nil || strings.Contains(said, "cannot be exported with --hf: ") != (library == "no" && c.kind != "plain layers") {
		t.Errorf("export --hf is %q, but validate says %v\n%s", library, err, said)
	}
	if _, err := typed(t, "export", c.model, "--hf", "folder"); (err != nil) != (library == "no") {
		t.Fatalf("export --hf is %q: %v", library, err)
	}
	if library == "no" {
		return
	}
	if card := string(contentOf(t, "folder/README.md")); !strings.Contains(card, "library_name: "+library+"\n") {
		t.Errorf("the card is not that of %s:\n%s", library, card)
	}
	switch {
	case c.kind == "image":
		agree(t, "folder", want, c.predict(t, "folder", "new.png"))
	case c.task == "pair":
		agree(t, "folder", want, c.predict(t, "folder", "new.csv", "--text", "text,other"))
	default:
		agree(t, "folder", want, c.predict(t, "folder", "new.csv"))
	}
}

func (c wayCase) checkContinuing(t *testing.T, want wayResult) {
	if err := os.RemoveAll("base"); err != nil {
		t.Fatal(err)
	}
	c.writeJob(t, "more.yaml", c.model, 1e-12)
	c.train(t, "more.yaml", "more.safetensors")
	agree(t, "continuing", want, c.predict(t, "more.safetensors", "new.csv"))
}

// onnxCase is an exported graph with the inputs for the new record.
type onnxCase struct {
	file   []byte
	inputs []onnxtest.Input
	want   wayResult
	decode func(y []float32) wayResult // as docs/reference/serving-and-export.md says
}

func (c wayCase) onnx(t *testing.T, want wayResult) onnxCase {
	if _, err := typed(t, "export", c.model, "--onnx", "m.onnx"); err != nil {
		t.Fatal(err)
	}
	m, err := model.Open(c.model, model.Options{Threads: 1})
	if err != nil {
		t.Fatal(err)
	}
	defer m.Close()
	b, g, data := c.batch(t, m), onnxCase{file: contentOf(t, "m.onnx"), want: wayResult{Numbers: want.Numbers}}, m.Data()
	x := nn.Column{F32: b.Inputs[0].F32, I32: b.Inputs[0].I32}
	if len(b.Inputs) > 0 {
		x = b.Inputs[0]
	}
	ports, _ := exporter.Ports(m.Plan())
	if len(ports) == 1 {
		g.inputs = []onnxtest.Input{{Dims: append([]int{1}, m.Plan().Input().AllFeatures()[0].Shape...), F32: x.F32, I64: x.I32}}
	} else {
		columns := map[string][]int32{}
		for token := range slices.Chunk(x.I32, len(ports)-1) { // with its type, in a pair
			for name, v := range map[string]int32{"input_ids": token[0], "attention_mask": 1, "token_type_ids": token[len(token)-1]} {
				columns[name] = append(columns[name], v)
			}
		}
		for _, p := range ports {
			g.inputs = append(g.inputs, onnxtest.Input{Name: p.Name, Dims: []int{1, len(columns[p.Name])}, I64: columns[p.Name]})
		}
	}
	g.decode = func(y []float32) wayResult {
		return wayResult{Numbers: c.decode(y, b, dataset.NewTargetDecoder(data, ""))}
	}
	return g
}

// batch returns the new record as the network reads it.
func (c wayCase) batch(t *testing.T, m *model.Model) *nn.Batch {
	s, err := dataset.StreamRecords(m.Job().Data, "new.csv", m.Data())
	if c.task == "language" {
		s, err = dataset.StreamLabelled(m.Job().Data, dataset.Files{Path: "new.txt"}, m.Data())
	}
	if err != nil {
		t.Fatal(err)
	}
	b := s.NewBatch(1)
	if err := s.Each(t.Context(), func(r *dataset.Record) error { s.Put(b, 0, r); return nil }); err != nil {
		t.Fatal(err)
	}
	return b
}

// decode turns the outputs of a network into the Numbers of a result.
func (c wayCase) decode(y []float32, b *nn.Batch, target dataset.TargetDecoder) (numbers []float64) {
	softmax := func(y []float32) (p []float64) {
		for _, a := range y {
			sum := 0.0
			for _, b := range y {
				sum += math.Exp(float64(b - a))
			}
			p = append(p, 1/sum)
		}
		return p
	}
	switch c.task {
	case "classes", "pair":
		return softmax(y)
	case "word tags": // the first token of the only word follows a special one
		return []float64{slices.Max(softmax(y[3:6]))}
	case "language":
		next, loss := b.Targets[0].I32, 0.0
		if len(b.Targets) > 0 {
			next = b.Targets[0].I32
		}
		for i, n := 0, len(y)/len(next); i < len(next) && n > 0; i++ {
			loss -= math.Log(softmax(y[i*n:][:n])[next[i]]) / float64(len(next))
		}
		return []float64{loss}
	case "multi-label":
		for _, logit := range y {
			numbers = append(numbers, softmax([]float32{logit, 0})[0])
		}
		return numbers
	}
	return target.Values(y)
}
