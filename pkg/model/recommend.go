package model

import (
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/ranking"
	"github.com/lockstep-ml/lockstep/pkg/dataset"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// MaxItems is the largest number of items that a Prediction has.
const MaxItems = 100

// Recommends reports whether the model is a recommender, whose predictions have Items.
func (m *Model) Recommends() bool { return m.heads[0].Recommends }

// recommend sets the items of a prediction from the scores of all items, for a row of b. A user without
// a liked item gets the most popular ones.
func (m *Model) recommend(p *Prediction, y []float32, b *nn.Batch, row int) {
	input := func(i int) []int32 { return b.Inputs[i].I32[b.Inputs[i].Offsets[row]:b.Inputs[i].Offsets[row+1]] }
	fit, scores, never := &m.parts.Data.Fit, slices.Clone(y), float32(math.Inf(-1))
	if p.Popular = len(input(dataset.ItemsInput)) == 0; p.Popular {
		for i, likes := range fit.Interactions.Likes {
			scores[i] = float32(math.Log(float64(likes)))
		}
	}
	for _, item := range input(dataset.OwnedInput) {
		scores[item] = never
	}
	top, sum := ranking.Top(make([]int32, MaxItems), scores), 0.0
	for _, s := range scores {
		sum += math.Exp(float64(s - scores[top[0]]))
	}
	p.Items = []Class{}
	for _, item := range top {
		if scores[item] != never {
			p.Items = append(p.Items, Class{fit.Classes[item], math.Exp(float64(scores[item]-scores[top[0]])) / sum})
		}
	}
}
