// Package onnx reads files in the Open Neural Network Exchange format (https://onnx.ai). Read
// returns the graph and its initializers, which is all it takes to start training from the
// weights of a file. Package importer turns the graph into layers, and package exporter writes
// layers as a graph. The tests of this package cover all three, against onnxruntime.
//
// # Terms
//
//	operator     what a node of a file computes: Conv, Relu
//	layer        what a node of a job computes: conv2d, relu; one or more operators
//	initializer  a constant tensor of a file, mostly a weight
//	record       one row of a batch; layers work with the shape of a record, operators
//	             with that of a batch
//
// # Cost
//
// Memory holds a file once, and its tensors a second time.
package onnx
