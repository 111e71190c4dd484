// Package exporter writes a lockstep network as an ONNX file. Each layer is translated to the ONNX operators that
// compute it at inference time. The shapes come from the network's [nn.Plan], and the weights from a model file. The
// whole file is built in memory before any of it is written.
//
// In this package, a value of the graph is represented by its name, a string. In shapes, N is the batch size and T is
// the sequence length. A record is one example of the batch, so its shape has no N axis.
package exporter
