package model

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/format/onnx/exporter"
)

// WriteRawONNX exports a tabular model as an ONNX graph that includes the preprocessing. The graph takes the raw
// columns by name, and returns classes, or values in the units of the data. docs/reference/serving-and-export.md lists
// its inputs and outputs.
func (m *Model) WriteRawONNX(w io.Writer) error {
	raw, err := m.rawGraph()
	if err != nil {
		return err
	}
	tensors, metadata, err := m.contents(true)
	if err != nil {
		return err
	}

	zones := map[string]string{}
	for _, c := range m.parts.Data.Fit.Columns {
		if c.Type == "date" {
			zones[c.Name] = cmp.Or(m.parts.Job.Data.Options.(*dataset.CSV).Zones[c.Name], "utc")
		}
	}
	text, err := json.Marshal(zones)
	if err != nil {
		return err
	}
	metadata["lockstep.zones"] = string(text)
	return exporter.WriteRaw(w, m.parts.Plan, tensors, metadata, raw)
}

// CheckRawONNX returns nil if [Model.WriteRawONNX] can export the model. Otherwise it returns an error with the reason
// and a remedy.
func (m *Model) CheckRawONNX() error {
	_, err := m.rawGraph()
	return err
}

// networkAlone is the fallback advice in errors of the raw ONNX export. It works for every model.
const networkAlone = "export without --raw and do the preprocessing and postprocessing in your own code"

func (m *Model) rawGraph() (raw exporter.Raw, err error) {
	table, ok := m.parts.Job.Data.Options.(*dataset.CSV)
	if !ok || table.Target == "" || m.answers != nil || m.parts.Plan.OwnTarget() {
		return raw, fmt.Errorf("%s does not predict a column of a table, so it cannot be exported as an ONNX graph that reads raw columns; %s", m.Name(), networkAlone)
	}

	var refused []string
	var first string
	for _, c := range m.parts.Data.Fit.Columns {
		switch {
		case c.Tails:
			return raw, fmt.Errorf("an ONNX export with --raw cannot include the normalization quantile_tails. "+
				"Train again with %s, or %s", remedy.Set("data.normalise", "quantile"), networkAlone)
		case !exporter.Encodable(c):
			refused, first = append(refused, fmt.Sprintf("%q (%s)", c.Name, c.Type)), cmp.Or(first, c.Name)
		}
	}
	if refused != nil {
		return raw, fmt.Errorf("an ONNX export with --raw cannot include the preprocessing of the columns %s. "+
			"Train again with another type for them, such as %s or ignore. You can also run the model with `lockstep serve`, or %s",
			strings.Join(refused, ", "), remedy.Column(first, "category"), networkAlone)
	}

	raw = exporter.Raw{Data: m.parts.Data, Missing: table.MissingWords}
	for i, o := range m.parts.Plan.Outputs() {
		h := &m.heads[i]
		switch {
		case h.intervals != nil:
			return raw, fmt.Errorf("an ONNX export with --raw cannot include the calibration of this model's prediction intervals. "+
				"Train again with %s, or %s", remedy.Set("calibrate", false), networkAlone)
		case h.Means || h.predicts != nil || len(o.Shape) != 1:
			return raw, fmt.Errorf("an ONNX export with --raw cannot include the postprocessing that a model with the loss %s "+
				"needs. Instead, %s", o.Loss, networkAlone)
		}

		head := h.rawHead()
		if len(m.heads) > 1 {
			head.Name = h.Name
		}
		raw.Heads = append(raw.Heads, head)
	}
	return raw, nil
}

// rawHead describes the postprocessing of an output for the ONNX exporter: its activation and its scaling. It mirrors
// what Model.decode does.
func (h *head) rawHead() exporter.Head {
	out := exporter.Head{Name: "output", Classes: h.Classes, Levels: len(h.Quantiles)}
	classifies := h.Classes != nil
	switch {
	case classifies && h.Size == 1, !classifies && h.loss == "binary_cross_entropy":
		if h.ending != "sigmoid" {
			out.Activation = "Sigmoid"
		}
	case classifies, h.loss == "kl_divergence" && len(h.Columns) > 1:
		if h.ending != "softmax" {
			out.Activation = "Softmax"
		}
	}
	if classifies {
		return out
	}

	decoder, levels := h.decoder, max(out.Levels, 1)
	if h.loss == "raw" {
		decoder = dataset.TargetDecoder{}
	}
	zeros, ones := decoder.Values(make([]float32, h.Size/levels)), decoder.Values(slices.Repeat([]float32{1}, h.Size/levels))
	for i := range h.Size {
		out.Scale, out.Shift = append(out.Scale, ones[i/levels]-zeros[i/levels]), append(out.Shift, zeros[i/levels])
	}
	return out
}
