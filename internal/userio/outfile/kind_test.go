package outfile

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/format/parquetfile"
	"github.com/lockstep-ml/lockstep/internal/format/safetensors"
)

func weightsWith(t *testing.T, metadata map[string]string) string {
	var b bytes.Buffer
	if err := safetensors.Write(&b, []safetensors.Tensor{{Name: "w", Shape: []int{1}, F32: []float32{1}}}, metadata); err != nil {
		t.Fatal(err)
	}
	return b.String()
}

func parquetWith(t *testing.T, names, row []string) string {
	var columns []parquetfile.Column
	for _, name := range names {
		columns = append(columns, parquetfile.Column{Name: name, Type: parquetfile.Text})
	}

	var b bytes.Buffer
	w, err := parquetfile.NewWriter(&b, columns)
	if err != nil {
		t.Fatal(err)
	}
	if err := w.Write(row); err != nil {
		t.Fatal(err)
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	return b.String()
}

func TestAnOutputReplacesOnlyItsOwnKind(t *testing.T) {
	files := map[Kind][]string{
		ModelFile: {weightsWith(t, map[string]string{"lockstep.job": "name: a"})},
		Gradients: {weightsWith(t, map[string]string{"loss": "1", "inference_loss": "1"})},
		ONNX:      {"\x08\x08\x12\x08lockstep:", "\x08\x0a\x12\x07pytorch\x1a"},
		GGUF:      {"GGUF\x03\x00\x00\x00"},
		JobFile:   {"# A comment.\nname: a\ndata: {train: a.csv}\n", "\ufeffdata:\r\n  train: a.csv\r\nmodel: auto\r\n", `{"data": {"train": "a.csv"}, "model": "auto"}`},
		Study:     {`{"version": 2, "search": "ab", "trials": null}`},
		Trace:     {`{"traceEvents":[],"displayTimeUnit":"ms"}`},
		Backup:    {"PK\x03\x04\x00", "\x1f\x8b\x08\x00"},
		PNG:       {"\x89PNG\r\n\x1a\n\x00"},
		IDX:       {"\x00\x00\x08\x03\x00\x00\x00\x01"},
		Array:     {"\x93NUMPY\x01\x00"},
		Predictions: {
			"line,age,class,probability,error\n2,20,no,0.6,\n",
			"file,class,probability,error\na.png,,,the image is damaged\n",
			"record,value,error\n",
			"shop,day,step,sales,error\na,2026-01-01,1,3.5,\n",
			"day,step,error,error_2\n2026-01-01,1,3.5,\n",
			"line,class,probability,error,machine,time,step\n9,ok,0.6,,a,2026-01-01,0\n",
			`{"record":0,"line":2,"class":"no","probability":0.6}` + "\n",
			"[\n" + `{"record":0,"values":[1]}` + "\n]\n",
			parquetWith(t, []string{"line", "value", "error"}, []string{"2", "1.5", ""}),
		},
		Mistakes: {"line,target,predicted,confidence\n2,a,b,0.9\n", `{"file":"a.png","target":"a","predicted":"b"}` + "\n"},
		// No output replaces the user's own files.
		"": {
			"age,dose,ill\n20,0.5,yes\n",
			"line,temperature,error\n3,71.5,0\n",
			"id,text,error\n1,a,\n",
			"file,error,cause\nmain.c,a missing header,setup\n",
			"job,step,error,flaky\n7,build,,no\n",
			`{"step":1,"record":7,"loss":0.5}` + "\n",
			`{"text":"a","label":1}` + "\n",
			`{"record":"Abbey Road","year":1969}` + "\n",
			`{"record":1,"artist":"x"}` + "\n",
			`{"name": "a", "data": [1, 2]}`,
			"import torch\n",
			"services:\n  worker: {image: a}\n",
			"\xff\xd8\xff\xe0",
			parquetWith(t, []string{"age", "ill"}, []string{"20", "yes"}),
			weightsWith(t, map[string]string{"format": "pt"}),
			"\x08\x01\x12\x00\x00\x00\x00\x00{" + strings.Repeat(" ", 100), // a safetensors file whose size looks like the start of ONNX
		},
	}

	path := filepath.Join(t.TempDir(), "out")
	try := func(content string, output Kind, replaces bool) {
		if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := Guard(t.Context(), Named("--out", path, output)); (err == nil) != replaces {
			t.Errorf("%s over %.60q: error %v, want it to replace the file: %t", output, content, err, replaces)
		}
	}
	try("line 2  no  (61.8 %)\n", Text, true)
	try(files[ModelFile][0], Text, false)
	for output := range files {
		if output == "" {
			continue
		}
		try("", output, true)
		for kind, contents := range files {
			for _, content := range contents {
				try(content, output, kind == output)
			}
		}
	}
}
