// Kinds is a build of the lockstep tool with a custom layer, prelu, and a custom training recipe, noisy. Job files can
// use them like the built-in ones. The program demonstrates and tests how to add Go code that the built-in operations
// cannot express, using only public packages. See docs/use/go.md.
package main

import (
	"github.com/lockstep-ml/lockstep/pkg/lockstep"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

func main() { lockstep.Main(kinds()) }

func kinds() nn.Kinds {
	return nn.Kinds{Layers: []nn.LayerKind{preluKind()}, Recipes: []nn.RecipeKind{noisyKind()}}
}
