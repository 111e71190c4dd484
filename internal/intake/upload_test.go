package intake

import (
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/pkg/job"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

func uploadOf(files ...*pb.UploadFile) *pb.Upload { return &pb.Upload{Files: files} }

func TestCategoriesOfAnUpload(t *testing.T) {
	const own = "\nmodel: [dense: 1]\nloss: mse\noptimizer: sgd\nepochs: 1\nglobal_batch: 8"
	const heads = "\nmodel: [dense: {units: 1, name: h}, dense: {units: 1, name: k}]\noptimizer: sgd\nepochs: 1\nglobal_batch: 8\n" +
		"outputs: [{from: h, target: y, loss: mse, mask: w}, {from: k, target: z, loss: mae}]"
	for text, want := range map[string]string{
		"data: {train: t.csv, target: y}":                                             `{"a.b": category, "w": category, "y": category}`,
		"data: {train: ./t.csv, target: y, weight: w, columns: {z: text, y: number}}": `{"z": "text", "y": "number", "a.b": category}`,
		"data: {format: csv, train: t.csv, target: y}" + own:                          `{"a.b": category, "w": category}`,
		"data: {format: series, train: t.csv, target: y, by: w, window: 2}" + own:     `{"a.b": category}`,
		"data: {format: csv, train: t.csv, target: y}\nmodel: hf://a/b":               `{"y": category}`,
		"data: {format: csv, train: t.csv, target: [y, z]}" + heads:                   `{"a.b": category}`,
		"data: {train: other.csv, test: t.csv, target: y}":                            "",
	} {
		spec, err := job.Reader{}.Decode("job.yaml", []byte("name: a\n"+text), nil)
		if err != nil {
			t.Fatal(err)
		}
		got := categoriesOverride(spec, uploadOf(&pb.UploadFile{Path: "t.csv", Categories: []string{"a.b", "w", "y"}}))
		if strings.TrimPrefix(got, "data.columns=") != want {
			t.Errorf("%s: %s, want %s", text, got, want)
		}
	}
}

func TestPinCommits(t *testing.T) {
	a, b := "hf://o/m@"+strings.Repeat("a", 40), "hf://o/m@"+strings.Repeat("b", 40)
	one := uploadOf(&pb.UploadFile{Path: a + "/config.json"}, &pb.UploadFile{Path: a + "/1_Pooling/config.json"})
	two := uploadOf(&pb.UploadFile{Path: a + "/config.json"}, &pb.UploadFile{Path: b + "/config.json"})
	for _, c := range []struct {
		model  string
		upload *pb.Upload
		want   string // in the job or the error
	}{
		{"hf://o/m", one, a}, {"[pretrained: hf://o/m@v2]", one, a}, {"{auto: {text_encoder: hf://o/m}}", one, a}, {b, two, b},
		{"hf://o/m", two, "several revisions"}, {b, one, "is not in the upload"}, {"hf://o/other", one, "is not in the upload"},
	} {
		spec, err := job.Decode("job.yaml", []byte("name: t\ndata: {format: csv, train: t.csv, target: y}\nmodel: "+c.model), nil)
		if err != nil {
			t.Fatal(err)
		}
		var got string
		if spec, err = pinCommits(spec, c.upload); err != nil {
			got = err.Error()
		} else {
			got = string(spec.Canonical())
		}
		if !strings.Contains(got, c.want) || (err == nil) != strings.HasPrefix(c.want, "hf://") {
			t.Errorf("model %s: got %s, want %s", c.model, got, c.want)
		}
	}
}
