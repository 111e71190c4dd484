package job

import (
	"bytes"
	"encoding/json"
	"io/fs"
	"os"
	"path"
	"regexp"
	"strings"
	"testing"

	"github.com/santhosh-tekuri/jsonschema/v6"
)

// schemaValidator compiles the JSON Schema, which checks it against draft 7, and returns a function
// that validates a job file.
func schemaValidator(t *testing.T) func(text string) error {
	t.Helper()
	asJSON := func(v any) any {
		text, err := json.Marshal(v)
		if err == nil {
			v, err = jsonschema.UnmarshalJSON(bytes.NewReader(text))
		}
		if err != nil {
			t.Fatal(err)
		}
		return v
	}
	c := jsonschema.NewCompiler()
	if err := c.AddResource("job.json", asJSON(Reader{}.JSONSchema())); err != nil {
		t.Fatal(err)
	}
	schema, err := c.Compile("job.json")
	if err != nil {
		t.Fatal(err)
	}
	return func(text string) error {
		ps := newProblems("job.yaml", []byte(text))
		root := parse([]byte(text), "", ps)
		if root == nil {
			return ps.err()
		}
		return schema.Validate(asJSON(plain(root)))
	}
}

// documentedJobs returns the job files and the YAML blocks of the documentation that Decode accepts,
// by their place. A block that begins with the search section is completed to a job.
func documentedJobs(t *testing.T) map[string]string {
	t.Helper()
	jobs, repository := map[string]string{}, os.DirFS("../..")
	add := func(name, text string) {
		if strings.HasPrefix(text, "search:") {
			text = "name: t\ndata: {train: t.csv, target: y}\n" + text
		}
		if _, err := Decode(name, []byte(text), nil); err == nil {
			jobs[name] = text
		}
	}
	block := regexp.MustCompile("(?s)```yaml[^\n]*\n(.*?)```")
	for _, top := range []string{"README.md", "docs", "examples", "bench"} {
		err := fs.WalkDir(repository, top, func(name string, _ fs.DirEntry, err error) error {
			if ext := path.Ext(name); err != nil || ext != ".md" && ext != ".yaml" {
				return err
			}
			text, err := fs.ReadFile(repository, name)
			if path.Ext(name) == ".yaml" {
				add(name, string(text))
			}
			for i, m := range block.FindAllSubmatch(text, -1) {
				add(name+strings.Repeat("+", i), string(m[1]))
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	return jobs
}

func TestJSONSchemaAcceptsDocumentedJobs(t *testing.T) {
	validate, jobs := schemaValidator(t), documentedJobs(t)
	if len(jobs) < 40 {
		t.Fatalf("found only %d jobs", len(jobs))
	}
	for name, text := range jobs {
		if err := validate(text); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
	t.Logf("%d jobs", len(jobs))
}

// Each case replaces top-level fields of a valid job; "field:" removes one.
func TestJSONSchemaAgreesWithDecode(t *testing.T) {
	const auto = "loss:;optimizer:;epochs:;global_batch:;"
	validate := schemaValidator(t)
	for valid, cases := range map[bool][]string{
		true: {
			"seed: 18446744073709551615", "epochs:;steps: 1e3", "optimizer: {adam: }", "optimizer: {adam: {lr: 1e-3}}", "metrics: rmse", "metrics: [rmse, mae]",
			"model: [relu, {dense: {units: 1, name: out, from: input}}]", "model: [residual: [dense: 1]]",
			"model: [repeat: {layers: [dense: $n, dropout: {rate: $p}], stages: [{n: 2, p: 0.1}, {n: 1, p: 0.2}]}]",
			"data: {format: csv, train: {path: t.csv, take: 5}, test: {fraction: 0.1}, target: [a, b]}",
			"augment: []", auto + "model:", auto + "model: auto;data: {train: t.csv, target: y}", auto + "model: {auto: {text_encoder: hf://o/m}}",
			auto + "model:;data: {train: photos}", auto + "model:;data: {train: t.csv, target: y, time: day}",
			auto + "model: hf://o/m;data: chat.jsonl", auto + "model: {pretrained: hf://o/m, mode: lora}", auto + "model: {pretrained: {model: hf://o/m}}",
			auto + "model: [pretrained: hf://o/m, dense: 1]", auto + "model: hf://o/m;data: {format: images, train: photos}",
		},
		false: {
			"name:", "name: My Job", "epoch: 3", "epochs: 0", "epochs: 1.5", "epochs: ten", "epochs:", "loss:", "optimizer:", "global_batch:", "data:",
			"shuffle: yes", "workers: {min: 0}", "workers: 2", "loss: adam", "optimizer: adamm", "optimizer: {adam: {learning_rate: 0.1}}",
			"optimizer: {adam: {lr: -1}}", "optimizer: {adam: , sgd: }", "metrics: [rsme]", "metrics: []",
			"model: []", "model: relu", "model: {dense: 1}", "model: [repeat]", "model: [dens: 1]", "model: [dense: 0]", "model: [relu: 1]",
			"model: [dense: {unit: 1}]", "model: [{dense: 1, relu: }]", "model: [dropout: 1.5]", "model: [residual: [dense: many]]",
			"data: t.csv", "data: {train: t.csv, target: y}", "data: {format: cvs, train: t.csv, target: y}", "data: {format: csv, target: y}",
			"data: {format: csv, train: t.csv, taget: y}", "data: {format: csv, train: t.csv, target: y, test: {fraction: 20}}", "data: {format: images, train: photos}",
			auto + "model:;data: {train: t.csv, taget: y}", auto + "model:;data: {format: text, train: t.txt}", auto + "model: {auto: {encoder: x}}",
			auto + "model: {pretrained: hf://o/m, mode: qlora}",
		},
	} {
		for _, change := range cases {
			fields := map[string]string{}
			for field := range strings.SplitSeq("name: t;data: {format: csv, train: t.csv, target: y};model: [dense: 1];loss: mse;optimizer: sgd;epochs: 1;global_batch: 8;"+change, ";") {
				key, value, _ := strings.Cut(field, ":")
				fields[key] = value
			}
			var text string
			for key, value := range fields {
				if value != "" {
					text += key + ":" + value + "\n"
				}
			}
			_, decodeErr := Decode("job.yaml", []byte(text), nil)
			if err := validate(text); (err == nil) != valid || (decodeErr == nil) != valid {
				t.Errorf("%s: want valid = %t\nschema: %v\nDecode: %v", change, valid, err, decodeErr)
			}
		}
	}
}
