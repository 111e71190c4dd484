package prepare

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/google/go-cmp/cmp"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// imageJob resolves a job of three lines with a tiny model, on twenty copies of a photo.
func imageJob(t *testing.T, model string, overrides ...string) (*Job, error) {
	t.Helper()
	testdata, err := filepath.Abs("../../models/pretrained/testdata")
	if err != nil {
		t.Fatal(err)
	}
	photo, err := os.ReadFile(filepath.Join(testdata, "photo.png"))
	if err != nil {
		t.Fatal(err)
	}
	root, files := t.TempDir(), fstest.MapFS{}
	for i := range 20 {
		files["photos/"+[]string{"hat/", "dress/"}[i%2]+string(rune('a'+i))+".png"] = &fstest.MapFile{Data: photo}
	}
	if err := os.CopyFS(root, files); err != nil {
		t.Fatal(err)
	}
	text := "name: photos\ndata: {format: images, train: photos}\nmodel: " + filepath.Join(testdata, model)
	spec, err := job.Decode("job.yaml", []byte(text), overrides)
	if err != nil {
		return nil, err
	}
	return New(t.Context(), spec, root)
}

func TestImagesGetTheModelsPreprocessing(t *testing.T) {
	imageNet := dataset.Pixels{Unit: true, Mean: []float64{0.485, 0.456, 0.406}, Std: []float64{0.229, 0.224, 0.225}}
	halves := dataset.Pixels{Unit: true, Mean: []float64{0.5}, Std: []float64{0.5}} // for all channels
	for _, c := range []struct {
		model     string
		overrides []string
		want      dataset.Images
	}{
		{"timm-resnet", nil, dataset.Images{Height: 40, Width: 40, Bicubic: true, Stretch: true, CropPct: 1, Pixels: imageNet}},
		{"resnet", nil, dataset.Images{Height: 24, Width: 24, Bicubic: true, Stretch: true, CropPct: 1, Pixels: halves}},
		{"dinov2", []string{"data.stretch=true", "data.size=28", "data.mean=0.5", "data.std=0.5"},
			dataset.Images{Height: 28, Width: 28, Bicubic: true, Stretch: true, CropPct: 1, Pixels: halves}},
		// An older version and a stated crop keep the published preprocessing.
		{"timm-resnet", []string{"data.stretch=false"}, dataset.Images{Height: 40, Width: 40, Bicubic: true, CropPct: 0.95, Pixels: imageNet}},
		{"timm-resnet", []string{"data.crop_pct=0.5"}, dataset.Images{Height: 40, Width: 40, Bicubic: true, CropPct: 0.5, Pixels: imageNet}},
		{"resnet", []string{"data.stretch=false"}, dataset.Images{Height: 24, Width: 24, Bicubic: true, CropPct: 0.875, CropDown: true, Pixels: halves}},
		{"vit", []string{"model.mode=lora"}, dataset.Images{Height: 24, Width: 24, Stretch: true, CropPct: 1, Pixels: halves}},
		{"timm-resnet", []string{"data.size=32", "data.normalise=true"},
			dataset.Images{Height: 32, Width: 32, Bicubic: true, Stretch: true, CropPct: 1, Pixels: dataset.Pixels{Unit: true, Normalise: true}}},
	} {
		j, err := imageJob(t, c.model, c.overrides...)
		if err != nil {
			t.Fatal(err)
		}
		stored, err := job.Decode("resolved.yaml", j.Spec.Canonical(), nil)
		if err != nil {
			t.Fatal(err)
		}
		c.want.Decoder = 2
		if diff := cmp.Diff(&c.want, stored.Data.Options); diff != "" {
			t.Errorf("%s %v (-want +got):\n%s", c.model, c.overrides, diff)
		}
	}
}

func TestSmallBatchesFreezeBatchNorm(t *testing.T) {
	const norms = 2 * (4 + 8 + 2*(2+2+8) + 12 + 3 + 3 + 12) // their parameters in the tiny ResNet
	for set, frozen := range map[string]int{"global_batch=16": 0, "global_batch=8": norms, "workers.records=5": norms} {
		j, err := imageJob(t, "resnet", "model.mode=full", set)
		if err != nil {
			t.Fatal(err)
		}
		if got := j.Plan.Parameters() - j.Plan.Trained(); got != frozen {
			t.Errorf("%s: %d parameters are frozen, want %d", set, got, frozen)
		}
	}
}

// A convolution in a shortcut has the name of a norm but for a number, and must not be frozen with the norms.
func TestSmallBatchesStillTrainShortcuts(t *testing.T) {
	j, err := imageJob(t, "timm-resnet", "model.mode=full", "global_batch=8")
	if err != nil {
		t.Fatal(err)
	}

	norms := 0
	for _, tensor := range j.Plan.Tensors() {
		if strings.HasSuffix(tensor.Name, ".running_mean") {
			norms += 2 * tensor.Shape[0] // A norm has a weight and a bias for each channel.
		}
	}
	if frozen := j.Plan.Parameters() - j.Plan.Trained(); frozen != norms {
		t.Errorf("%d parameters are frozen, and the norms have %d", frozen, norms)
	}
}

func TestImageClassesTakeThePublishedOrder(t *testing.T) {
	j, err := imageJob(t, "timm-resnext", "model.output=labels")
	if err != nil {
		t.Fatal(err)
	}
	if got := j.Train.Manifest.ClassNames(); !slices.Equal(got, []string{"shirt", "hat", "dress"}) {
		t.Errorf("classes %q", got)
	}
}

func TestImageJobsThatDoNotFitTheirModel(t *testing.T) {
	for _, c := range [][3]string{
		{"vit", "data.size=32", "reads only images of 24 x 24 pixels"},
		{"vit", "data.grey=true", "remove the grey field"},
		{"vit", "data={format: csv, train: t.csv, target: y}", "format images"},
		{"resnet", "model.mode=lora", "choose mode full or frozen"},
	} {
		if _, err := imageJob(t, c[0], c[1]); err == nil || !strings.Contains(err.Error(), c[2]) {
			t.Errorf("%s: error %v, want %q", c[1], err, c[2])
		}
	}
}
