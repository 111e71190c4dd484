package schema

// Expand replaces the blocks of a model by plain layers, as nn.NewPlan does. A model without blocks is returned unchanged.
// Mistakes are returned as Errors.
//
// Every layer of an expanded model has a name. A layer without a name of its own is named after its kind, with a
// counter if needed, as in dense and dense_1. Each repetition and each named residual block forms a scope, whose name
// is the prefix of the names inside it. The fields from and tie look up names from the innermost scope outwards. The
// name of a block refers to the block's output.
func Expand(model []Node) ([]Node, error) {
	layers, errs := ExpandBlocks(model)
	if len(errs) > 0 {
		return nil, errs
	}
	return layers, nil
}
