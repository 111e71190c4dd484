// Package importer turns an ONNX graph into layers, with weights that have the names and the
// layout of lockstep's own model files. A value of the graph is a variable if it depends on the
// input, else a constant.
//
// Import finds the output (output.go) and the input (input.go), and then takes the nodes in order:
//
//	fuse      several nodes that make up one layer (fuse*.go)
//	fold      a node that computes a constant (fold*.go)
//	convert   a node that is a layer (op_*.go)
//	assemble  drop unused layers, tie shared weights, name the tensors (assemble.go, parameters.go)
//
// In a file of PyTorch, the constants are first traced back to the module's state_dict (module.go).
//
// Operators that only move axes add no layer until one is needed (layout.go, op_shape.go).
//
// Every rewrite must hold for all inputs, for all batch sizes that the file accepts, and for
// every other reader of a value. A node that cannot be converted in this way is an error that
// names it.
package importer
