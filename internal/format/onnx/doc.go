// Package onnx reads and writes networks in the Open Neural Network Exchange format
// (https://onnx.ai), which many other programs run.
//
// # Terms
//
//	operator     what a node of a file computes: Conv, Relu
//	layer        what a node of a job computes: conv2d, relu; one or more operators
//	initializer  a constant tensor of a file, mostly a weight
//	record       one row of a batch; layers work with the shape of a record, operators
//	             with that of a batch, whose first axis has any length
//	flow         a value of the graph that depends on the input; others are constants
//
// # Reading
//
// Read returns the initializers of a file by name, which is all it takes to start training
// from its weights. Model.Network also turns the graph into layers, with weights that have
// the names and the layout of lockstep's own model files. It works in these steps:
//
//	find      the output (output.go) and the input (input.go); drop what the output does not need
//	simplify  replace arithmetic that is an activation (curve.go) or a normalisation (norm.go)
//	read      take the operators in order: several that make up one layer (composite.go),
//	          one that is a layer (read_*.go), or one that computes a constant (fold*.go)
//
// Operators that only move axes add no layer until one is needed (layout.go, read_shape.go).
// An operator that corresponds to no layer is an error that names its node.
//
// # Writing
//
// Write writes each layer of a network as the operators that compute it. Shapes come from the
// plan, weights from a model file.
//
// # Cost
//
// Memory holds a file once, and its tensors a second time.
package onnx
