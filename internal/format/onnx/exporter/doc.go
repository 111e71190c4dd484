// Package exporter writes a network as an ONNX file. Each layer becomes the operators that
// compute it in inference. Shapes come from the plan, weights from a model file. Memory holds
// the whole file before the first byte is written.
package exporter
