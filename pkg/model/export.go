package model

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/format/onnx/exporter"
	"github.com/lockstep-ml/lockstep/internal/format/safetensors"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// WriteSafetensors writes the model in the same file format that training produces.
func (m *Model) WriteSafetensors(w io.Writer) error {
	tensors, metadata, err := m.contents(false)
	if err != nil {
		return err
	}
	return safetensors.Write(w, tensors, metadata)
}

// WriteONNX exports the model in ONNX format. docs/reference/serving-and-export.md describes the contents of the file.
func (m *Model) WriteONNX(w io.Writer) error {
	if data := cmp.Or(m.pairs, m).parts.Data; data != nil && slices.ContainsFunc(data.Fit.Tokenizers, func(t shard.Tokenizer) bool { return t.Unpooled > 0 }) {
		return fmt.Errorf("%s cannot be exported to ONNX: it leaves the prompt's tokens out of its embedding "+
			"(include_prompt: false), which the ONNX export does not support. Export it as a Hugging Face folder instead", m.Name())
	}
	if m.task.ONNX != nil {
		if _, err := m.task.ONNX(m); err != nil {
			return err
		}
	}
	tensors, metadata, err := m.contents(true)
	if err != nil {
		return err
	}
	if data := m.parts.Data; data != nil && slices.ContainsFunc(data.Fit.Columns, func(c shard.Column) bool { return len(c.Quantiles) > 0 && !c.Token }) {
		metadata["lockstep.expects"] = "encoded features: a column with quantiles in lockstep.fit is its rank among them, whatever its shift and scale; export --raw writes a graph for raw columns"
	}
	return exporter.Write(w, m.parts.Plan, tensors, metadata)
}

// contents returns the tensors and the metadata to write when the model is saved to a file. If the argument is true,
// the file is meant for other programs, and all weights are converted to float32.
func (m *Model) contents(foreign bool) ([]safetensors.Tensor, map[string]string, error) {
	m = cmp.Or(m.pairs, m)
	all := m.pool.params.Tensors()
	if foreign {
		all = withoutOutliers(all)
	}

	var tensors []safetensors.Tensor
	for _, t := range all {
		if foreign {
			loaded, err := t.Load()
			if err != nil {
				return nil, nil, err
			}
			t = loaded.Widen()
		}
		tensors = append(tensors, safetensors.Tensor{Name: t.Name, Shape: t.Shape, F32: t.F32, BF16: t.BF16, Stream: t.Stream})
	}
	metadata, err := m.parts.Provenance.Metadata(m.parts.Job, m.parts.Data)
	if thresholds := m.heads[0].thresholds; err == nil && foreign && thresholds != nil {
		text, _ := json.Marshal(thresholds) // This cannot fail, because thresholds are finite.
		metadata["lockstep.thresholds"] = string(text)
	}
	return tensors, metadata, err
}
