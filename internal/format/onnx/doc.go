// Package onnx reads files in the Open Neural Network Exchange format (https://onnx.ai). [Read] returns the graph and
// its initializers, which is enough to start training from a file's weights. The subpackage importer converts the graph
// to lockstep's layers, and the subpackage exporter writes layers as a graph. This package's tests cover all three, by
// comparing against onnxruntime.
//
// # Terms
//
//	operator     one node of an ONNX graph, such as Conv or Relu
//	layer        one node of a lockstep network, such as conv2d or relu; it corresponds to one or more operators
//	initializer  a constant tensor in an ONNX file, usually a weight
//	record       one example of a batch. A layer's shapes describe a single record, whereas an operator's shapes
//	             include the batch axis
//
// # Cost
//
// Reading holds the whole file in memory, plus a second copy of its tensors.
package onnx
