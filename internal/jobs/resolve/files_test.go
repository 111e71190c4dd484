package resolve_test

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"image"
	"image/png"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/testing/hubtest"
	"github.com/lockstep-ml/lockstep/internal/testing/randommodel"
	"github.com/lockstep-ml/lockstep/pkg/model"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// newRoot returns a folder with small files for all jobs of these tests, the examples included.
func newRoot(t *testing.T) string {
	root := t.TempDir()
	writeTables(t, root)
	writeImages(t, root)

	for _, family := range []string{"bert", "llama", "resnet"} {
		noError(t, os.CopyFS(filepath.Join(root, family), os.DirFS(hubtest.Folder(t, family))))
	}
	hubtest.Edit(t, root, "llama/tokenizer_config.json", map[string]any{"eos_token": "[SEP]",
		"chat_template": "{% for m in messages %}w9 {{ m.content }} [SEP] {% endfor %}{% if add_generation_prompt %}w9 {% endif %}"})
	wide := randommodel.Llama{Vocabulary: 512, Width: 384, Inner: 768, Layers: 2, Heads: 4, KVHeads: 4, Tied: true}
	noError(t, wide.Write(filepath.Join(root, "wide")))

	writeModel(t, root, "table")
	writeModel(t, root, "texts")
	return root
}

func writeTables(t *testing.T, root string) {
	write := func(names, header string, rows int, row func(i int) string) {
		text := []byte(header)
		for i := range rows {
			text = append(text, row(i)+"\n"...)
		}
		for name := range strings.FieldsSeq(names) {
			hubtest.Write(t, root, name, string(text))
		}
	}
	words := func(i int) string { return fmt.Sprintf("w%d w%d w%d w%d", 4+i%3, 10+i%7, 20+i%11, 4+i%31) }

	write("housing.csv", "rooms,age,ocean_proximity,median_house_value\n", 400, func(i int) string {
		return fmt.Sprintf("%d.5,%d,%c,%d.25", i*37%101, i*i%53, 'a'+i%3, i*7%199)
	})
	write("train.csv test.csv data/train.csv data/test.csv", "text,category\n", 154, func(i int) string {
		return fmt.Sprintf("%s,c%d", words(i), i%77)
	})
	write("texts.csv", "text,category\n", 150, func(i int) string { return fmt.Sprintf("%s,c%d", words(i), i%3) })
	write("long.csv", "text,category\n", 64, func(i int) string { return fmt.Sprintf("%q,c%d", randommodel.Text(36), i%2) })
	write("reviews.csv", "Review Text,Department Name,Recommended IND,Age,Positive Feedback Count,Rating\n", 100, func(i int) string {
		return fmt.Sprintf("%s,d%d,%d,%d,%d,%d", words(i), i%3, i%2, 20+i%41, i%7, 1+i%5)
	})
	write("pairs-train.csv pairs-test.csv", "question,similar\n", 100, func(i int) string { return words(i) + "," + words(i+500) })
	write("train.jsonl test.jsonl", "", 100, func(i int) string {
		return fmt.Sprintf(`{"query": %q, "pos": %q, "neg": %q}`, words(i), words(i+200), words(i+400))
	})
	chat := func(i int) string { return fmt.Sprintf(`{"prompt": %q, "completion": "w%d"}`, words(i), 30+i%5) }
	write("data/train.jsonl data/test.jsonl", "", 40, chat)
	write("many.jsonl", "", 1400, func(i int) string { return fmt.Sprintf(`{"text": %q}`, words(i)) })
	write("wnut17train.conll emerging.test.annotated", "", 60, func(i int) string {
		return fmt.Sprintf("w%d\tO\nw%d\tB-place\nw%d\tI-place\n", 4+i%7, 12+i%11, 25+i%5)
	})
	write("ratings.csv", "userId,movieId,rating,timestamp\n", 600, func(i int) string {
		return fmt.Sprintf("%d,%d,%d,%d", i%30, i*7%53, 3+i%7%3, 1_000_000_000+i)
	})
	write("SMSSpamCollection", "", 100, func(i int) string { return []string{"ham\t", "spam\t"}[i%2] + words(i) })
	write("seattle-weather.csv", "date,temp_max,wind,weather\n", 200, func(i int) string {
		day := time.Date(2020, 1, 1+i, 0, 0, 0, 0, time.UTC).Format(time.DateOnly)
		return fmt.Sprintf("%s,%d.5,%d.25,%c", day, i%7*3+i*i%11, i*i%37, 'a'+i%3)
	})
	write("input.txt", "", 200, func(int) string { return "abcdefghijklmnopqrstuvwxyz ABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789." })
	hubtest.Write(t, root, "text.txt", randommodel.Text(16*256))
}

func writeImages(t *testing.T, root string) {
	for i := range 40 {
		pixels := image.NewGray(image.Rect(0, 0, 8, 8))
		for j := range pixels.Pix {
			pixels.Pix[j] = byte(j * (i + 3))
		}
		var file bytes.Buffer
		noError(t, png.Encode(&file, pixels))
		hubtest.Write(t, root, fmt.Sprintf("photos/%d/%02d.png", i%10, i), file.String())
	}

	const records = 300
	for name, header := range map[string][]uint32{"images-idx3": {2051, records, 28, 28}, "labels-idx1": {2049, records}} {
		file, err := binary.Append(nil, binary.BigEndian, header)
		noError(t, err)
		values := 1
		for _, n := range header[1:] {
			values *= int(n)
		}
		for i := range values {
			file = append(file, byte(i%10))
		}
		for _, split := range []string{"train", "t10k", "data/train", "data/t10k"} {
			hubtest.Write(t, root, split+"-"+name+"-ubyte", string(file))
		}
	}
}

// writeModel writes the untrained model of one of ownJobs to NAME.safetensors.
func writeModel(t *testing.T, root, name string) {
	j, err := prepare.New(t.Context(), decode(t, ownJobs()[name], "data.splitter=2"), root)
	noError(t, err)
	writeModelOf(t, j, root, name)
}

// writeModelOf writes the untrained model of a job to NAME.safetensors.
func writeModelOf(t *testing.T, j *prepare.Job, root, name string) {
	engine, err := tensor.New(tensor.Config{Threads: 1})
	noError(t, err)
	defer engine.Close()
	trainer, err := nn.NewTrainer(engine, j.Plan, j.Rows(1), 1)
	noError(t, err)
	trainer.Init()

	provenance, err := model.ProvenanceOf(j)
	noError(t, err)
	parts := model.Parts{Job: j.Spec, Data: j.Train.Manifest, Plan: j.Inference, Weights: trainer.ParamTensors(), Provenance: provenance}
	m, err := model.New(parts, model.Options{Threads: 1})
	noError(t, err)
	defer m.Close()

	var file bytes.Buffer
	noError(t, m.WriteSafetensors(&file))
	hubtest.Write(t, root, name+".safetensors", file.String())
}
