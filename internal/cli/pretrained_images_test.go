package cli

import (
	"encoding/json"
	"math"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

const tinyImageModels = "../models/pretrained/testdata/"

func TestPredictWithAPublishedImageModel(t *testing.T) {
	for name, labels := range map[string][]string{"vit": {"shirt", "hat", "dress"}, "timm-resnet": {"LABEL_0", "LABEL_1", "LABEL_2"}} {
		var golden struct{ Photo []float64 }
		text, err := os.ReadFile(tinyImageModels + name + "/golden.json")
		if err != nil || json.Unmarshal(text, &golden) != nil {
			t.Fatalf("%s: no golden file: %v", name, err)
		}
		best, sum := 0, 0.0
		for i, logit := range golden.Photo {
			if sum += math.Exp(logit); logit > golden.Photo[best] {
				best = i
			}
		}
		var got struct {
			Class       string
			Probability float64
			Values      []float64
		}
		predict := func(args ...string) string {
			out, err := typed(t, append([]string{"predict", tinyImageModels + name, "--records", tinyImageModels + "photo.png", "--json"}, args...)...)
			if err != nil || json.Unmarshal([]byte(out[strings.Index(out, "{"):]), &got) != nil {
				t.Fatalf("%s: %v\n%s", name, err, out)
			}
			return out
		}
		if out := predict(); strings.Contains(out, "does not name its classes") != (name == "timm-resnet") {
			t.Errorf("%s: wrong notice:\n%s", name, out)
		}
		if want := math.Exp(golden.Photo[best]) / sum; got.Class != labels[best] || math.Abs(got.Probability-want) > 1e-4 {
			t.Errorf("%s: %+v, want %s with %v", name, got, labels[best], want)
		}
		if predict("--set", "model.output=embedding"); len(got.Values) != 8 {
			t.Errorf("%s: the embedding is %v, want 8 numbers", name, got.Values)
		}
	}
}

func TestExplainMapsThePatchesOrFeaturesOfAPretrainedModel(t *testing.T) {
	for name, want := range map[string]string{"vit": `"width":3,"height":3`, "timm-resnext": `"width":2,"height":2`} {
		out, err := typed(t, "explain", tinyImageModels+name, "--records", tinyImageModels+"photo.png", "--json", "--out", filepath.Join(t.TempDir(), "why.png"))
		if err != nil || !strings.Contains(out, want) {
			t.Errorf("%s: %v, want %s in\n%s", name, err, want, out)
		}
	}
}
