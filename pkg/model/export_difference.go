package model

import (
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/machine"
	"github.com/lockstep-ml/lockstep/internal/numerics/randominput"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// sampleText is the text on which ExportDifference compares a language model with its export.
const sampleText = "The library opens at nine, but the first readers were waiting on the steps long before that. One of them " +
	"wanted to know why the river freezes later than the lake. The librarian thought for a moment, climbed to the second floor, " +
	"and came back with three books and a map from 1924. \"Moving water mixes,\" she said, \"so all of it has to cool down " +
	"before any ice can form.\" He thanked her, found a table by the window, and read until it was dark outside."

// ExportDifference returns a sentence that describes how much the outputs of an int8 model differ from those of its
// exports, which contain the original unquantized weights. It returns "" for a float32 model.
//
// The comparison uses a paragraph of English for a language model, and a random record for any other model. The first
// call briefly loads the original weights, if they fit into memory.
func (m *Model) ExportDifference() string {
	if m.parts.Plan.Int8Weights() == 0 {
		return ""
	}

	m.measured.Do(func() {
		var err error
		if m.exportDifference, err = m.compareWithFloat32(); err != nil {
			m.exportDifference = fmt.Sprintf("The difference was not measured: %v.", err)
		}
		machine.Reclaim(4 * float64(m.parts.Plan.Int8Weights()))
	})
	return m.exportDifference
}

func (m *Model) compareWithFloat32() (string, error) {
	if 4*float64(m.parts.Plan.Int8Weights()) > freeMemory()*3/4 {
		return "", errors.New("there may not be enough free memory to load the unquantized weights")
	}
	plan, err := m.parts.planIn(Float32)
	if err != nil {
		return "", err
	}
	original, err := nn.NewParameters(plan, m.weights())
	if err != nil {
		return "", err
	}

	record, tokens, err := m.sampleRecord()
	if err != nil {
		return "", err
	}
	want, err := m.outputOf(original, record, tokens)
	if err != nil {
		return "", err
	}
	got, err := m.outputOf(m.pool.params, record, tokens)
	if err != nil {
		return "", err
	}

	if tokens == 0 {
		return fmt.Sprintf("On a random record, the outputs differ by %.2f %% of their norm.", 100*relativeDistance(got, want)), nil
	}
	divergence, same := compareLogits(got, want, len(want)/tokens)
	return fmt.Sprintf("On a sample text, the KL divergence is %.2g per token, and the likeliest token is the same at %d of %d positions.",
		divergence/float64(tokens), same, tokens), nil
}

// sampleRecord returns the record on which the int8 and float32 outputs are compared. For a language model it also
// returns the record's number of tokens, and otherwise 0.
func (m *Model) sampleRecord() (*nn.Batch, int, error) {
	p, err := m.prompter()
	if err != nil {
		return nil, 0, err
	}
	if p == nil {
		return randomRecord(m.parts.Plan), 0, nil
	}

	text := p.Text(sampleText)
	text = text[:min(len(text), m.contextLength())]
	return &nn.Batch{Inputs: []nn.Column{{I32: text, Offsets: []int{0, len(text)}}}}, len(text), nil
}

// randomRecord returns a random input record. It differs from the random records that were used to choose the outlier
// channels, which int8 quantization keeps in float32.
func randomRecord(plan *nn.Plan) *nn.Batch {
	b := new(nn.Batch)
	for i, f := range plan.Input().AllFeatures() {
		b.Inputs = append(b.Inputs, nn.Column(randominput.Draw(-1, i, f.Shape, f.Tokens, f.Variable)))
	}
	return b
}

// outputOf runs the network with the weights params on one record, and returns the output. tokens is the record's
// length for a language model, and otherwise 0.
func (m *Model) outputOf(params *nn.Parameters, record *nn.Batch, tokens int) (y []float32, err error) {
	if tokens > 0 {
		if params, err = params.WithLength(tokens); err != nil {
			return nil, err
		}
	}

	err = m.pool.lend(func(r *runner) error {
		e, err := nn.NewExecutor(r.engine, params, 1, 1)
		if err != nil {
			return err
		}
		y, err = e.Predict(record, 1)
		return err
	})
	return y, err
}

// relativeDistance returns |got - want| / |want|.
func relativeDistance(got, want []float32) float64 {
	var distance, norm float64
	for i, x := range want {
		distance = math.Hypot(distance, float64(got[i]-x))
		norm = math.Hypot(norm, float64(x))
	}
	return distance / max(norm, math.SmallestNonzeroFloat32)
}

// compareLogits compares two matrices of logits row by row. It returns the sum of KL(want || got) over the rows, and
// the number of rows in which both have the same most likely class.
func compareLogits(got, want []float32, classes int) (divergence float64, same int) {
	for at := 0; at < len(want); at += classes {
		p, q := want[at:][:classes], got[at:][:classes]
		if slices.Index(p, slices.Max(p)) == slices.Index(q, slices.Max(q)) {
			same++
		}

		totalP, totalQ := logSumExp(p), logSumExp(q)
		for i := range p {
			logP, logQ := float64(p[i])-totalP, float64(q[i])-totalQ
			divergence += float64(math.Exp(logP) * (logP - logQ))
		}
	}
	return divergence, same
}

func logSumExp(logits []float32) float64 {
	top, sum := float64(slices.Max(logits)), 0.0
	for _, x := range logits {
		sum += math.Exp(float64(x) - top)
	}
	return top + math.Log(sum)
}
