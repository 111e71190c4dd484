package main

import (
	"bytes"
	"context"
	_ "embed"
	"errors"
	"fmt"
	"image"
	"image/color"
	"image/jpeg"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// workload is a model with the bodies of its requests.
type workload struct {
	id, title, model string
	bodies           [][]byte
	heavy            [][]byte // heavy holds the request bodies for the overload test.
}

//go:embed table.yaml
var tableJob []byte

// prepare writes the models that are missing, and returns the workloads.
func (b *bench) prepare(ctx context.Context) ([]workload, error) {
	random, in := rand.New(rand.NewPCG(1, 2)), func(name string) string { return filepath.Join(b.dir, name) }
	table, records := tableData(random)
	if err := errors.Join(os.MkdirAll(b.dir, 0o777), os.WriteFile(in("table.csv"), table, 0o666), os.WriteFile(in("table.yaml"), tableJob, 0o666)); err != nil {
		return nil, err
	}
	for _, step := range [][]string{ // Each entry is an output file, followed by the command that creates it.
		{"table.safetensors", b.lockstep, "train", in("table.yaml"), "--workers", "1", "--runs", in("runs"), "--out", in("table.safetensors")},
		{"table.onnx", b.lockstep, "export", in("table.safetensors"), "--onnx", in("table.onnx")},
		{"resnet.onnx", b.python, "-B", "bench/serve/export.py", b.dir},
	} {
		if _, err := os.Stat(in(step[0])); err == nil {
			continue
		}
		fmt.Fprintln(os.Stderr, "writing", step[0])
		if out, err := exec.CommandContext(ctx, step[1], step[2:]...).CombinedOutput(); err != nil {
			return nil, fmt.Errorf("%s: %w\n%s", strings.Join(step[1:], " "), err, out)
		}
	}
	var rows, texts [][]byte
	words := strings.Fields("the a of to and in is that for on with as model data server request answer city river market price weather " +
		"quickly yesterday customers delivered unexpected temperature government photograph refund tokenization")
	for i, record := range records[:256] {
		text := make([]string, 8+i%33)
		for j := range text {
			text[j] = words[random.IntN(len(words))]
		}
		rows, texts = append(rows, []byte("["+record+"]")), append(texts, fmt.Appendf(nil, `[{"text": %q}]`, strings.Join(text, " ")))
	}
	file, err := photo(random)
	return []workload{
		{"table", "table", in("table.safetensors"), rows, [][]byte{[]byte("[" + strings.Join(records[:500], ",") + "]")}},
		{"minilm", "MiniLM", "hf://sentence-transformers/all-MiniLM-L6-v2", texts, texts},
		{"resnet", "ResNet-18", "hf://timm/resnet18.a1_in1k", [][]byte{file}, [][]byte{file}},
	}, err
}

// tableData returns a random CSV table with 6 numeric and 8 categorical columns, like the Adult dataset. It also
// returns the rows as JSON objects.
func tableData(random *rand.Rand) (table []byte, records []string) {
	table = []byte("n0,n1,n2,n3,n4,n5,c0,c1,c2,c3,c4,c5,c6,c7,label\n")
	for range 2048 {
		var fields []string
		sum := 0.0
		for i := range 6 {
			v := random.NormFloat64()
			sum += v
			table, fields = fmt.Appendf(table, "%.3f,", v), append(fields, fmt.Sprintf(`"n%d": %.3f`, i, v))
		}
		for i := range 8 {
			v := fmt.Sprint("kind", random.IntN(2+3*i))
			table, fields = fmt.Appendf(table, "%s,", v), append(fields, fmt.Sprintf(`"c%d": %q`, i, v))
		}
		table, records = fmt.Appendf(table, "%t\n", sum > 0), append(records, "{"+strings.Join(fields, ", ")+"}")
	}
	return table, records
}

// photo returns a JPEG of the size of a typical image of ImageNet.
func photo(random *rand.Rand) ([]byte, error) {
	img := image.NewRGBA(image.Rect(0, 0, 500, 375))
	for y := range 375 {
		for x := range 500 {
			noise := random.IntN(40)
			img.SetRGBA(x, y, color.RGBA{uint8(x*2/5 + noise), uint8(y/2 + noise), uint8((x/40+y/30)%2*150 + noise), 255})
		}
	}
	var file bytes.Buffer
	err := jpeg.Encode(&file, img, &jpeg.Options{Quality: 85})
	return file.Bytes(), err
}
