package model_test

import (
	"bytes"
	"encoding/json"
	"image/png"
	"math"
	"os"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/pkg/model"
)

// testdata/encoders.py wrote the golden file.
func TestHubEncodersFollowTransformers(t *testing.T) {
	tier.From(t, tier.All) // downloads 2.7 GB from the Hugging Face Hub
	var all []struct {
		Model      string
		Texts      []any
		Embeddings [][]float64
	}
	if err := json.Unmarshal(checked(os.ReadFile("testdata/encoders.json"))(t), &all); err != nil {
		t.Fatal(err)
	}
	for _, golden := range all {
		t.Run(golden.Model, func(t *testing.T) {
			records, tolerance := golden.Texts, 1e-5
			if records == nil {
				photo := checked(os.ReadFile("../../internal/models/pretrained/testdata/photo.png"))(t)
				records = []any{checked(png.Decode(bytes.NewReader(photo)))(t)}
			}
			m := checked(model.OpenPretrained(t.Context(), prepare.Use{Model: golden.Model}, model.Options{}))(t)
			defer m.Close()
			for i, p := range checked(m.Predict(records...))(t) {
				d := sampleDifference(p.Values, golden.Embeddings[i])
				if t.Logf("record %d differs by %.2g", i, d); !(d <= tolerance) {
					t.Errorf("want at most %v", tolerance)
				}
			}
		})
	}
}

// sampleDifference scales an embedding to length 1, and returns the largest difference of every eighth element from sample.
func sampleDifference(embedding, sample []float64) (largest float64) {
	if len(embedding) != 8*len(sample) {
		return math.Inf(1)
	}
	length := 0.0
	for _, x := range embedding {
		length = math.Hypot(length, x)
	}
	for i, want := range sample {
		largest = max(largest, math.Abs(embedding[8*i]/length-want))
	}
	return largest
}
