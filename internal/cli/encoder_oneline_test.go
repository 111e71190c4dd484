package cli

import (
	"bytes"
	"errors"
	"fmt"
	"image"
	"image/png"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"github.com/lockstep-ml/lockstep/internal/submission/jobfile"
	"github.com/lockstep-ml/lockstep/internal/testing/hubtest"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// inFolderWithEncoders changes to a folder with the models bert, resnet and base (a language model), and photos in
// two splits. Each table is named by its columns, as in text-label.csv.
func inFolderWithEncoders(t *testing.T, commands ...string) {
	bert, resnet := hubtest.Folder(t, "bert"), hubtest.Folder(t, "resnet")
	hubtest.Write(t, resnet, "preprocessor_config.json", `{"image_processor_type": "ViTImageProcessor", "size": {"height": 16, "width": 16}}`)
	hubtest.Serve(t, map[string]string{"tiny/bert": bert})
	tinyLanguageModel(t, "qwen2")
	err := errors.Join(os.CopyFS("bert", os.DirFS(bert)), os.CopyFS("resnet", os.DirFS(resnet)))
	var rows []map[string]any
	for i := range 40 {
		label := []string{"cat", "dog"}[i%2]
		name := fmt.Sprintf("photos/%s/%s/%d.png", []string{"train", "test"}[i/30], label, i)
		var photo bytes.Buffer
		err = errors.Join(err, os.MkdirAll(path.Dir(name), 0o700), png.Encode(&photo, &image.Gray{Pix: []byte{byte(i)}, Stride: 1, Rect: image.Rect(0, 0, 1, 1)}))
		write(t, name, photo.String())
		rows = append(rows, map[string]any{"id": i + 1, "label": label, "photo": name, "score": float64(i*7%23) / 4, "shop": []string{"a", "b", "c"}[i%3],
			"text": fmt.Sprintf("w%d is one of the w%d", 4+i%2, i), "title": fmt.Sprintf("this is the title of w%d", i), "query": "where is the old " + []string{"map", "key", "pen"}[i%3],
			"tags": []string{"a|b", "b|c", "c", "a|c|d", "d|b"}[i%5], "prompt": "a", "completion": "yes", "day": fmt.Sprintf("%d-01-01", 1980+i)})
	}
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range regexp.MustCompile(`[\w-]+\.csv`).FindAllString(strings.Join(commands, " "), -1) {
		header := strings.ReplaceAll(strings.TrimSuffix(name, ".csv"), "-", ",") + "\n"
		table, column := header, regexp.MustCompile(`\w+`)
		for _, row := range rows {
			table += column.ReplaceAllStringFunc(header, func(name string) string { return fmt.Sprint(row[name]) })
		}
		write(t, name, table)
	}
}

// typedLine runs a command that must succeed.
func typedLine(t *testing.T, line string) string {
	t.Helper()
	out, err := typed(t, strings.Fields(line)...)
	if err != nil {
		t.Errorf("%s: %v", line, err)
	}
	return out
}

// The one-line command and the file of init give one job, which reads all columns but identifiers.
func TestOneLineEncoderJobs(t *testing.T) {
	tier.From(t, tier.CI)
	cases := [][]string{
		{"id-text-label.csv --target label --model hf://tiny/bert", "id: ignore", "mode: full", "output: head", "cross_entropy", hubtest.Commit},
		{"text-score.csv --target score --model bert --set model.rank=2", "loss: mse", "spearman", "mode: lora", "rank: 2"},
		{"text-score.csv --target score --model bert --quantiles 0.1,0.9", "coverage"},
		{"text-tags.csv --target tags --model bert", "binary_cross_entropy"},
		{"text-query-label.csv --target label --model bert", "[text, query]", "output: head"},
		{"id-shop-label.csv --target label --model bert", "shop: text"},
		{"text-query-title-label.csv --target label --model bert", "[text]", "[query]", "[title]", "tie:"},
		{"text-shop-score-label.csv --target label --model bert", "[shop]", "[score]", "concat", "mode: full"},
		{"text-score-label.csv --target label,score --model bert", "outputs:", "mode: full"},
		{"text-photo-label.csv --target label --model bert --image-encoder resnet", "mode: full", "mode: frozen"},
		{"photo-label.csv --target label --model resnet", "photo: image", "output: head"},
		{"photos --model resnet --set model.mode=full", "train: photos/train", "test: photos/test", "mode: full"},
	}
	inFolderWithEncoders(t, slices.Concat(cases...)...)
	for _, c := range cases {
		typedLine(t, "init --force --out job.yaml "+c[0])
		line := typedLine(t, "validate --resolved "+c[0])
		if file := typedLine(t, "validate --resolved job.yaml"); file != line {
			t.Errorf("%s resolves to\n%s\nand the file of init to\n%s", c[0], line, file)
		}
		if i := slices.IndexFunc(c[1:], func(want string) bool { return !strings.Contains(line, want) }); i >= 0 {
			t.Errorf("%s: no %q in\n%s", c[0], c[1+i], line)
		}
	}
}

func TestOneLineContinuesAnEncoder(t *testing.T) {
	inFolderWithEncoders(t, "text-label.csv")
	trainTo(t, &jobfile.File{Path: "text-label.csv", Auto: &jobfile.Auto{Target: "label", Model: "bert"}})
	if out := typedLine(t, "validate --resolved text-label.csv --target label --model m.safetensors"); !strings.Contains(out, "weights: m.safetensors") {
		t.Error(out)
	}
}

func TestOneLineSubmitsAnEncoder(t *testing.T) {
	inFolderWithEncoders(t, "text-label.csv")
	flags := " --target label --model hf://tiny/bert --set model.mode=lora -c=" + startCoordinator(t)
	typedLine(t, "submit text-label.csv"+flags)
	if _, err := typed(t, strings.Fields("submit elsewhere.csv"+flags)...); err == nil || !strings.Contains(err.Error(), "submit a job file") {
		t.Errorf("data that only the cluster may have: %v", err)
	}
}

func TestModelsOfTheWrongKind(t *testing.T) {
	cases := [][]string{
		{"text-label.csv --target label --model resnet", "name a model for texts"},
		{"text-label.csv --target label --model base", "name an encoder"},
		{"text-label.csv --model bert", "--target must name"},
		{"photo-label.csv --model resnet", "--target must name"},
		{"photo-label.csv --target label --model bert", "name a model for images"},
		{"shop-score-label.csv --target label --model bert", "remove --model"},
		{"photos --model bert", "name a model for images"},
		{"photos --model base", "name a model for images"},
		{"text-label.csv --target label --model bert --text-encoder bert", "keep only --model"},
		{"text-label.csv --target label --model bert --horizon 2", "flags for forecasts"},
		{"text-label.csv --target label --model bert --set model.mode=all", "--set model.mode=all"},
		{"text-label.csv --target label --model tiny/bert", "hf://owner/name"},
	}
	inFolderWithEncoders(t, slices.Concat(cases...)...)
	for _, model := range []string{"bert", "resnet"} { // the error comes before the weights are needed
		if err := os.Remove(model + "/model.safetensors"); err != nil {
			t.Fatal(err)
		}
	}
	for _, c := range cases {
		if _, err := typed(t, strings.Fields("validate "+c[0])...); err == nil || !strings.Contains(err.Error(), c[1]) {
			t.Errorf("%s: %v, want %q", c[0], err, c[1])
		}
	}
}

func TestDataTakesTheArgumentsOfTrain(t *testing.T) {
	root := Program{}.root()
	flags := func(name string) *pflag.FlagSet {
		cmd, _, _ := root.Find([]string{name})
		return cmd.Flags()
	}
	flags("train").VisitAll(func(f *pflag.Flag) { // those that validate has too describe the job
		if f.Name == "coordinators" { // a number for train, and addresses for validate
			return
		}
		if flags("validate").Lookup(f.Name) != nil && flags("data").Lookup(f.Name) == nil {
			t.Errorf("data lacks --%s", f.Name)
		}
	})
	cases := [][]string{
		{"prompt-completion.csv --model base", "⟦yes$⟧"},
		{"shop-label.csv --model base --prompt-column shop --answer-column label", "as the model sees it"},
		{"id-text-label.csv --target label --model bert --set model.mode=lora", "identifier"},
		{"score-label.csv --target label --set epochs=2 --machines 4", "binary classification"},
		{"score-label.csv --target label --test label-score.csv", "test data: label-score.csv"},
		{"day-score-label.csv --target score --split-time day --quantiles 0.5", "test data"},
		{"day-score.csv --target score --time day --horizon 2", "test data"},
		{"day-score.csv --target score --set data.time=day --set data.horizon=2", "test data"},
		{"shop-score.csv --anomalies", "score"},
		{"shop-tags.csv --user shop --item tags", "records"},
		{"photos", "test data: photos/test"},
	}
	inFolderWithEncoders(t, slices.Concat(cases...)...)
	for _, c := range cases {
		if out := typedLine(t, "data "+c[0]); !strings.Contains(out, c[1]) {
			t.Errorf("%s: no %q in\n%s", c[0], c[1], out)
		}
	}
}

func TestHintsNameCommandsThatWork(t *testing.T) {
	tier.From(t, tier.CI)
	inFolderWithEncoders(t, "score-label.csv")
	write(t, "pos.conll", strings.Repeat("w4 A\nw5 B\n\n", 20))
	hint := func(line, pattern string) string {
		_, err := typed(t, strings.Fields(line)...)
		if match := regexp.MustCompile(pattern).FindStringSubmatch(fmt.Sprint(err)); match != nil {
			return match[1]
		}
		t.Fatalf("%s: no hint in %v", line, err)
		return ""
	}
	for _, line := range []string{"validate score-label.csv", "data score-label.csv --split-group label", "validate ../score-label.csv --data-root photos", "data pos.conll"} {
		typedLine(t, strings.Replace(hint(line, "`lockstep (.*?)`"), "MODEL", "bert", 1))
	}
	hint("tune score-label.csv --model bert", "`(lockstep init)`")
	for _, field := range job.Schema() {
		if field.Name == "model" || field.Name == "epochs" { // These fields have flags of their own.
			continue
		}
		set := " score-label.csv --target label " + hint("data score-label.csv --"+field.Name+" 2", `(--set \S+=)(?:VALUE|2)\b`) + "2"
		_, err := typed(t, strings.Fields("data"+set)...)
		if _, trainErr := typed(t, strings.Fields("init"+set)...); err != nil && (trainErr == nil || strings.Contains(err.Error(), "expected a mapping")) {
			t.Errorf("data%s: %v", set, err)
		}
	}
}

func TestJobFileFinetunesAsTheCommandDoes(t *testing.T) {
	inFolderWithEncoders(t, "text-label.csv")
	const text = "name: text-label\ndata: {train: text-label.csv, target: label}\nmodel: {auto: {one_line: true, finetune: %s}}\n"
	write(t, "job.yaml", fmt.Sprintf(text, "hf://tiny/bert"))
	line := typedLine(t, "validate --resolved text-label.csv --target label --model hf://tiny/bert --set model.mode=lora")
	if file := typedLine(t, "validate --resolved job.yaml --set model.mode=lora"); file != line || !strings.Contains(file, "mode: lora") {
		t.Errorf("the command resolves to\n%s\nand the file to\n%s", line, file)
	}

	for model, want := range map[string]string{"base": "model.auto.finetune: base is a language model", "./absent": "model.auto.finetune: "} {
		write(t, "job.yaml", fmt.Sprintf(text, model))
		if _, err := typed(t, "validate", "job.yaml"); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", model, err, want)
		}
	}
}
