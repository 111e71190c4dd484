package model

import (
	"bytes"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/engine/graph"
)

func TestCompareLogits(t *testing.T) {
	// The first rows are the same distribution. The second ones are (3/4, 1/4) and (1/4, 3/4).
	log3 := float32(math.Log(3))
	divergence, same := compareLogits([]float32{1001, 1000, log3, 0}, []float32{1, 0, 0, log3}, 2)
	if want := math.Log(3) / 2; math.Abs(divergence-want) > 1e-6 || same != 1 {
		t.Errorf("divergence %v with %d rows alike, want %v with 1", divergence, same, want)
	}
}

func TestExportingAClassifierWithOutlierChannels(t *testing.T) {
	dir := t.TempDir()
	noError(t, os.WriteFile(filepath.Join(dir, "t.csv"), []byte("x,y\n1,a\n2,b\n3,a\n4,b\n"), 0o600))
	const text = "data: {format: csv, train: t.csv, target: y, columns: {y: category}}\nedition: 10\nstart: {weights: unread.safetensors}\n" +
		"model: [{dense: 256}, {dense: {units: 64, lr_factor: 0}}, {dense: 2}]\n"
	if said := untrainedModel(t, dir, text).ExportDifference(); said != "" {
		t.Errorf("a model in float32 says %q", said)
	}

	m := untrainedModel(t, dir, text+"precision: int8")
	var percent float64
	if _, err := fmt.Sscanf(m.ExportDifference(), "On a random record, the outputs differ by %f", &percent); err != nil || percent <= 0 || percent > 5 {
		t.Errorf("a model in int8 says %q", m.ExportDifference())
	}
	noError(t, m.WriteONNX(io.Discard))
	_, err := m.explainer("", "")
	noError(t, err)

	var file bytes.Buffer
	noError(t, m.WriteSafetensors(&file))
	for _, want := range []string{graph.OutlierTensor, `reader":"0.8"`, "edition: 10"} {
		if !bytes.Contains(file.Bytes(), []byte(want)) {
			t.Errorf("the model file lacks %s", want)
		}
	}
}
