package model

import (
	"encoding/json"
	"errors"
	"io"
	"math"
	"os"
	"slices"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// languageGolden is what testdata/language.py recorded of transformers.
type languageGolden struct {
	Model, Prompt, Text   string
	IDs                   []int32
	Logits                []float32
	Stride, Limit, Tokens int
	Stopped               bool
}

func TestHubLanguageModelsFollowTransformers(t *testing.T) {
	tier.From(t, tier.All) // downloads from the Hugging Face Hub
	var all []languageGolden
	text, err := os.ReadFile("testdata/language.json")
	if err = errors.Join(err, json.Unmarshal(text, &all)); err != nil {
		t.Fatal(err)
	}
	for _, g := range all {
		t.Run(g.Model, func(t *testing.T) {
			m, err := OpenPretrained(t.Context(), prepare.Use{Model: g.Model}, Options{Threads: 1})
			if err != nil {
				t.Fatal(err)
			}
			defer m.Close()
			g.checkLogits(t, m)
			g.checkGreedyText(t, m)
		})
	}
}

func (g languageGolden) checkLogits(t *testing.T, m *Model) {
	params, err := m.pool.params.WithLength(len(g.IDs))
	if err != nil {
		t.Fatal(err)
	}
	e, err := nn.NewExecutor(m.pool.wide.engine, params, 1, 1)
	if err != nil {
		t.Fatal(err)
	}
	y, err := e.Predict(&nn.Batch{Inputs: []nn.Column{{I32: g.IDs, Offsets: []int{0, len(g.IDs)}}}}, 1)
	if err != nil {
		t.Fatal(err)
	}
	y = y[len(y)-len(y)/len(g.IDs):]
	worst, largest := 0.0, float64(max(slices.Max(g.Logits), -slices.Min(g.Logits)))
	for i, want := range g.Logits {
		worst = max(worst, math.Abs(float64(y[i*g.Stride]-want))/largest)
	}
	if t.Logf("the logits differ by %.2g of the largest", worst); !(worst < 1e-4) {
		t.Fail()
	}
}

func (g languageGolden) checkGreedyText(t *testing.T, m *Model) {
	c, err := m.Continue(g.Prompt, Choice{MaxTokens: g.Limit})
	var text, next string
	for err == nil {
		next, err = c.Next()
		text += next
	}
	if !errors.Is(err, io.EOF) {
		t.Fatal(err)
	}
	if text != g.Text || c.Tokens() != g.Tokens || c.Stopped() != g.Stopped {
		t.Errorf("%q in %d tokens, stopped %v; want %q in %d, %v", text, c.Tokens(), c.Stopped(), g.Text, g.Tokens, g.Stopped)
	}
}
