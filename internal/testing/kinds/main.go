// Kinds is the lockstep tool with an additional layer, prelu, and an additional recipe, noisy,
// which its job files can use like the built-in ones. It shows and tests how a program adds
// Go code that operations cannot express, with public packages only: see docs/guides/go.md.
package main

import (
	"github.com/lockstep-ml/lockstep/pkg/lockstep"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

func main() { lockstep.Main(kinds()) }

func kinds() nn.Kinds {
	return nn.Kinds{Layers: []nn.LayerKind{preluKind()}, Recipes: []nn.RecipeKind{noisyKind()}}
}
