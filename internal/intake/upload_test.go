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
